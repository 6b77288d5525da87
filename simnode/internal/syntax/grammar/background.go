package grammar

import "context"

// Background runs work that can't be interrupted, such as a call of the grammar, in a goroutine
// that a cancel leaves behind. It has one of those at most. It is not safe for concurrent use; the
// zero value is ready.
type Background struct {
	done chan struct{} // closed when the latest work has returned; nil before the first
}

// Detach returns what work returns, or the cause of ctx if that ends first. work may outlast the
// call, so it must share nothing that changes. Its panic becomes the caller's.
func Detach[T any](ctx context.Context, b *Background, work func() (T, error)) (T, error) {
	var none, result T
	if err := b.Wait(ctx); err != nil {
		return none, err
	}
	var failed error
	var panicked any
	done := make(chan struct{})
	b.done = done
	go func() { // ends when work returns; the owner of b waits for that
		defer close(done)
		defer func() { panicked = recover() }()
		result, failed = work()
	}()
	if err := b.Wait(ctx); err != nil {
		return none, err
	}
	if panicked != nil {
		panic(panicked)
	}
	return result, failed
}

// Wait returns when no work is left, or with the cause of ctx.
func (b *Background) Wait(ctx context.Context) error {
	if b.done == nil {
		return nil
	}
	select {
	case <-b.done:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
