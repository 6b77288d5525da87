package systems

import (
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// lists are the functions that list what a server knows.
func lists() map[string]core.Code {
	return map[string]core.Code{
		"pg_get_keywords": core.Records(func(*core.Context, []types.Datum) (rows [][]types.Datum) {
			for _, k := range pgdata.Keywords() {
				rows = append(rows, []types.Datum{k[0], k[1], k[2] == "t", k[3], k[4]})
			}
			return rows
		}),
		"pg_timezone_names": core.Records(func(c *core.Context, _ []types.Datum) (rows [][]types.Datum) {
			for _, name := range pgdata.Zones() {
				if loc := datetime.FindZone(name); loc != nil {
					now := c.TransactionTime().In(loc)
					abbrev, east := now.Zone()
					rows = append(rows, []types.Datum{name, abbrev, interval.Interval{Micros: int64(east) * interval.Second}, now.IsDST()})
				}
			}
			return rows
		}),
	}
}

// tokenTypes lists those of the only text search parser.
