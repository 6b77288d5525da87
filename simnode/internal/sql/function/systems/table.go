package systems

import (
	"maps"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Table gives the functions and aggregates.
func Table() core.Table {
	out := core.Table{Code: map[string]core.Code{}, Aggregates: map[string]core.Aggregate{}}
	for _, part := range []map[string]core.Code{
		definitions(), functionTexts(), names(), visibilities(), privileges(), sizes(), standard(), servers(), locks(), partitions(), notices(),
		lists(), monitoring(), events(), aurora(), inputChecks(),
	} {
		maps.Copy(out.Code, part)
	}
	return out
}

// function computes a value from the catalogs. Strict functions never see a NULL.
type function func(s *pgcatalog.Source, args []types.Datum) (types.Datum, error)

// over makes code of a function that reads the catalogs.
func over(f function) core.Code {
	return core.Code{Fn: func(c *core.Context, args []types.Datum) (types.Datum, error) {
		s, err := sourceOf(c)
		if err != nil {
			return nil, err
		}
		return f(s, args)
	}}
}

func sourceOf(c *core.Context) (*pgcatalog.Source, error) {
	if c == nil || c.Catalog == nil {
		return nil, sqlerr.Unsupported("a function that reads the catalogs here")
	}
	return &pgcatalog.Source{Classes: c.Classes(c.Catalog), Session: c}, nil
}

// always is code that gives the same for all arguments.
func always(d types.Datum) core.Code {
	return core.Code{Fn: func(*core.Context, []types.Datum) (types.Datum, error) { return d, nil }}
}

// textOr gives NULL for an empty text.
func textOr(s string) types.Datum {
	if s == "" {
		return nil
	}
	return s
}
