package relay

import (
	"bytes"
	"errors"
	"io"
	"strconv"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
)

// textBytes is the length up to which a statement is read whole. Of a longer one, which is mostly
// data, only the beginning counts.
const textBytes = 1 << 20

// prepared is what is known of a prepared statement.
type prepared struct {
	text string // of a long one the beginning
	show *shown // nil for most
}

// portal is a bound statement.
type portal struct {
	text string
	ran  bool
}

// prepare looks at a message of the client before it is passed on: it answers SHOW,
// remembers what is prepared and bound, and lets faults act on statements.
func (r *relayed) prepare(m *message) error {
	if (m.kind == 'Q' || m.kind == 'P') && m.more <= textBytes {
		if err := r.up.complete(m); err != nil {
			return err
		}
	}
	show := r.answerShow(m)
	switch m.kind {
	case 'P':
		name, rest := text(m.body())
		sql, _ := text(rest)
		r.statements[name] = prepared{text: sql, show: show}
	case 'B':
		name, _ := text(m.body())
		statement := r.statements[statementOf(m)]
		r.portals[name] = &portal{text: statement.text}
		if statement.show != nil {
			return r.renew(statementOf(m), statement.show)
		}
	case 'C':
		if body := m.body(); len(body) > 0 {
			name, _ := text(body[1:])
			if body[0] == 'S' {
				delete(r.statements, name)
			} else {
				delete(r.portals, name)
			}
		}
	case 'S':
		r.doomed = false
	case 'Q':
		r.doomed = false
		sql, _ := text(m.body())
		return r.strike(m, sql)
	case 'E':
		name, _ := text(m.body())
		if p := r.portals[name]; p != nil && !p.ran {
			p.ran = true
			return r.strike(m, p.text)
		}
	case 'H':
		if r.mute.Load() == 1 { // nothing will be heard, and only Sync commits
			m.kind, m.raw = 'S', encode(&pgproto3.Sync{})
		}
	}
	return nil
}

// statementOf names the statement that a Bind message is about.
func statementOf(m *message) string {
	_, rest := text(m.body())
	name, _ := text(rest)
	return name
}

// preparesCommit reports whether a message parses or binds COMMIT.
func (r *relayed) preparesCommit(m *message) bool {
	name, _ := text(m.body())
	if m.kind == 'B' {
		name = statementOf(m)
	}
	return (m.kind == 'P' || m.kind == 'B') && classify(r.statements[name].text, true) == commits
}

// act lets faults act on a statement, and returns what it ends with instead of running.
func (r *relayed) act(sql string) error {
	act := r.cfg.Statement(sql)
	if act.CutAfter {
		r.mu.Lock()
		r.mute.Store(int32(r.turns) + 1)
		r.mu.Unlock()
	}
	if act.Delay == 0 {
		return act.Err
	}
	return r.while(act.Wait)
}

// strike lets faults act on a statement that m would run.
func (r *relayed) strike(m *message, sql string) error {
	if r.doomed {
		return nil // the server skips it
	}
	err := r.act(sql)
	var refusal *sqlerr.Error
	switch {
	case err == nil, errors.Is(err, session.ErrCut), errors.As(err, &refusal) && refusal.Severity == "FATAL":
		return err
	case r.ctx.Err() != nil:
		return r.ctx.Err()
	case m.kind == 'Q' && !r.midway && r.quiet() && r.status.Load() != 'I' && classify(sql, true) == commits:
		if err := r.demand("rollback"); err != nil { // a COMMIT that fails ends its transaction
			return err
		}
	}
	return r.refuse(m, err)
}

// refusedName is the beginning of names that the server doesn't know.
const refusedName = own + "_refused_"

// refuse makes the server refuse a Query, Bind or Execute, because that fails the
// transaction, too: m then uses a name that the server doesn't know. The client gets err in
// place of the server's error.
func (r *relayed) refuse(m *message, err error) error {
	if _, err := io.CopyN(io.Discard, r.up.r, m.more); err != nil {
		return err
	}
	r.refusals++
	r.refused.Store(r.refusals, errorResponse(err))
	name := refusedName + strconv.Itoa(r.refusals)
	m.more = 0
	switch m.kind {
	case 'Q':
		m.raw = encode(&pgproto3.Query{String: name}) // a syntax error, in a failed transaction too
		return nil
	case 'B':
		m.raw = encode(&pgproto3.Bind{PreparedStatement: name})
	default:
		m.raw = encode(&pgproto3.Execute{Portal: name})
	}
	r.doomed = true
	return nil
}

// explain puts the error of refuse in the place of the server's.
func (r *relayed) explain(m *message) {
	_, rest, found := bytes.Cut(m.raw, []byte(refusedName))
	if !found {
		return
	}
	end := bytes.IndexFunc(rest, func(c rune) bool { return c < '0' || c > '9' })
	number, _ := strconv.Atoi(string(rest[:max(end, 0)]))
	if answer, ok := r.refused.LoadAndDelete(number); ok {
		m.raw = answer.([]byte)
	}
}

// errorResponse is an error as the client gets it.
func errorResponse(err error) []byte {
	var e *sqlerr.Error
	if !errors.As(err, &e) {
		e = sqlerr.New("XX000", "%v", err)
	}
	return encode(e.Response())
}
