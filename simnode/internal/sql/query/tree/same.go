package tree

import (
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Same reports whether two expressions of one query resolve alike, so that they have the same value
// for a row. As in PostgreSQL, it doesn't matter how a cast is written, but an operator differs from its function.
func Same(a, b Expr) bool {
	if a == b {
		return true
	}
	if a == nil || b == nil || a.Type() != b.Type() {
		return false
	}
	x, y := printer{slots: map[int]int{}}, printer{slots: map[int]int{}}
	x.expr(a)
	y.expr(b)
	return x.String() == y.String()
}

// printer writes an expression so that alike ones give the same text.
type printer struct {
	strings.Builder
	slots map[int]int // held values, by the order in which they occur
}

func (p *printer) slot(n int) int {
	if _, ok := p.slots[n]; !ok {
		p.slots[n] = len(p.slots)
	}
	return p.slots[n]
}

func (p *printer) expr(e Expr) {
	switch e := e.(type) {
	case nil:
		p.WriteString("nil")
		return
	case *Const:
		fmt.Fprintf(p, "const:%d:%v:%[2]q", e.T, e.Value) // quotes tell {a,b} from {"a b"}
	case *Param:
		fmt.Fprintf(p, "$%d", e.N)
	case *Column:
		fmt.Fprintf(p, "col%d.%d.%d%s", e.Up, e.Rel, e.Attr, e.Version)
	case *WholeRow:
		fmt.Fprintf(p, "row%d.%d%s", e.Up, e.Rel, e.Version)
	case *Call:
		if cast := castOf(e); cast != nil {
			p.cast(cast)
			return
		}
		fmt.Fprintf(p, "call%d:%d:%t", e.Fn.OID, e.T, e.Operator() != "")
		if e.Fn.OID == 0 { // the analyzer's own functions have only names
			fmt.Fprintf(p, "%q", e.Fn.Name)
		}
		if e.JSON != nil {
			fmt.Fprint(p, *e.JSON)
		}
	case *Held:
		fmt.Fprintf(p, "held%d", p.slot(e.Slot))
	case *Cast:
		p.cast(e)
		return
	case *IsNull:
		fmt.Fprintf(p, "null%v", e.Not)
	case *IsBool:
		fmt.Fprintf(p, "is%v:%v", e.Want, e.Not)
	case *Logic:
		fmt.Fprintf(p, "logic%v", e.Or)
	case *In:
		fmt.Fprintf(p, "in%v:%d", e.Not, p.slot(e.Slot))
	case *AnyAll:
		fmt.Fprintf(p, "any%v:%d:%d", e.All, p.slot(e.Slot), p.slot(e.ItemSlot))
	case *Case:
		fmt.Fprintf(p, "case%v:%v:%d", e.Arg != nil, e.Else != nil, p.slot(e.Slot))
	case *NullIf:
		fmt.Fprintf(p, "nullif%d", p.slot(e.Slot))
	default:
		p.other(e)
	}
	p.WriteByte('(')
	for _, c := range Children(e) {
		p.expr(c)
		p.WriteByte(',')
	}
	p.WriteByte(')')
}

// cast writes a conversion and a type modifier as two steps. Only the modifier depends on whether the cast is
// explicit, which cuts a value that is too long.
func (p *printer) cast(e *Cast) {
	if e.TypMod >= 0 {
		fmt.Fprintf(p, "typmod%d:%t:", e.TypMod, e.Explicit)
	}
	if e.Arg.Type() != e.To {
		fmt.Fprintf(p, "cast%d:", e.To)
	}
	p.expr(e.Arg)
}

// castOf returns the cast that a call of a cast's function stands for, such as date(at). It returns nil for other calls.
func castOf(e *Call) *Cast {
	if len(e.Args) != 1 || e.Operator() != "" {
		return nil
	}
	if cast := pgdata.FindCast(e.Args[0].Type(), e.T); cast == nil || cast.Method != 'f' || cast.Proc != e.Fn.OID {
		return nil
	}
	return &Cast{To: e.T, TypMod: types.NoTypmod, Arg: e.Args[0]}
}

func (p *printer) other(e Expr) {
	switch e := e.(type) {
	case *Subquery:
		fmt.Fprintf(p, "query%p", e.Query)
	case *AggRef:
		fmt.Fprintf(p, "agg%d.%d", e.Up, e.Index)
	case *GroupRef:
		fmt.Fprintf(p, "group%d", e.Index)
	case *WindowRef:
		fmt.Fprintf(p, "window%d", e.Index)
	case *SetRef:
		fmt.Fprintf(p, "set%d", e.Index)
	case *Extreme:
		fmt.Fprintf(p, "extreme%v", e.Least)
	case *Distinct:
		fmt.Fprintf(p, "distinct%v", e.Not)
	case *Field:
		fmt.Fprintf(p, "field%d", e.Index)
	case *Collate:
		fmt.Fprintf(p, "collate%s", e.Collation)
	case *Subscript:
		fmt.Fprintf(p, "subscript%v%d", e.Slice, len(e.Steps))
	case *Store:
		fmt.Fprintf(p, "store%v%d.%d", e.Slice, len(e.Steps), e.Index)
	case *GroupingRef:
		fmt.Fprintf(p, "grouping%d.%v", e.Up, e.Groups)
		for _, arg := range e.Args {
			p.expr(arg)
		}
	case *RowCompare:
		fmt.Fprintf(p, "compare%s%d", e.Op, len(e.Equal))
	default:
		fmt.Fprintf(p, "%T", e)
	}
}
