package eval

import (
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// keyPairs compiles both sides of equalities that are plan.Hashable. Equal values of a pair come out
// with equal keys of the type in of.
func (c *Compiler) keyPairs(left, right []tree.Expr) (leftKeys, rightKeys []Eval, of []types.OID) {
	for i, l := range left {
		r := right[i]
		leftKeys = append(leftKeys, c.keyFor(l, r.Type()))
		rightKeys = append(rightKeys, c.keyFor(r, l.Type()))
		keyType := r.Type()
		if l.Type() == types.Name {
			keyType = types.Name // a name is compared with a text by its bytes
		}
		of = append(of, keyType)
	}
	return leftKeys, rightKeys, of
}

// keyFor compiles one side of an equality whose other side has the type other.
func (c *Compiler) keyFor(e tree.Expr, other types.OID) Eval {
	value := c.Expr(e)
	if !plan.MixesTimes(e.Type(), other) {
		return value
	}
	instant := core.InstantBetween(e.Type(), other)
	return func(f *Frame) (types.Datum, error) {
		d, err := value(f)
		if err != nil || d == nil {
			return nil, err
		}
		return instant(f.Session, d), nil
	}
}

// keyBuffer is the memory in which one step of a run builds its keys, one after the other.
type keyBuffer []byte

// hash encodes values so that equal ones have equal keys. ok is false if one is NULL. The key is
// valid until the next call.
func (b *keyBuffer) hash(f *Frame, es []Eval, of []types.OID) (key []byte, ok bool, err error) {
	key = (*b)[:0]
	for i, e := range es {
		d, err := e(f)
		if err != nil || d == nil {
			return nil, false, err
		}
		key = appendKey(key, of[i], d)
	}
	*b = key
	return key, true, nil
}

// appendRowKey appends the keys of a row's values, NULLs among them.
func appendRowKey(key []byte, of []types.OID, row types.Row) []byte {
	for i, d := range row {
		key = appendKey(key, of[i], d)
	}
	return key
}

// appendKey is index.AppendDatum with one form for integers of all widths, and one for floats.
func appendKey(buf []byte, t types.OID, d types.Datum) []byte {
	switch v := d.(type) {
	case int16:
		return index.AppendInt64(buf, int64(v))
	case int32:
		return index.AppendInt64(buf, int64(v))
	case float32:
		return index.AppendDatum(buf, types.Float8, float64(v))
	}
	return index.AppendDatum(buf, t, d)
}
