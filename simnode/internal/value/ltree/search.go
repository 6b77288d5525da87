package ltree

import (
	"slices"
	"unicode"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// term is a part of an ltxtquery: a word if op is empty, else !, & or | with its operands.
type term struct {
	op          string
	word        word
	left, right *term
}

// maxSearchBytes bounds the depth of a search. PostgreSQL takes about as many bytes of labels.
const maxSearchBytes = 1 << 17

// ParseSearch reads an ltxtquery.
func ParseSearch(s string) (*Query, error) {
	if len(s) > maxSearchBytes {
		return nil, sqlerr.New("22023", "value is too big")
	}
	r := &reader{kind: "ltxtquery", text: s, rest: s}
	t := r.chain("|")
	if r.end() != nil {
		return nil, sqlerr.New("42601", "syntax error")
	}
	return &Query{oid: SearchOID, text: string(t.appendText(nil, false)), search: t}, nil
}

func (r *reader) sign(s string) bool {
	r.run(unicode.IsSpace)
	return r.take(s)
}

// chain reads operands with op between them; & binds closer than |.
func (r *reader) chain(op string) *term {
	next := r.operand
	if op == "|" {
		next = func() *term { return r.chain("&") }
	}
	t := next()
	for r.sign(op) {
		t = &term{op: op, left: t, right: next()}
	}
	return t
}

func (r *reader) operand() *term {
	if r.sign("!") {
		return &term{op: "!", right: r.operand()}
	}
	if !r.sign("(") {
		return &term{word: r.word()}
	}
	t := r.chain("|")
	if !r.sign(")") {
		r.wrong()
	}
	return t
}

func (t *term) appendText(buf []byte, enclosed bool) []byte {
	switch {
	case enclosed:
		return append(t.appendText(append(buf, "( "...), false), " )"...)
	case t.op == "":
		return append(buf, t.word.label+t.word.marks...)
	case t.op == "!":
		return t.right.appendText(append(buf, '!'), t.right.op != "")
	}
	buf = append(t.left.appendText(buf, t.left.op == "|"), " "+t.op+" "...)
	return t.right.appendText(buf, t.right.op == "|")
}

func (t *term) holds(labels []string) bool {
	switch t.op {
	case "!":
		return !t.right.holds(labels)
	case "&":
		return t.left.holds(labels) && t.right.holds(labels)
	case "|":
		return t.left.holds(labels) || t.right.holds(labels)
	}
	return slices.ContainsFunc(labels, t.word.matches)
}
