package eval

import (
	"iter"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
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
					err = core.CheckRow(f.Values, r, fields)
				}
				if !yield(d, err) {
					return
				}
			}
		}
	}
}
