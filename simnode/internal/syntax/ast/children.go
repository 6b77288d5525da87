package ast

// Children gives the direct subexpressions of e, without those of its queries. Some may
// be nil.
func Children(e Expr) []Expr {
	switch e := e.(type) {
	case *Op:
		return []Expr{e.Left, e.Right}
	case *Logic:
		return e.Args
	case *Not:
		return []Expr{e.Arg}
	case *IsNull:
		return []Expr{e.Arg}
	case *IsBool:
		return []Expr{e.Arg}
	case *In:
		return append([]Expr{e.Arg}, e.List...)
	case *Between:
		return []Expr{e.Arg, e.Low, e.High}
	case *Distinct:
		return []Expr{e.Left, e.Right}
	case *NullIf:
		return []Expr{e.Left, e.Right}
	case *Coalesce:
		return e.Args
	case *Extreme:
		return e.Args
	case *Case:
		out := []Expr{e.Arg, e.Else}
		for _, w := range e.Whens {
			out = append(out, w.Cond, w.Result)
		}
		return out
	case *Cast:
		return []Expr{e.Arg}
	case *Func:
		out := append([]Expr{e.Filter}, e.Args...)
		for _, o := range e.OrderBy {
			out = append(out, o.Expr)
		}
		return out
	}
	return compoundChildren(e)
}

func compoundChildren(e Expr) []Expr {
	switch e := e.(type) {
	case *NamedArg:
		return []Expr{e.Arg}
	case *AnyAll:
		return []Expr{e.Left, e.Array}
	case *Subquery:
		return []Expr{e.Left}
	case *Array:
		return e.Items
	case *Row:
		return e.Fields
	case *Collate:
		return []Expr{e.Arg}
	case *GroupingSet:
		return e.Items
	case *Grouping:
		return e.Args
	case *Pick:
		out := []Expr{e.Arg}
		for _, s := range e.Steps {
			out = append(out, s.Low, s.High)
		}
		return out
	default:
		return nil
	}
}
