package session

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/ast"
)

// longText is the length in bytes from which parsing may take more than some 20 ms.
const longText = 16 << 10

// parsing is a call of the parser in a goroutine. The other fields are set when done is closed.
type parsing struct {
	done     chan struct{}
	stmts    []ast.Statement
	err      error
	panicked any
}

// statements parses a client's text. The grammar can't be interrupted, so a long text is parsed in
// a goroutine, which a cancel leaves behind. A session has one of those at most.
func (s *Session) statements(ctx context.Context, sql string) ([]ast.Statement, error) {
	if len(sql) < longText {
		return s.cfg.Engine.Parse(sql)
	}
	ctx, stop := s.limited(ctx)
	defer stop()
	if err := s.awaitParser(ctx); err != nil {
		return nil, err
	}
	p, engine := &parsing{done: make(chan struct{})}, s.cfg.Engine
	s.parsed = p.done
	// It ends when the parser returns; Close waits for that.
	go func() {
		defer close(p.done)
		defer func() { p.panicked = recover() }()
		p.stmts, p.err = engine.Parse(sql)
	}()
	if err := s.awaitParser(ctx); err != nil {
		return nil, err
	}
	if p.panicked != nil {
		panic(p.panicked) // for the connection's guard, as with a short text
	}
	return p.stmts, p.err
}

func (s *Session) awaitParser(ctx context.Context) error {
	if s.parsed == nil {
		return nil
	}
	select {
	case <-s.parsed:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
