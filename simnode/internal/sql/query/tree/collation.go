package tree

import (
	"cmp"

	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// CollationOf returns the collation in which a text is compared. For a call it is that of the
// arguments, whatever the type of the result.
func CollationOf(e Expr) collation.Collation {
	switch e := e.(type) {
	case *Collate:
		return collation.FromStored(e.Collation)
	case *Column:
		return e.Collation
	case *Cast:
		return CollationOf(e.Arg)
	case *Field:
		return e.Collation
	case *Held:
		return e.Collation
	case *GroupRef:
		return e.Collation
	case *AggRef:
		return e.Collation
	case *WindowRef:
		return e.Collation
	case *SetRef:
		return e.Collation
	case *Array:
		return CommonCollation(e.Items...)
	case *Subscript:
		return CollationOf(e.Arg)
	case *NullIf:
		return CollationOf(e.Arg)
	case *Call:
		return cmp.Or(CommonCollation(e.Args...), collation.Collation{Bytes: e.ByteOrder})
	case *Coalesce:
		return CommonCollation(e.Args...)
	case *Extreme:
		return CommonCollation(e.Args...)
	case *Case:
		c := CollationOf(e.Else)
		for _, w := range e.Whens {
			c = cmp.Or(c, CollationOf(w.Result))
		}
		return c
	case *Subquery:
		if Collatable(e.T) {
			return e.Query.collation(0)
		}
	}
	return collation.Collation{}
}

// ByBytes reports whether a text is compared by its bytes, as in the collation "C".
func ByBytes(e Expr) bool { return CollationOf(e).Bytes }

// CommonCollation is CollationOf for what is made of several values. An explicit COLLATE on one of
// them decides; otherwise the first collation other than the database's does.
func CommonCollation(all ...Expr) (common collation.Collation) {
	for _, e := range all {
		if c, ok := e.(*Collate); ok && !c.Implicit {
			return CollationOf(c)
		}
		if Collatable(e.Type()) {
			common = cmp.Or(common, CollationOf(e))
		}
	}
	return common
}

// Collation returns the collation of a column of the relation.
func (r *Rel) Collation(column int) collation.Collation {
	switch {
	case r.Table != nil:
		return r.Table.Collation(column)
	case !Collatable(r.Columns[column].Type):
		return collation.Collation{}
	case r.Calls != nil:
		declared := r.Columns[column].Collation
		for _, c := range r.Calls {
			if column -= c.Width; column >= 0 {
				continue
			}
			if c.Spread {
				return declared
			}
			return cmp.Or(declared, CollationOf(c.Call))
		}
		return collation.Collation{}
	case r.CTE != nil:
		return r.CTE.Query.collation(column)
	case r.Set != nil:
		return cmp.Or(r.Set.Left.collation(column), r.Set.Right.collation(column))
	}
	c := r.Query.collation(column)
	for _, row := range r.Values {
		c = cmp.Or(c, CollationOf(row[column]))
	}
	return c
}

func (q *Query) collation(column int) collation.Collation {
	if q == nil || column >= len(q.Targets) {
		return collation.Collation{}
	}
	return CollationOf(q.Targets[column])
}

// IsText reports whether values of a type have a collation.
func IsText(t types.OID) bool { return t == types.Text || t == types.Varchar || t == types.Bpchar }

// Collatable reports whether a type passes a collation on: a text or an array of texts.
func Collatable(t types.OID) bool {
	return IsText(t) || t == types.TextArray || t == types.BpcharArray || t == types.VarcharArray
}

// OrderType is the type by which the values of an expression are put in order: name stands
// for texts that are compared by their bytes, and types.Collated for those in an ICU collation.
func OrderType(e Expr) types.OID {
	t := e.Type()
	if !Collatable(t) && t != types.Name {
		return t
	}
	switch c := CollationOf(e); {
	case c.IsICU():
		return types.Collated(t, c.ICU)
	case c.Bytes && IsText(t):
		return types.Name
	case c.Bytes && t != types.Name:
		return types.ByteOrdered(t)
	}
	return t
}

// EqualityType is the type by which values in a collation are told apart, as for GROUP BY.
func EqualityType(t types.OID, c collation.Collation) types.OID {
	if c.Nondeterministic() && Collatable(t) {
		return types.Collated(t, c.ICU)
	}
	return t
}
