package eval

import (
	"iter"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// defined checks each record of a function in FROM against its column definition list.
func defined(set setEval, columns []tree.OutputColumn) setEval {
	var fields []types.Field
	for _, c := range columns {
		fields = append(fields, c.Field())
	}
	return func(f *Frame) iter.Seq2[types.Datum, error] {
		return func(yield func(types.Datum, error) bool) {
			for d, err := range set(f) {
				if r, ok := d.(*types.Record); ok && err == nil {
					err = checkRow(f.Values, r, fields)
				}
				if !yield(d, err) {
					return
				}
			}
		}
	}
}

// checkRow returns 42804 unless a record has the fields that a column definition list promises.
func checkRow(env types.Env, r *types.Record, want []types.Field) error {
	mismatch := func(format string, args ...any) error {
		return sqlerr.New("42804", "function return row and query-specified return row do not match").WithDetail(format, args...)
	}
	if len(r.Values) != len(want) {
		return mismatch("Returned row contains %d attributes, but query expects %d.", len(r.Values), len(want))
	}
	isText := func(t types.OID) bool { return t == types.Text || t == types.Varchar }
	for i, f := range r.Fields {
		if have := env.BaseType(f.Type); f.Type != want[i].Type && have != want[i].Type && !(isText(have) && isText(want[i].Type)) {
			return mismatch("Returned type %s at ordinal position %d, but query expects %s.",
				env.Format(f.Type, types.NoTypmod), i+1, env.Format(want[i].Type, types.NoTypmod))
		}
	}
	return nil
}
