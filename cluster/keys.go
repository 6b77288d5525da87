package cluster

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/contention/hotrow"
	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// KeyQueueError says why an operation didn't get its turn on the key of WithKey:
// the queue was full (errors.Is finds ErrKeyQueueFull), the deadline would have
// passed before (ErrKeyQueueLate, and context.DeadlineExceeded), or the context
// ended during the wait. It comes inside an *OpError; nothing was sent.
type KeyQueueError = keyqueue.Error

var (
	// ErrKeyQueueFull: as many operations wait for the key as key_queue allows.
	ErrKeyQueueFull = keyqueue.ErrFull
	// ErrKeyQueueLate: the deadline would have passed before the turn came, by
	// how long operations on the key have taken so far.
	ErrKeyQueueLate = keyqueue.ErrLate
)

// begin notes the key of a transaction.
func (p *keyState) begin(ctx context.Context, key string) {
	l := loopOf(ctx)
	if row := l.learnedRow(); key != "" || row != "" {
		p.tx = txKey{key: key, row: row, hasTurn: l.hasTurn(), begun: ctx}
	}
}

// own returns the key that counts for a statement without WithKey, or "".
func (p *keyState) own() string {
	if p.tx.key != "" {
		return p.tx.key
	}
	return p.row
}

// leave gives up the turn, if there is one.
func (p *keyState) leave() {
	p.turn.Leave()
	p.turn, p.parting = nil, false
}

// takeTurn waits for the turn on the key of what begins with the statement, if that has
// one: an autocommit statement or a transaction. It doesn't wait inside a running
// transaction, which may hold locks that others wait for.
func (s *Session) takeTurn(ctx context.Context, o *operation) error {
	p := &s.key
	p.queued = 0
	if p.turn != nil || !s.tx.pending() && (s.tx.active() || s.lease.Held() && s.conn.PG.TxStatus() != 'I') {
		return nil
	}
	h := hintsOf(ctx)
	key := cmp.Or(h.key, p.tx.key)
	p.op, p.row = 0, ""
	if rows := s.cluster.rows; rows != nil && key == "" {
		p.op = rows.Op(s.tx.active(), o.SQL, o.Args)
		s.takeLearned(ctx, cmp.Or(p.tx.row, rows.Recall(p.op, time.Now())))
		return nil
	}
	if key == "" || h.readOnly || s.tx.active() && (s.tx.readOnly() || p.tx.hasTurn) || loopOf(ctx).hasTurn() {
		return nil
	}
	if p.tx.begun != nil && p.tx.begun != ctx {
		// Many statements of transactions are run without a context.
		both, stop := within(ctx, p.tx.begun)
		defer stop()
		ctx = both
	}
	var err error
	p.turn, err = s.cluster.keys.Enter(ctx, key)
	p.queued = p.turn.Waited()
	if err == nil {
		return nil
	}
	err = notInTurn(err)
	s.tx.lose(err)
	return err
}

// takeLearned makes a row the key of the work, if it has no other. The turn is
// for its own good: if it can't be had, it goes on without.
func (s *Session) takeLearned(ctx context.Context, row string) {
	p, h := &s.key, hintsOf(ctx)
	if row == "" || p.turn != nil || cmp.Or(h.key, p.tx.key) != "" {
		return
	}
	if p.row = row; h.readOnly || s.tx.active() && (s.tx.readOnly() || p.tx.hasTurn) || loopOf(ctx).hasTurn() {
		return
	}
	p.turn, _ = s.cluster.keys.Enter(ctx, row)
	if waited := p.turn.Waited(); waited > 0 {
		p.queued += waited
		s.cluster.rows.Renew(p.op, time.Now())
	}
}

// learn notes the row that a conflict names, for what begins like this work, and
// returns it for the next attempt.
func (s *Session) learn(v sqlstate.Verdict, err *pgconn.PgError) string {
	if s.cluster.rows == nil || err == nil || v.Kind != sqlstate.Conflict {
		return ""
	}
	row := hotrow.Row(err.Detail)
	s.cluster.rows.Learn(s.key.op, row, time.Now())
	return row
}

// rowOf returns the row that a conflict was about, if it is to be learned.
func rowOf(err error) string {
	var op *OpError
	if errors.As(err, &op) {
		return op.row
	}
	return ""
}

// within returns a context like ctx that ends, at the latest, with other.
func within(ctx, other context.Context) (context.Context, func()) {
	undo := func() {}
	if deadline, ok := other.Deadline(); ok {
		ctx, undo = context.WithDeadline(ctx, deadline)
	}
	both, cancel := context.WithCancel(ctx)
	unlink := context.AfterFunc(other, func() {
		if !errors.Is(other.Err(), context.DeadlineExceeded) { // which both has itself
			cancel()
		}
	})
	return both, func() {
		unlink()
		cancel()
		undo()
	}
}

// notInTurn is the error of an operation that didn't get its turn.
func notInTurn(err error) error {
	if errors.Is(err, keyqueue.ErrClosed) {
		return ErrClosed
	}
	return &OpError{Outcome: NotSent, Attempts: 1, Err: err}
}

// ran lets the next one have the key when an autocommit statement has ended;
// one whose rows are still being read ends with them.
func (s *Session) ran() {
	if s.key.turn == nil || s.tx.active() {
		return
	}
	if s.key.parting = s.open != nil; !s.key.parting {
		s.key.leave()
	}
}
