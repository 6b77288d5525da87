package relay

import (
	"bytes"
	"context"
	"errors"
	"io"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// held is an exchange with the server whose end the client doesn't get before relay has
// decided about it. There is one at a time, and nothing else is under way.
type held struct {
	// own is set if relay itself has asked, so that the client gets none of the responses.
	own bool
	// last keeps the end of a simple query, CommandComplete or ErrorResponse, back.
	last bool
	// flushes is set if the client waits for answers before the end.
	flushes atomic.Bool

	// events are 'G' when the server wants COPY data, and at the end the status of
	// ReadyForQuery. Everything below may be read after the latter.
	events  chan byte
	kept    []byte // the message kept back
	failure []byte // the last ErrorResponse
	value   []byte // the first value of the first row
	rows    int
	began   bool // the client has begun a transaction
}

func newHeld(own, last bool) *held { return &held{own: own, last: last, events: make(chan byte, 2)} }

// take takes an answer of the server. The goroutine that answers calls it.
func (h *held) take(r *relayed, m *message) error {
	switch m.kind {
	case 'Z':
		r.held.Store(nil)
		h.events <- m.raw[5]
		return nil
	case 'S', 'A', 'N': // settings, notifications and notices are always the client's
		return r.forward(m)
	case 'G':
		h.events <- 'G' // once in an exchange that a client can go on with
	case 'E':
		if err := r.down.complete(m); err != nil {
			return err
		}
		h.failure = bytes.Clone(m.raw)
	case 'C':
		h.began = h.began || bytes.HasPrefix(m.body(), []byte("BEGIN")) || bytes.HasPrefix(m.body(), []byte("START TRANSACTION"))
	case 'D':
		if h.rows++; h.own && h.rows == 1 && len(m.raw) > 11 {
			if err := r.down.complete(m); err != nil {
				return err
			}
			h.value = bytes.Clone(m.raw[11:])
		}
	}
	if h.own {
		_, err := io.CopyN(io.Discard, r.down.r, m.more)
		return err
	}
	if h.kept != nil {
		if err := r.forward(&message{kind: h.kept[0], raw: h.kept}); err != nil {
			return err
		}
		h.kept = nil
	}
	if h.last && (m.kind == 'C' || m.kind == 'E') {
		h.kept = bytes.Clone(m.raw)
		return nil
	}
	return r.forward(m)
}

// errServerGone ends a client's connection whose session on the server has ended.
var errServerGone = errors.New("relay: the server has closed the connection")

// await returns the status with which a held exchange ends, or 'G'.
func (r *relayed) await(h *held) (byte, error) {
	if r.to.Flush() == nil {
		r.client.Watch()
		select {
		case e := <-h.events:
			return e, nil
		case <-r.over:
		}
	}
	<-r.over
	if last := h.kept; last != nil { // a FATAL: the client gets it like any other
		_ = r.forward(&message{kind: last[0], raw: last}) // Serve sends it
	} else if h.own && h.failure != nil {
		fatal := &message{kind: 'E', raw: h.failure}
		note(r.call, fatal)
		_ = r.forward(fatal) // likewise
	}
	return 0, errServerGone
}

// own names the statement and the portal of relay's own commands. As they have a name,
// the client's unnamed ones stay.
const own = "anywriter_relay"

// execOwn runs a command of relay's own in the client's session, between two exchanges. A
// cancel request that was meant for the client's last statement may hit it: then it is
// repeated, unless a transaction has failed by that.
func (r *relayed) execOwn(sql string) (h *held, err error) {
	for range 5 {
		h, err = r.exchange(
			&pgproto3.Close{ObjectType: 'S', Name: own}, // left over if the last one failed
			&pgproto3.Parse{Name: own, Query: sql},
			&pgproto3.Bind{DestinationPortal: own, PreparedStatement: own},
			&pgproto3.Execute{Portal: own},
			&pgproto3.Close{ObjectType: 'P', Name: own},
		)
		if err != nil || r.status.Load() == 'E' || !bytes.Contains(h.failure, []byte("\x00C57014\x00")) {
			break
		}
	}
	return h, err
}

// exchange sends messages of relay's own with a Sync, and waits for the answer.
func (r *relayed) exchange(messages ...pgproto3.Message) (*held, error) {
	h := newHeld(true, false)
	r.held.Store(h)
	_, _ = r.to.Write(encode(append(messages, &pgproto3.Sync{})...)) // an error stays with the writer
	status, err := r.await(h)
	r.status.Store(uint32(status))
	return h, err
}

// execOrFatal is execOwn for commands that can't fail in a sound session.
func (r *relayed) execOrFatal(sql string) error {
	h, err := r.execOwn(sql)
	if err == nil && h.failure != nil {
		err = sqlerr.Fatal("XX000", "the PostgreSQL server refuses a command of the simulated node").WithDetail("%s", sql)
	}
	return err
}

// reply sends messages of relay's own to the client.
func (r *relayed) reply(messages ...[]byte) error {
	r.writing.Lock()
	defer r.writing.Unlock()
	if r.muted.Load() != nil {
		return seam.ErrCut
	}
	for _, m := range messages {
		if len(m) > 0 && !r.suppresses(m[0]) {
			r.out.writeMessages(m)
		}
	}
	return r.out.Flush()
}

// cancel carries out a cancel request of the client: it ends a wait of relay's own, or is
// passed on.
func (r *relayed) cancel() {
	if end := r.waiting.Load(); end != nil {
		(*end)(sqlerr.New("57014", "canceling statement due to user request"))
		return
	}
	r.cfg.Server.cancel(r.pid, r.secret)
}

// while lets the node take its time. It ends early if the client cancels or goes.
func (r *relayed) while(wait func(context.Context) error) error {
	ctx, end := context.WithCancelCause(r.ctx)
	defer end(nil)
	r.waiting.Store(&end)
	defer r.waiting.Store(nil)
	r.client.Watch()
	return wait(ctx)
}
