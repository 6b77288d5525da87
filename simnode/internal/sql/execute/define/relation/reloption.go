package relation

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// The owners of parameters, beside the methods of indexes.
const (
	Table = "table" // also a materialized view
	View  = "view"
)

// parameterValues are what a parameter can be: one of the words, a Boolean, or a number in a range.
type parameterValues struct {
	words    []string
	boolean  bool
	real     bool // the number need not be an integer
	min, max float64
}

var (
	boolean    = parameterValues{boolean: true}
	count      = parameterValues{max: math.MaxInt32}
	factor     = parameterValues{real: true, max: 100}
	fillfactor = parameterValues{min: 10, max: 100}
	age        = parameterValues{max: 2e9}
)

var knownParameters = map[string]map[string]parameterValues{
	Table: {
		"fillfactor": fillfactor, "toast_tuple_target": {min: 128, max: 8160}, "parallel_workers": {max: 1024},
		"autovacuum_enabled": boolean, "vacuum_truncate": boolean, "user_catalog_table": boolean,
		"vacuum_index_cleanup":        {words: []string{"auto"}, boolean: true},
		"autovacuum_vacuum_threshold": count, "autovacuum_analyze_threshold": count,
		"autovacuum_vacuum_insert_threshold": {min: -1, max: math.MaxInt32}, "log_autovacuum_min_duration": {min: -1, max: math.MaxInt32},
		"autovacuum_vacuum_scale_factor": factor, "autovacuum_vacuum_insert_scale_factor": factor, "autovacuum_analyze_scale_factor": factor,
		"autovacuum_vacuum_cost_delay": factor, "autovacuum_vacuum_cost_limit": {min: 1, max: 10000},
		"autovacuum_freeze_min_age": {max: 1e9}, "autovacuum_freeze_max_age": {min: 1e5, max: 2e9}, "autovacuum_freeze_table_age": age,
		"autovacuum_multixact_freeze_min_age": {max: 1e9}, "autovacuum_multixact_freeze_max_age": {min: 1e4, max: 2e9},
		"autovacuum_multixact_freeze_table_age": age,
	},
	View:      {"security_barrier": boolean, "security_invoker": boolean, "check_option": {words: []string{"local", "cascaded"}}},
	"btree":   {"fillfactor": fillfactor, "deduplicate_items": boolean, "vacuum_cleanup_index_scale_factor": {real: true, max: 1e10}},
	"hash":    {"fillfactor": fillfactor},
	"spgist":  {"fillfactor": fillfactor},
	"gist":    {"fillfactor": fillfactor, "buffering": {words: []string{"auto", "on", "off"}}},
	"gin":     {"fastupdate": boolean, "gin_pending_list_limit": {min: 64, max: math.MaxInt32}},
	"brin":    {"pages_per_range": {min: 1, max: 131072}, "autosummarize": boolean},
	"hnsw":    {"m": {min: 2, max: 100}, "ef_construction": {min: 4, max: 1000}},
	"ivfflat": {"lists": {min: 1, max: 32768}},
}

// checkParameters returns 22023 unless the owner takes each name=value of a list. A name alone resets a
// parameter and always passes. An unknown owner takes none.
func checkParameters(owner string, list []string) error {
	var seen []string
	for _, option := range list {
		name, value, set := strings.Cut(option, "=")
		allowed, known := knownParameters[owner][name]
		switch {
		case !set:
			continue
		case !known:
			return sqlerr.New("22023", "unrecognized parameter \"%s\"", name).ForOption("WITH", name)
		case slices.Contains(seen, name):
			return sqlerr.New("22023", "parameter \"%s\" specified more than once", name)
		}
		if err := allowed.check(name, value); err != nil {
			return err
		}
		seen = append(seen, name)
	}
	return nil
}

func (v parameterValues) check(name, value string) error {
	if slices.Contains(v.words, strings.ToLower(value)) {
		return nil
	}
	if _, err := types.ParseText(types.Bool, types.NoTypmod, value); v.boolean && err == nil {
		return nil
	}
	n, ok := v.number(strings.TrimSpace(value))
	switch {
	case !ok || v.max == 0:
		return sqlerr.New("22023", "invalid value for option \"%s\": %s", name, value)
	case !(n >= v.min && n <= v.max):
		return sqlerr.New("22023", "value %s out of bounds for option \"%s\"", value, name)
	}
	return nil
}

func (v parameterValues) number(text string) (float64, bool) {
	if n, rest, ok := types.CutBased(text); ok && (!v.real || strings.ContainsAny(text, "xX")) {
		return n, rest == ""
	}
	n, err := strconv.ParseFloat(text, 64)
	if !v.real {
		n = math.RoundToEven(n)
	}
	return n, err == nil
}
