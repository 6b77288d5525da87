package analyze

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// SetValues returns the values of SET as the texts that a setting takes. The caller owns the list.
func SetValues(set *ast.Set) ([]string, error) {
	if set.Interval == nil {
		return slices.Clone(set.Values), nil
	}
	typmod := types.NoTypmod
	if mods := set.Interval.Mods; mods != nil {
		var err error
		if typmod, err = types.IntervalTypmod(mods); err != nil {
			return nil, sqlerr.Placed(err, set.Interval.Position())
		}
	}
	offset, err := interval.ParseInterval(set.Values[0], typmod)
	if err != nil {
		return nil, err
	}
	return []string{"INTERVAL '" + string(offset.Fit(typmod).AppendText(nil, nil)) + "'"}, nil
}
