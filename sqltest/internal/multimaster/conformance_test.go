package multimaster

import (
	"database/sql"
	"testing"

	"github.com/anywriter/anywriter/sqltest"
)

func TestConformance(t *testing.T) {
	_, n := startRealAndSlow(t)
	for name, params := range map[string][]string{"no keys": nil, "fence table": {"commit_fence=table"}} {
		sqltest.Run(t, sqltest.Target{
			Name: name, Parallel: true,
			Open: func(t *testing.T) *sql.DB { return n.open(t, params...) },
			Skip: map[string]string{"statements/serial": "each node draws every third value of a sequence"},
			Capabilities: sqltest.Capabilities{
				FullSQL: true, Arrays: true, JSON: true, Serializable: true, SessionReset: true, MultipleResults: true, RowLocks: true,
			},
		})
	}
}
