package deparse

import (
	"bytes"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Namer names types and functions as SQL finds them. catalog.Classes is one.
type Namer interface {
	// TableName names a relation.
	TableName(oid uint32) string
	TypeName(oid types.OID, typmod int32) string
	FunctionName(oid uint32) string
	OperatorName(name string, function uint32) string
	UserOperatorName(name string, operator uint32) string
	CollationName(stored string) string
	// Quote writes any other name.
	Quote(name string) string
}

// Options say how to write.
type Options struct {
	// Using keeps USING in joins. Without it they have ON, which outlasts a new column of the same name.
	Using bool
	Namer Namer
	// Pretty leaves out the parentheses that SQL doesn't need.
	Pretty bool
	// Version is that of the PostgreSQL whose wording is wanted. 0 means 15.
	Version pgdata.Version
	// Columns are the columns of the only relation, as SQL writes them. Nil: those of
	// queries are found by their relations.
	Columns []string
	// Function is the one whose body is written, and Params are the names of its arguments.
	Function string
	Params   []string
	// Query has the relations that an expression reads. It may be nil if Columns is set.
	Query *tree.Query
	// Reshape is a change that the SQL is written for. It may be nil.
	Reshape *Reshape
}

// Expr writes an expression. Implicit casts around all of it are left out. 0A000 names what
// can't be written.
func Expr(e tree.Expr, o Options) (string, error) {
	w := &writer{Options: o}
	if o.Query != nil {
		w.enter(o.Query)
	}
	w.expr(e, false)
	return w.String(), w.err
}

// writer puts the text together.
type writer struct {
	Options
	bytes.Buffer
	err    error
	held   map[int]tree.Expr // what is written for held values
	indent int
	// nameless says that nothing reads the names of the columns of the query under way.
	nameless bool
	// unqualified says that columns are written without their relation, as in the keys of ON CONFLICT.
	unqualified bool
	levels      []*level // of queries, the inner ones last
	// leftLevels counts the inner queries that inOuterQuery has taken off levels. The text is still in them.
	leftLevels int
}

func (w *writer) put(parts ...string) {
	for _, p := range parts {
		w.WriteString(p)
	}
}

func (w *writer) endsWith(text string) bool { return bytes.HasSuffix(w.Bytes(), []byte(text)) }

func (w *writer) fail(what string) {
	if w.err == nil {
		w.err = sqlerr.Unsupported("writing " + what + " as SQL")
	}
}

func (w *writer) name(s string) { w.put(w.Namer.Quote(s)) }

// typeName names a type. Plain character would mean character(1).
func (w *writer) typeName(oid types.OID, typmod int32) string {
	if oid == types.Bpchar && typmod < 0 {
		return "bpchar"
	}
	name := w.Namer.TypeName(oid, typmod)
	if name == "bit" || name == "bit[]" { // without quotes it would mean bit(1)
		return `"bit"` + name[len("bit"):]
	}
	return name
}

// parens writes in parentheses if the long form is wanted.
func (w *writer) parens(inside func()) {
	if !w.Pretty {
		w.put("(")
	}
	inside()
	if !w.Pretty {
		w.put(")")
	}
}

// list writes expressions with commas between.
func (w *writer) list(es []tree.Expr) {
	for i, e := range es {
		if i > 0 {
			w.put(", ")
		}
		w.expr(e, true)
	}
}

// newline begins a line for a keyword, and moves what follows to the right.
func (w *writer) newline(keyword string, before, after int) {
	w.indent += before
	w.line(max(w.indent, 0), keyword)
	w.indent += after
}

// line begins a line, without spaces at the end of the one before. One that is empty
// still is taken.
func (w *writer) line(indent int, text string) {
	w.Truncate(len(bytes.TrimRight(w.Bytes(), " ")))
	if !w.endsWith("\n") {
		w.put("\n")
	}
	w.put(strings.Repeat(" ", indent), text)
}

// param writes an argument of a function, with the function's name where a column could be meant.
func (w *writer) param(e *tree.Param) {
	if e.N > len(w.Params) || w.Params[e.N-1] == "" {
		w.put("$", strconv.Itoa(e.N))
		return
	}
	if slices.ContainsFunc(w.levels, func(l *level) bool { return l.names != nil }) {
		w.name(w.Function)
		w.put(".")
	}
	w.name(w.Params[e.N-1])
}
