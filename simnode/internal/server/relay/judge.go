package relay

import (
	"bytes"
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/internal/stmtclass"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// While the node judges commits, a transaction must not commit by itself: relay puts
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

// judge carries out an exchange that begins with m, if a commit may be part of it. done is
// false if m is yet to be sent.
func (r *relayed) judge(m *message) (done bool, err error) {
	switch m.kind {
	case 'Q':
		sql, _ := text(m.body())
		kind := classify(sql, r.status.Load() != 'I')
		if m.more > 0 && strings.Contains(sql, ";") {
			kind = alone // a COMMIT may follow
		}
		return r.judgeQuery(m, kind)
	case 'F':
		return false, nil
	default:
		return true, r.judgeSeries(m)
	}
}

func (r *relayed) judgeQuery(m *message, kind statement) (done bool, err error) {
	status := r.status.Load()
	switch {
	case status == 'T' && kind == commits:
		end, _, err := r.commit()
		if err != nil {
			return true, err
		}
		return true, r.reply(end, r.readyNow())
	case kind == alone:
		return true, r.judgeAhead(m)
	case status != 'I' || kind != plain:
		return false, nil
	}
	again := message{kind: 'Q', raw: bytes.Clone(m.raw), more: m.more}
	if err := r.demand("begin"); err != nil {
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
		return true, r.reply(h.kept, r.readyNow())
	}
	if err := r.demand("rollback"); err != nil {
		return true, err
	}
	if bytes.Contains(h.failure, []byte("\x00C25001\x00")) && again.more == 0 { // it can't run inside a transaction
		return true, r.judgeAhead(&again)
	}
	return true, r.reply(h.kept, r.readyNow())
}

// hold sends a Query, whose end the client doesn't hear of, and waits for it.
func (r *relayed) hold(m *message) (*held, error) {
	h := newHeld(false, true)
	r.held.Store(h)
	if err := r.up.pass(m, r.to); err != nil {
		return h, err
	}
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
		if err := r.up.pass(&m, r.to); err != nil || strings.IndexByte(last, m.kind) >= 0 {
			return err
		}
	}
}

// judgeAhead asks the node about a text that commits on its own before it runs.
func (r *relayed) judgeAhead(m *message) error {
	err := r.while(func(ctx context.Context) error { return r.cfg.Commit(ctx, r.pid) })
	if errors.Is(err, session.ErrCut) {
		return err
	}
	over := false
	if err != nil {
		sql, _ := text(m.body())
		over = stmtclass.Classify(sql).EndsTx
		if err := r.refuse(m, err); err != nil {
			return err
		}
	}
	h, err := r.hold(m)
	if err != nil {
		return err
	}
	if over && r.status.Load() == 'E' { // as after a COMMIT that fails
		if err := r.demand("rollback"); err != nil {
			return err
		}
	}
	if h.failure == nil && r.cfg.Committed(r.pid) {
		return session.ErrCut
	}
	return r.reply(h.kept, r.readyNow())
}

// commit ends the open transaction as the node decides. end is what the client hears:
// CommandComplete, or ErrorResponse if it failed.
func (r *relayed) commit() (end []byte, failed bool, err error) {
	wrote, err := r.ask("select pg_catalog.txid_current_if_assigned() is not null")
	if err != nil {
		return nil, false, err
	}
	counts := string(wrote.value) == "t"
	refusal := wrote.failure // a cancel request has hit it
	if counts {
		refused := r.while(func(ctx context.Context) error { return r.cfg.Commit(ctx, r.pid) })
		if refused != nil {
			refusal = errorResponse(refused)
		}
		if errors.Is(refused, session.ErrCut) {
			return nil, false, errors.Join(refused, r.demand("rollback"))
		}
	}
	if refusal != nil {
		return refusal, true, r.demand("rollback")
	}
	done, err := r.ask("commit")
	switch {
	case err != nil:
		return nil, false, err
	case done.failure != nil:
		return done.failure, true, nil
	case counts && r.cfg.Committed(r.pid):
		return nil, false, session.ErrCut
	}
	return encode(&pgproto3.CommandComplete{CommandTag: []byte("COMMIT")}), false, nil
}
