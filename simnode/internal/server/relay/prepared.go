package relay

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"strconv"
	"sync/atomic"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

const (
	// textBytes is the length up to which a statement is read whole. Of a longer one, which is mostly
	// data, only the beginning counts.
	textBytes = 1 << 20
	// queryBytes is that length for a Query, where any command may follow the data. It is the server's limit.
	queryBytes = 1 << 30
)

// prepared is what is known of a prepared statement.
type prepared struct {
	text       string      // of a long one the beginning
	show       *shown      // nil for most
	inspection *inspection // likewise
	// types are those of the parameters, as the client has named them or the server has described them.
	types *atomic.Pointer[[]uint32]
	// columns are those of the result, as the server has described them.
	columns *atomic.Pointer[[]column]
}

// portal is a bound statement.
type portal struct {
	text string
	args func() []hook.Value // nil without parameters, or if the seam had no set at the Bind
	ran  bool
	// createdDatabase is the name in a CREATE DATABASE, or "".
	createdDatabase string

	// sampled is set if the seam asked for samples at the Bind. The next two fields are valid only then.
	sampled       bool
	resultFormats []int16
	columns       *atomic.Pointer[[]column] // shared with the statement
}

// prepare looks at a message of the client before it is passed on: it answers SHOW,
// remembers what is prepared and bound, and lets the seam act on statements.
func (r *relayed) prepare(m *message) error {
	if (m.kind == 'Q' || m.kind == 'P' || m.kind == 'B' && r.tap.Active()) && m.more <= textBytes {
		if err := r.up.complete(m); err != nil {
			return err
		}
	}
	r.call = nil
	if done, err := r.answerAdminSQL(m); done || err != nil {
		return err
	}
	switch m.kind {
	case 'Q':
		if m.more <= queryBytes {
			if err := r.up.complete(m); err != nil {
				return err
			}
		}
		return r.prepareQuery(m)
	case 'P':
		return r.parse(m)
	case 'B':
		return r.bind(m)
	case 'D':
		if kind, name := targetOf(m); kind == 'S' {
			statement := r.statements[name]
			m.about.sql, m.about.types, m.about.columns = statement.text, statement.types, statement.columns
		} else if p := r.portals[name]; p != nil {
			m.about.sql, m.about.columns = p.text, p.columns
		}
		_, err := r.intercept(m, false, nil)
		return err
	case 'E':
		p, first := r.execute(m)
		if p.sampled {
			m.about.portal = p
		}
		_, err := r.intercept(m, first, p.args)
		return err
	case 'C':
		if kind, name := targetOf(m); kind == 'S' {
			delete(r.statements, name)
		} else {
			delete(r.portals, name)
		}
	case 'S':
		r.skipping = false
	case 'H':
		if r.muted.Load() != nil && r.up.r.Buffered() == 0 { // the client waits in vain, and only Sync commits
			m.kind, m.raw = 'S', encode(&pgproto3.Sync{})
		}
	}
	return nil
}

func (r *relayed) parse(m *message) error {
	name, rest := text(m.body())
	m.about.sql, rest = text(rest)
	var oids []uint32
	for rest = rest[min(2, len(rest)):]; len(rest) >= 4; rest = rest[4:] {
		oids = append(oids, binary.BigEndian.Uint32(rest))
	}
	if refused, err := r.intercept(m, false, nil); refused || err != nil {
		return err
	}
	statement := prepared{
		text: m.about.sql, show: r.answerShow(m), inspection: r.inspect(m.about.sql),
		types: new(atomic.Pointer[[]uint32]), columns: new(atomic.Pointer[[]column]),
	}
	statement.types.Store(&oids)
	r.statements[name] = statement
	return nil
}

func (r *relayed) bind(m *message) error {
	name, _ := text(m.body())
	statement := r.statements[statementOf(m)]
	p := &portal{text: statement.text, createdDatabase: statement.inspection.createdDatabase()}
	if r.tap.Active() {
		p.args = argumentsOf(m, statement)
	}
	if r.tap.Samples() {
		p.columns = statement.columns
		p.resultFormats, p.sampled = resultFormatsOf(m)
	}
	r.portals[name], m.about.sql = p, p.text
	if refused, err := r.intercept(m, false, p.args); refused || err != nil {
		return err
	}
	if refused, err := r.checkStatement(m, statement.inspection); refused || err != nil || statement.show == nil {
		return err
	}
	return r.reprepareShow(statementOf(m), statement.show)
}

// execute finds the portal of an Execute. first is set if the message runs its statement.
func (r *relayed) execute(m *message) (p *portal, first bool) {
	name, _ := text(m.body())
	if p = r.portals[name]; p == nil {
		return new(portal), false
	}
	first, p.ran = !p.ran, true
	m.about.sql, m.about.createdDatabase = p.text, p.createdDatabase
	return p, first
}

// targetOf reads a Describe or a Close. kind is 'S' for a statement.
func targetOf(m *message) (kind byte, name string) {
	if body := m.body(); len(body) > 0 {
		name, _ = text(body[1:])
		return body[0], name
	}
	return 0, ""
}

// statementOf names the statement that a Bind message is about.
func statementOf(m *message) string {
	_, rest := text(m.body())
	name, _ := text(rest)
	return name
}

// refusedName is the beginning of names that the server doesn't know.
const refusedName = own + "_refused_"

// refuse makes the server refuse a Query, Parse, Bind or Execute, because that fails the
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
	r.skipping = true
	return nil
}

// substituteError puts the error of refuse in the place of the server's.
func (r *relayed) substituteError(m *message) {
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
	e, ok := errors.AsType[*sqlerr.Error](err)
	if !ok {
		e = sqlerr.New("XX000", "%v", err)
	}
	return encode(e.Response())
}
