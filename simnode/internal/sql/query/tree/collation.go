package tree

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// ByBytes reports whether a text is compared by its bytes, as in the collation "C", and
// not in the order of the database.
func ByBytes(e Expr) bool {
	switch e := e.(type) {
	case *Collate:
		return e.Collation != "default" && !strings.HasPrefix(e.Collation, "en_US")
	case *Column:
		return e.Bytes
	case *Cast:
		return ByBytes(e.Arg)
	case *GroupRef:
		return e.Bytes
	case *AggRef:
		return e.Bytes
	case *WindowRef:
		return e.Bytes
	case *SetRef:
		return e.Bytes
	case *Array:
		return AnyByBytes(e.Items)
	case *Subscript:
		return ByBytes(e.Arg)
	case *NullIf:
		return ByBytes(e.Arg)
	case *Call:
		return AnyByBytes(e.Args)
	case *Coalesce:
		return AnyByBytes(e.Args)
	case *Extreme:
		return AnyByBytes(e.Args)
	case *Case:
		return ByBytes(e.Else) || slices.ContainsFunc(e.Whens, func(w When) bool { return ByBytes(w.Result) })
	case *Subquery:
		return collatable(e.T) && e.Query.byBytes(0)
	}
	return false
}

// AnyByBytes is ByBytes for what is made of several values. A COLLATE on one of them decides.
func AnyByBytes(all []Expr) (bytes bool) {
	for _, e := range all {
		if c, ok := e.(*Collate); ok && !c.Implicit {
			return ByBytes(c)
		}
		bytes = bytes || collatable(e.Type()) && ByBytes(e)
	}
	return bytes
}

// ByBytes reports whether the texts in a column of the relation are compared by their bytes.
func (r *Rel) ByBytes(column int) bool {
	switch {
	case r.Table != nil:
		c := &r.Table.Columns[column]
		if r.Table.System() {
			t := pgdata.TypeByOID(c.Type)
			return t != nil && t.Collation != 0
		}
		return c.Collation != "" && c.Collation != "default"
	case !collatable(r.Columns[column].Type):
		return false
	case r.Calls != nil:
		declared := r.Columns[column].Bytes
		for _, c := range r.Calls {
			if column -= c.Width; column < 0 {
				return declared || !c.Spread && ByBytes(c.Call)
			}
		}
		return false
	case r.CTE != nil:
		return r.CTE.Query.byBytes(column)
	case r.Set != nil:
		return r.Set.Left.byBytes(column) || r.Set.Right.byBytes(column)
	}
	return r.Query.byBytes(column) || slices.ContainsFunc(r.Values, func(row []Expr) bool { return ByBytes(row[column]) })
}

func (q *Query) byBytes(column int) bool {
	return q != nil && column < len(q.Targets) && ByBytes(q.Targets[column])
}

// IsText reports whether values of a type have a collation.
func IsText(t types.OID) bool { return t == types.Text || t == types.Varchar || t == types.Bpchar }

// collatable reports whether a type passes a collation on: a text or an array of texts.
func collatable(t types.OID) bool {
	const bpcharArray, varcharArray = 1014, 1015
	return IsText(t) || t == types.TextArray || t == bpcharArray || t == varcharArray
}

// OrderType is the type by which the values of an expression are put in order: name stands
// for texts that are compared by their bytes.
func OrderType(e Expr) types.OID {
	if t := e.Type(); !IsText(t) || !ByBytes(e) {
		return t
	}
	return types.Name
}
