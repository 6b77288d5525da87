package relay

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
)

// While the node intercepts commits, a transaction must not commit by itself: relay puts
// BEGIN before what would be one of its own, and says COMMIT when the node agrees.

// statement is what relay must know of a statement.
type statement uint8

const (
	plain     statement = iota
	begins              // BEGIN
	control             // it writes nothing, or acts inside a transaction
	commits             // COMMIT
	rollsBack           // ROLLBACK
	alone               // it can't run inside a transaction, or commits in its midst
)

// classify reads a text. open says whether it finds a transaction of the client.
func classify(sql string, open bool) statement {
	info := stmtclass.Classify(sql)
	switch {
	case info.Control == stmtclass.ControlCommit && !strings.HasSuffix(words(sql), " and chain"):
		return commits
	case info.Control == stmtclass.ControlBegin:
		return begins
	case info.Control == stmtclass.ControlRollback:
		return rollsBack
	case open && !info.EndsTx:
		return control
	case info.EndsTx || info.Control == stmtclass.ControlPrepared || info.InSteps || info.Procedural:
		return alone
	case info.Commands > 1 && info.ControlsTx:
		if first, _, _ := strings.Cut(sql, ";"); stmtclass.Classify(first).Control == stmtclass.ControlBegin {
			return begins // and leaves the transaction open
		}
		return alone
	case info.ControlsTx || info.Class == stmtclass.Session || info.Class == stmtclass.Empty:
		return control
	case info.DML || info.Commands > 1:
		return plain
	case strings.HasPrefix(words(sql), "lock "): // the server refuses it outside a transaction
		return control
	case strings.HasPrefix(words(sql), "alter system "):
		return alone
	default:
		return plain
	}
}

// words gives a text in lower case, with single blanks and without comments.
func words(sql string) string { return strings.ToLower(stmtclass.Tidy(sql)) }

// interceptsCommits reports whether a hook, the guard or a fault may refuse a commit now.
func (r *relayed) interceptsCommits() bool {
	return r.tap.HasCommitHooks() || r.guard.watching.Load() || r.cfg.Troubled()
}

// mayCommit asks the seam and the other nodes about a transaction that has written something, or
// about a statement that commits on its own. The error takes the place of the commit.
func (r *relayed) mayCommit() error {
	return r.while(func(ctx context.Context) error {
		if err := r.tap.BeforeCommit(ctx); err != nil || !r.cfg.Troubled() {
			return err // without trouble all nodes would agree
		}
		if err := r.cfg.Vote(ctx); err != nil {
			return r.tap.AfterCommit(hook.Commit{}, err)
		}
		return nil
	})
}

// committed tells the seam how such a commit has ended: with an ErrorResponse, or with nil. It
// returns seam.ErrCut or nil.
func (r *relayed) committed(failure []byte) error {
	var err error
	if failure != nil {
		err = errorOf(failure)
	}
	if err := r.tap.AfterCommit(hook.Commit{}, err); errors.Is(err, seam.ErrCut) {
		return err
	}
	return nil
}

// interceptCommit carries out an exchange that begins with m, if a commit may be part of it. done is
// false if m is yet to be sent.
func (r *relayed) interceptCommit(m *message) (done bool, err error) {
	switch m.kind {
	case 'Q':
		r.txState.fillCall(r.call)
		sql, _ := text(m.body())
		kind := r.classifyGuarded(m, sql, r.status.Load() != 'I')
		if m.more > 0 && strings.Contains(sql, ";") {
			kind = alone // a COMMIT may follow
		}
		return r.interceptQueryCommit(m, kind)
	case 'F':
		return false, nil
	default:
		return true, r.interceptSeriesCommit(m)
	}
}

