package texts

import (
	"maps"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
)

// Table gives the functions and aggregates.
func Table() core.Table {
	code := regexps()
	maps.Copy(code, misc())
	maps.Copy(code, searches())
	return core.Table{Code: code, Aggregates: map[string]core.Aggregate{}}
}
