package relay

import (
	"io"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// CutError asks the caller of Serve to cut the client's connection.
type CutError struct {
	Mode hook.CutMode
}

// Error implements error.
func (*CutError) Error() string { return seam.ErrCut.Error() }

// flushBeforeCut sends the buffered responses that the client gets before its connection is cut.
// Both goroutines are done.
func (r *relayed) flushBeforeCut() *CutError {
	muted := r.muted.Load()
	within := muted != nil && muted.within
	mode, flush := seam.Ending(r.tap.CutMode(), within)
	if !within {
		r.out.dropResult()
	}
	if flush && r.out.Flush() != nil {
		mode = hook.CutByReset
	}
	return &CutError{Mode: mode}
}

// muted says what a client still gets before a cut replaces the next ReadyForQuery.
type muted struct {
	within bool        // within lets the beginning of the first result through
	sealed atomic.Bool // sealed lets only a CopyInResponse through, without which the client would wait for ever

	// These belong to the goroutine that answers.
	rows    int    // how many more rows it gets
	begun   bool   // the result has begun
	earlier []byte // the ends of commands without rows, which it gets if a result follows
}

// mute carries out CutAfter or CutWithin for the next statement. All earlier ones are answered.
func (r *relayed) mute(action hook.Action) {
	m := &muted{within: action.Cut == hook.CutWithin, rows: action.Rows}
	m.sealed.Store(!m.within)
	r.muted.CompareAndSwap(nil, m)
}

// allows reports whether the client gets a message. It writes to out what must come before that.
func (mu *muted) allows(m *message, out io.Writer) bool {
	row := m.kind == 'D' || m.kind == 'd'
	switch {
	case m.kind == 'G':
		return true
	case mu.sealed.Load():
		return false
	case m.kind == 'C' && !mu.begun:
		mu.earlier = append(mu.earlier, m.raw...)
		return false
	case m.kind == 'C', m.kind == 'E', row && mu.rows == 0:
		mu.sealed.Store(true)
		return false
	case m.kind == 'd' && seam.EndsCopy(m.body()), !row && m.kind != 'T' && m.kind != 'H':
		return false
	case row:
		mu.rows--
	}
	_, _ = out.Write(mu.earlier) // an error stays with the writer
	mu.begun, mu.earlier = true, nil
	return true
}
