package inverted

import (
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// arrays is the form of arrays of built-in types. NULLs match nothing and are left out. An empty
// array has a term of its own.
type arrays struct{}

func (arrays) terms(k key, to []string, d types.Datum) []string {
	if a := d.(*types.Array); len(a.Items) > 0 {
		return k.elements(to, a)
	}
	return append(to, k.empty())
}

func (k key) elements(to []string, a *types.Array) []string {
	var buf []byte
	for _, item := range a.Items {
		if item != nil {
			buf = index.AppendDatum(buf[:0], a.Elem, item)
			to = append(to, k.hashed(buf))
		}
	}
	return to
}

func (arrays) serves(op string, key, value types.OID) bool {
	return value == key && (op == "@>" || op == "<@" || op == "&&" || op == "=")
}

func (f arrays) search(k key, op string, value types.Datum, _ Settings) Search {
	elements := each(k.elements(nil, value.(*types.Array)))
	switch op {
	case "&&":
		return anyOf(elements...)
	case "<@":
		return anyOf(append(elements, exactly(k.empty()))...)
	case "=":
		return allOf(each(f.terms(k, nil, value))...)
	}
	return allOf(elements...)
}

// scalars is the form of the plain keys that btree_gin and btree_gist put beside others. It serves
// equality.
type scalars struct{}

func isScalar(t types.OID) bool {
	switch t {
	case types.Bool, types.UUID, types.Numeric, types.DateOID, types.TimestampOID, types.Timestamptz:
		return true
	}
	return types.IsString(t) || types.IsInteger(t)
}

func (scalars) terms(k key, to []string, d types.Datum) []string {
	switch n := d.(type) { // integers of any width can be equal
	case int16:
		d = int64(n)
	case int32:
		d = int64(n)
	}
	return append(to, k.hashed(index.AppendDatum(nil, types.Unknown, d)))
}

func (scalars) serves(op string, key, value types.OID) bool {
	return op == "=" && (key == value || types.IsString(key) && types.IsString(value) || types.IsInteger(key) && types.IsInteger(value))
}

func (f scalars) search(k key, _ string, value types.Datum, _ Settings) Search {
	return exactly(f.terms(k, nil, value)[0])
}
