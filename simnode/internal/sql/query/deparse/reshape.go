package deparse

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Reshape is a change to the fields of a composite type. A tree that was analysed before the change
// is written as SQL that means the same after it.
type Reshape struct {
	Type   types.OID
	Fields []types.Field // after the change
	From   []int         // the former position of each field, -1 for a new one
	// Value returns a constant as it is after the change, and whether its type holds Type.
	Value func(of types.OID, d types.Datum) (types.Datum, bool)
	Base  func(types.OID) types.OID // sees through domains
	// Met is set by the writer if the SQL depends on the fields, and Lost if it reads a dropped one.
	Met, Lost bool
}

// meets reports whether t is the type that changes, and notes that. r may be nil.
func (r *Reshape) meets(t types.OID) bool {
	if r == nil || r.Base(t) != r.Type {
		return false
	}
	r.Met = true
	return true
}

func (r *Reshape) fieldName(e *tree.Field) string {
	if r.meets(e.Arg.Type()) {
		if i := slices.Index(r.From, e.Index); i >= 0 {
			return r.Fields[i].Name
		}
		r.Lost = true
	}
	return e.Name
}

func (r *Reshape) items(e *tree.Row) []tree.Expr {
	if !r.meets(e.T) {
		return e.Items
	}
	out := make([]tree.Expr, len(r.From))
	for i, was := range r.From {
		if out[i] = (&tree.Const{T: r.Fields[i].Type}); was >= 0 {
			out[i] = e.Items[was]
		}
	}
	return out
}

func (r *Reshape) value(e *tree.Const) types.Datum {
	if r == nil || e.Value == nil {
		return e.Value
	}
	d, holds := r.Value(e.T, e.Value)
	r.Met = r.Met || holds
	return d
}

// relColumn is a column of a relation as it is written.
type relColumn struct {
	name string
	attr int // in the tree; -1 for a field that Reshape adds
}

// columns gives those of a relation their present names, or those after the change.
func (r *Reshape) columns(rel *tree.Rel) []relColumn {
	out, t := make([]relColumn, len(rel.Columns)), cmp.Or(rel.Table, rel.View)
	for attr, c := range rel.Columns {
		out[attr] = relColumn{c.Name, attr}
		for i := 0; t != nil && i < len(t.Columns); i++ { // a column may have been renamed since a view was made
			if t.Number(i) == c.Attr {
				out[attr].name = t.Columns[i].Name
			}
		}
	}
	first := 0
	for _, call := range rel.Calls {
		if call.Spread && r.meets(call.Call.Type()) {
			fields := make([]relColumn, len(r.From))
			for i, was := range r.From {
				if fields[i] = (relColumn{r.Fields[i].Name, -1}); was >= 0 {
					fields[i].attr = first + was
				}
			}
			at := first + len(out) - len(rel.Columns)
			out = slices.Replace(out, at, at+call.Width, fields...)
		}
		first += call.Width
	}
	return out
}

// relColumns names the columns of a relation. numbered says that a name occurred twice and has got
// a number, so that the relation needs a list of aliases.
func (w *writer) relColumns(r *tree.Rel) (out []relColumn, numbered bool) {
	out = w.Reshape.columns(r)
	taken := map[string]bool{}
	for i, c := range out {
		if c.attr >= 0 && c.attr < len(r.Aliases) {
			c.name = r.Aliases[c.attr]
		}
		out[i] = c
		for n := 1; taken[out[i].name]; n++ {
			out[i].name, numbered = c.name+"_"+strconv.Itoa(n), true
		}
		taken[out[i].name] = true
	}
	return out, numbered
}
