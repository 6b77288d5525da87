package relay

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// lastAnswers has, for each message of the extended protocol, the kinds of answers that end it.
var lastAnswers = [256]string{'P': "1", 'B': "2", 'C': "3", 'D': "Tn", 'E': "CIs"}

// follow matches an answer of the server with the client's message, and tells the seam what has
// ended. held is set if relay has yet to decide about the end of the exchange.
func (r *relayed) follow(m *message, held bool) {
	it := r.pendingQueue.head()
	if it.kind == 0 {
		return
	}
	note(it.call, m)
	r.sampler.observe(it, m)
	// The client gets the end of a Query only after the After hook, which runs at ReadyForQuery.
	r.withheld.Store(it.call != nil && expectsResponse(it.kind) && (m.kind == 'C' || m.kind == 'E'))
	switch {
	case m.kind == 'G':
		r.pendingQueue.copyBegins()
	case m.kind == 't' && it.types != nil:
		var types pgproto3.ParameterDescription
		if types.Decode(m.body()) == nil {
			it.types.Store(&types.ParameterOIDs)
		}
	case m.kind == 'Z':
		r.followReady(it, m.raw[5], held)
	case expectsResponse(it.kind):
	case m.kind == 'E':
		r.followError(it)
	case strings.IndexByte(lastAnswers[it.kind], m.kind) >= 0:
		r.after(it.call, nil)
		if r.txState.implicit = true; m.kind == 'C' {
			r.txState.completed(it.sql, m.body())
		}
		r.advance()
	}
}

func (r *relayed) followReady(it item, status byte, held bool) {
	if !held || it.kind != 'Q' { // conclude ends a Query that is held
		r.after(it.call, nil)
	}
	if !held {
		r.idle(status)
	}
	r.advance()
}

// followError ends a message of the extended protocol that has failed. The server sends the error
// before it releases the locks, so the seam is told at ReadyForQuery if that is on its way.
func (r *relayed) followError(it item) {
	r.early.Store(false)
	if it.call != nil {
		it.call.Runs = true
		r.txState.fillCall(it.call)
	}
	r.txState.failed(it.kind == 'E' && classify(it.sql, true) == commits)
	if r.pendingQueue.fail() {
		r.withheld.Store(it.call != nil)
		return
	}
	r.after(it.call, nil)
	r.advance()
}

// advance goes on to the next message that the server answers.
func (r *relayed) advance() {
	for r.pendingQueue.pop() == 'H' {
		r.flushed()
	}
}

// flushed tells the seam that a Flush is answered.
func (r *relayed) flushed() {
	if r.muted.Load() == nil {
		r.tap.Idle(r.txState.atFlush())
	}
}

// idle tells the seam that a Query or a Sync is answered.
func (r *relayed) idle(status byte) {
	r.early.Store(false)
	if r.txState.setStatus(status); r.muted.Load() == nil {
		r.tap.Idle(status)
	}
}

// after tells the seam that a message has ended, if it was a statement.
func (r *relayed) after(call *seam.Call, err error) {
	if call == nil || !call.Runs {
		return
	}
	r.txState.fillCall(call)
	if err == nil && call.Result.Code == "" {
		r.txState.noteIsolation(call)
	}
	if m := r.muted.Load(); m != nil {
		call.Result.Cut = true
		m.sealed.Store(true)
	}
	call.After(err)
}

// note enters an answer into the result of a call, which may be nil.
func note(call *seam.Call, m *message) {
	if call == nil {
		return
	}
	switch result := &call.Result; {
	case m.kind == 'D', m.kind == 'd' && !seam.EndsCopy(m.body()):
		result.Rows++
	case m.kind == 'C':
		result.Tag, _ = text(m.body())
		if copied, ok := strings.CutPrefix(result.Tag, "COPY "); ok && result.Rows > 0 { // a header is no row
			result.Rows, _ = strconv.Atoi(copied)
		}
	case m.kind == 'E':
		e := errorOf(m.raw)
		result.Code, result.Message = e.Code, e.Message
	}
}

// errorOf reads the SQLSTATE and the text of an ErrorResponse, or of its beginning.
func errorOf(raw []byte) *sqlerr.Error {
	e := new(sqlerr.Error)
	for field := range bytes.SplitSeq(raw[5:], []byte{0}) {
		if value, ok := bytes.CutPrefix(field, []byte("C")); ok {
			e.Code = string(value)
		} else if value, ok := bytes.CutPrefix(field, []byte("M")); ok {
			e.Message = string(value)
		}
	}
	return e
}
