package texts

import (
	"maps"

	"github.com/anywriter/anywriter/simnode/internal/builtin"
)

// Table gives the functions and aggregates.
func Table() builtin.Table {
	code := regexps()
	maps.Copy(code, misc())
	maps.Copy(code, searches())
	return builtin.Table{Code: code, Aggregates: map[string]builtin.Aggregate{}}
}