func (r *relayed) interceptQueryCommit(m *message, kind statement) (done bool, err error) {
	status := r.status.Load()
	switch {
	case status == 'T' && kind == commits:
		end, _, err := r.commit()
		if err != nil {
			return true, err
		}
		return true, r.conclude(end)
	case kind == alone:
		return true, r.interceptSelfCommit(m)
	case status != 'I' || kind != plain:
		return false, nil
	}
	again := message{kind: 'Q', raw: bytes.Clone(m.raw), more: m.more, about: m.about}
	if err := r.execOrFatal("begin"); err != nil {
		return true, err
	}
	h, err := r.hold(m)
	if err != nil {
		return true, err
	}
	if r.status.Load() == 'T' {
		end, failed, err := r.commit()
		if err != nil {
			return true, err
		}
		if failed {
			h.kept = end
		}
		return true, r.conclude(h.kept)
	}
	if err := r.execOrFatal("rollback"); err != nil {
		return true, err
	}
	if bytes.Contains(h.failure, []byte("\x00C25001\x00")) && again.more == 0 { // it can't run inside a transaction
		if r.call != nil {
			r.call.Result.Code, r.call.Result.Message = "", ""
		}
		return true, r.interceptSelfCommit(&again)
	}
	return true, r.conclude(h.kept)
}

// hold sends a Query, holds its last response back, and waits for it.
func (r *relayed) hold(m *message) (*held, error) {
	h := newHeld(false, true)
	r.held.Store(h)
	if err := r.pass(m); err != nil {
		return h, err
	}
	r.early.Store(true) // a cut at the commit hides the result
	status, err := r.await(h)
	for ; err == nil && status == 'G'; status, err = r.await(h) {
		if err := r.feed("cf"); err != nil {
			return h, err
		}
	}
	r.status.Store(uint32(status))
	return h, err
}

// feed passes the client's messages on, up to the first of the given kinds.
func (r *relayed) feed(last string) error {
	for {
		m, err := r.up.next()
		if err != nil {
			return err
		}
		if err := r.pass(&m); err != nil || strings.IndexByte(last, m.kind) >= 0 {
			return err
		}
	}
}

// interceptSelfCommit asks the node about a text that commits on its own before it runs.
func (r *relayed) interceptSelfCommit(m *message) error {
	sql, _ := text(m.body())
	refused := r.mayEnd(sql)
	if r.endsSession(refused) {
		return refused
	}
	over := false
	if refused != nil {
		over = stmtclass.Classify(sql).EndsTx
		if err := r.refuse(m, refused); err != nil {
			return err
		}
	}
	h, err := r.hold(m)
	if err != nil {
		return err
	}
	if over && r.status.Load() == 'E' { // as after a COMMIT that fails
		if err := r.execOrFatal("rollback"); err != nil {
			return err
		}
	}
	if refused == nil {
		if err := r.committed(h.failure); err != nil {
			r.txState.setStatus(byte(r.status.Load()))
			return err
		}
	}
	return r.conclude(h.kept)
}

// commit ends the open transaction as the node decides. end is what the client gets:
// CommandComplete, or ErrorResponse if it failed.
func (r *relayed) commit() (end []byte, failed bool, err error) {
	wrote, err := r.execOwn("select pg_catalog.txid_current_if_assigned() is not null")
	if err != nil {
		return nil, false, err
	}
	r.txState.setStatus('I') // whatever happens now
	counts := string(wrote.value) == "t"
	refusal := wrote.failure // a cancel request has hit it
	if counts {
		refused := r.mayCommitOpen()
		if refused != nil {
			refusal = errorResponse(refused)
		}
		if r.endsSession(refused) {
			return nil, false, errors.Join(refused, r.execOrFatal("rollback"))
		}
	}
	if refusal != nil {
		return refusal, true, r.execOrFatal("rollback")
	}
	done, err := r.execOwn("commit")
	if err == nil && counts {
		r.cfg.Server.scope.Committed(r.ctx)
		err = r.committed(done.failure)
	}
	switch {
	case err != nil:
		return nil, false, err
	case done.failure != nil:
		return done.failure, true, nil
	}
	return encode(&pgproto3.CommandComplete{CommandTag: []byte("COMMIT")}), false, nil
}
