package jsonpath

import (
	"fmt"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
)

// OID is the type's.
const OID = 4072

// binaryVersion begins the binary form.
const binaryVersion = 1

// Path is a value of type jsonpath. It is never changed once made.
type Path struct {
	Strict bool
	Root   *Node
	text   string
}

// ParseBinary reads the binary form.
func ParseBinary(b []byte) (*Path, error) {
	if len(b) == 0 {
		return nil, sqlerr.New("08P01", "no data left in message")
	}
	if b[0] != binaryVersion {
		return nil, sqlerr.New("XX000", "unsupported jsonpath version number: %d", b[0])
	}
	return Parse(string(b[1:]))
}

// Type implements types.Value.
func (p *Path) Type() uint32 { return OID }

// String is the text that jsonpath_out writes.
func (p *Path) String() string { return p.text }

// AppendText implements types.Value.
func (p *Path) AppendText(buf []byte, _ *time.Location) []byte { return append(buf, p.text...) }

// AppendBinary implements types.Value.
func (p *Path) AppendBinary(buf []byte) []byte { return append(append(buf, binaryVersion), p.text...) }

// Compare implements types.Value. The type has no order; this one is by the text.
func (p *Path) Compare(other any) int { return strings.Compare(p.text, other.(*Path).text) }

// AppendKey implements types.Value.
func (p *Path) AppendKey(buf []byte) []byte { return append(append(buf, p.text...), 0) }

// printer writes a path.
type printer struct{ buf []byte }

func format(p *Path) string {
	var w printer
	if p.Strict {
		w.add("strict ")
	}
	w.node(p.Root, false, true)
	return string(w.buf)
}

func (w *printer) add(s string) { w.buf = append(w.buf, s...) }

func (w *printer) quoted(s string) { w.buf = jsonb.AppendQuoted(w.buf, s) }

// around writes something in parentheses if they are needed.
func (w *printer) around(brackets bool, write func()) {
	if brackets {
		w.add("(")
	}
	write()
	if brackets {
		w.add(")")
	}
}

func (w *printer) operand(n, of *Node) { w.node(n, false, n.priority() <= of.priority()) }

// node writes a node and what follows it. inner says that it follows another one.
func (w *printer) node(n *Node, inner, brackets bool) {
	if inner && (n.Op == Key || n.Op == AnyKey || n.Op == Any) {
		w.add(".")
	}
	switch {
	case n.Op >= Add && n.Op <= And || n.Op >= Equal && n.Op <= StartsWith:
		w.around(brackets, func() {
			w.operand(n.Left, n)
			w.add(" " + n.Op.String() + " ")
			w.operand(n.Right, n)
		})
	case n.Op == Plus || n.Op == Minus:
		w.around(brackets, func() {
			w.add(n.Op.String())
			w.operand(n.Left, n)
		})
	case n.Op == LikeRegex:
		w.around(brackets, func() {
			w.operand(n.Left, n)
			w.add(" like_regex ")
			w.quoted(n.Str)
			if n.Flags != "" {
				w.add(` flag "` + n.Flags + `"`)
			}
		})
	default:
		w.primary(n)
	}
	if n.Next != nil {
		w.node(n.Next, true, true)
	}
}

var words = map[Op]string{
	Null: "null", True: "true", False: "false", Root: "$", Current: "@", Last: "last", AnyKey: "*", AnyArray: "[*]",
}

func (w *printer) primary(n *Node) {
	switch n.Op {
	case Number:
		w.around(n.Next != nil, func() { w.buf = decimal.AppendText(w.buf, n.Num) })
	case String, Key:
		w.quoted(n.Str)
	case Variable:
		w.add("$")
		w.quoted(n.Str)
	case Index:
		w.subscripts(n)
	case Any:
		w.levels(n)
	case Filter, Not, Exists, IsUnknown:
		w.add(map[Op]string{Filter: "?", Not: "!", Exists: "exists "}[n.Op] + "(")
		w.node(n.Left, false, false)
		w.add(")")
		if n.Op == IsUnknown {
			w.add(" is unknown")
		}
	case Method, Datetime, Conversion:
		w.add("." + n.Str + "(")
		if n.Left != nil {
			w.node(n.Left, false, false)
		}
		if n.Right != nil {
			w.add(",")
			w.node(n.Right, false, false)
		}
		w.add(")")
	default:
		w.add(words[n.Op])
	}
}

func (w *printer) subscripts(n *Node) {
	w.add("[")
	for i, s := range n.Subscripts {
		if i > 0 {
			w.add(",")
		}
		w.node(s.From, false, false)
		if s.To != nil {
			w.add(" to ")
			w.node(s.To, false, false)
		}
	}
	w.add("]")
}

func (w *printer) levels(n *Node) {
	name := func(level uint32) string {
		if level == AnyLevel {
			return "last"
		}
		return fmt.Sprint(level)
	}
	w.add("**")
	switch {
	case n.First == 0 && n.Last == AnyLevel:
	case n.First == n.Last:
		w.add("{" + name(n.First) + "}")
	default:
		w.add("{" + name(n.First) + " to " + name(n.Last) + "}")
	}
}
