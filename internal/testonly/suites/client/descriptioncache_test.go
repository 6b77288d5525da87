package client_test

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestEachModeHasItsCacheCapacity(t *testing.T) {
	const describe = "default_query_exec_mode=cache_describe&"
	for params, want := range map[string]int{
		describe + "statement_cache_capacity=0":   2,
		describe + "description_cache_capacity=2": 2,
		describe + "description_cache_capacity=1": 4,
		describe + "description_cache_capacity=0": 4,
		"description_cache_capacity=1":            2,
		"statement_cache_capacity=1":              4,
	} {
		t.Run(params, func(t *testing.T) {
			withCountedTrips(t, params, func(t *testing.T, db *sql.DB, trips func(func()) int) {
				both := func() {
					execOK(t, db, "select $1::int + 1", 1)
					execOK(t, db, "select $1::int + 2", 1)
				}
				both()
				require.Equal(t, want, trips(both))
			})
		})
	}
}
