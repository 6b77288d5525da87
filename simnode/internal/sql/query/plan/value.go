package plan

import (
	"cmp"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// changes reports whether an expression may have another value each time.
func changes(e tree.Expr) bool {
	switch e := e.(type) {
	case *tree.AggRef, *tree.Held, *tree.Nextval, *tree.SetRef, *tree.WindowRef, *tree.GroupRef, *tree.GroupingRef:
		return true
	case *tree.Call:
		return e.Fn.Volatility == core.Volatile
	default:
		return false
	}
}

// sameOrder reports whether values of the two types compare as if they were of
// one type: the integers among themselves, and the strings.
func sameOrder(a, b types.OID) bool {
	return a == b || types.IsInteger(a) && types.IsInteger(b) || types.IsString(a) && types.IsString(b)
}

// SameKey reports whether equal values of two types have equal keys in a hash table.
func SameKey(a, b types.OID) bool { return sameOrder(a, b) }

func isTime(t types.OID) bool {
	return t == types.DateOID || t == types.TimestampOID || t == types.Timestamptz
}

// widens reports whether a cast keeps every value and the order.
func widens(from, to types.OID) bool {
	return from == to || sameOrder(from, to) && from != types.Int8 && to != types.Int2
}

// bare gives e without the casts that change no value, and without COLLATE.
func bare(e tree.Expr) tree.Expr {
	switch c := e.(type) {
	case *tree.Cast:
		if c.TypMod < 0 && widens(c.Arg.Type(), c.To) {
			return bare(c.Arg)
		}
	case *tree.Collate:
		return bare(c.Arg)
	}
	return e
}

// constant gives the value of a literal; an integer may be of any width.
func constant(e tree.Expr) (d types.Datum, ok bool) {
	if c, ok := bare(e).(*tree.Const); ok {
		return c.Value, true
	}
	return nil, false
}

// equality gives e if it is a comparison by = whose sides can be hashed.
func equality(e tree.Expr) (*tree.Call, bool) {
	c, ok := e.(*tree.Call)
	return c, ok && c.Op == "=" && len(c.Args) == 2 && sameOrder(c.Args[0].Type(), c.Args[1].Type())
}

// Integer gives the value of an integer of any width.
func Integer(d types.Datum) (n int64, ok bool) {
	switch v := d.(type) {
	case int16:
		return int64(v), true
	case int32:
		return int64(v), true
	case int64:
		return v, true
	}
	return 0, false
}

// Compare is types.Compare for values whose types have the SameKey.
func Compare(a, b types.Datum, t types.OID) int {
	if x, ok := Integer(a); ok {
		y, _ := Integer(b)
		return cmp.Compare(x, y)
	}
	return types.Compare(a, b, t)
}

// Literal gives the value of an integer literal.
func Literal(e tree.Expr) (n int64, ok bool) {
	d, _ := constant(e)
	return Integer(d)
}
