package systems

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/builtin"
	"github.com/anywriter/anywriter/simnode/internal/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/span"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// lists are the functions that list what a server knows.
func lists() map[string]builtin.Code {
	return map[string]builtin.Code{
		"pg_get_keywords": builtin.Records(func(*builtin.Context, []types.Datum) (rows [][]types.Datum) {
			for _, k := range pgdata.Keywords() {
				rows = append(rows, []types.Datum{k[0], k[1], k[2] == "t", k[3], k[4]})
			}
			return rows
		}),
		"pg_timezone_names": builtin.Records(func(c *builtin.Context, _ []types.Datum) (rows [][]types.Datum) {
			for _, name := range pgdata.Zones() {
				if loc, err := time.LoadLocation(name); err == nil {
					now := c.TxTime.In(loc)
					abbrev, east := now.Zone()
					rows = append(rows, []types.Datum{name, abbrev, span.Interval{Micros: int64(east) * span.Second}, now.IsDST()})
				}
			}
			return rows
		}),
	}
}

// tokenTypes lists those of the only text search parser.
