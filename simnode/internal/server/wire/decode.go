package wire

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// body takes a message apart. The first thing that does not fit sticks in bad, and
// everything after it is zero.
type body struct {
	name string
	rest []byte
	bad  string
}

func (b *body) fail(format string, args ...any) {
	if b.bad == "" {
		b.bad = fmt.Sprintf(format, args...)
	}
	b.rest = nil
}

// err is nil if everything fitted and nothing is left over. As in PostgreSQL it is
// the command that fails, not the session: where messages end is still known.
func (b *body) err() error {
	if b.bad == "" && len(b.rest) > 0 {
		b.fail("%d bytes are left over", len(b.rest))
	}
	if b.bad == "" {
		return nil
	}
	return sqlerr.New("08P01", "invalid %s message: %s", b.name, b.bad)
}

func (b *body) cstring(what string) string { return string(b.terminated(what)) }

func (b *body) terminated(what string) []byte {
	end := bytes.IndexByte(b.rest, 0)
	if end < 0 {
		b.fail("%s is not terminated", what)
		return nil
	}
	s := b.rest[:end]
	b.rest = b.rest[end+1:]
	return s
}

func (b *body) take(n int, what string) []byte {
	if n < 0 || n > len(b.rest) {
		b.fail("%s is cut off", what)
		return nil
	}
	out := b.rest[:n:n]
	b.rest = b.rest[n:]
	return out
}

func (b *body) uint8(what string) byte {
	if p := b.take(1, what); p != nil {
		return p[0]
	}
	return 0
}

func (b *body) uint16(what string) int {
	if p := b.take(2, what); p != nil {
		return int(binary.BigEndian.Uint16(p))
	}
	return 0
}

func (b *body) uint32(what string) uint32 {
	if p := b.take(4, what); p != nil {
		return binary.BigEndian.Uint32(p)
	}
	return 0
}

type parseMessage struct {
	name, sql string
	params    []types.OID
}

func decodeParse(data []byte) (m parseMessage, err error) {
	b := body{name: "Parse", rest: data}
	m.name = b.cstring("statement name")
	m.sql = b.cstring("query string")
	n := b.uint16("number of parameter types")
	if raw := b.take(4*n, "list of parameter types"); len(raw) > 0 {
		m.params = make([]types.OID, n)
		for i := range m.params {
			m.params[i] = binary.BigEndian.Uint32(raw[4*i:])
		}
	}
	return m, b.err()
}

// bindMessage is a connection's last Bind. Most are like the one before, and take its memory over.
type bindMessage struct {
	portal, statement           string
	paramFormats, resultFormats []session.Format
	params                      [][]byte // nil is NULL; valid as long as the body
}

func (m *bindMessage) decode(data []byte) error {
	b := body{name: "Bind", rest: data}
	m.portal = b.cstring("portal name")
	if name := b.terminated("statement name"); string(name) != m.statement {
		m.statement = string(name)
	}
	m.paramFormats = b.formats(m.paramFormats, "number of parameter format codes", "list of parameter format codes")
	n := b.uint16("number of parameters")
	if len(b.rest) < 4*n {
		b.fail("list of parameters is cut off")
		n = 0
	}
	m.params = m.params[:0]
	for i := range n {
		m.params = append(m.params, b.parameter(i))
	}
	m.resultFormats = b.formats(m.resultFormats, "number of result format codes", "list of result format codes")
	return b.err()
}

// formats gives last if the list is the same. It never changes last, which a portal may have.
func (b *body) formats(last []session.Format, number, list string) []session.Format {
	n := b.uint16(number)
	raw := b.take(2*n, list)
	if len(raw) == 0 {
		return nil
	}
	out := make([]session.Format, 0, 32)
	for i := range n {
		out = append(out, session.Format(binary.BigEndian.Uint16(raw[2*i:])))
	}
	if slices.Equal(out, last) {
		return last
	}
	return append([]session.Format(nil), out...)
}

func (b *body) parameter(i int) []byte {
	if b.bad != "" {
		return nil
	}
	if len(b.rest) >= 4 {
		size := int(int32(binary.BigEndian.Uint32(b.rest)))
		b.rest = b.rest[4:]
		if size == -1 {
			return nil
		}
		if size >= 0 && size <= len(b.rest) {
			p := b.rest[:size:size]
			b.rest = b.rest[size:]
			return p
		}
	}
	b.fail("parameter %d is cut off", i+1)
	return nil
}

// decodeTarget takes Describe and Close apart: 'S' or 'P', and a name.
func decodeTarget(message string, data []byte) (kind byte, name string, err error) {
	b := body{name: message, rest: data}
	kind = b.uint8("kind of object")
	name = b.cstring("name")
	if b.bad == "" && kind != 'S' && kind != 'P' {
		b.fail("kind of object must be 'S' or 'P', got %d", kind)
	}
	return kind, name, b.err()
}

func decodeExecute(data []byte) (portal string, maxRows int, err error) {
	b := body{name: "Execute", rest: data}
	portal = b.cstring("portal name")
	// A negative number of rows means all, as in PostgreSQL.
	maxRows = max(int(int32(b.uint32("number of rows"))), 0)
	return portal, maxRows, b.err()
}

func decodeQuery(data []byte) (string, error) {
	b := body{name: "Query", rest: data}
	sql := b.cstring("query string")
	return sql, b.err()
}

func decodeEmpty(message string, data []byte) error {
	b := body{name: message, rest: data}
	return b.err()
}
