package isolation_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/isolation"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// The simulator must know the driver's queries on a standby too, or they use up the application's faults.
func TestNamedLevelHidesNoProbe(t *testing.T) {
	for query, want := range map[string]stmtclass.Probe{
		"select s.server_id from pg_catalog.aurora_replica_status() s": stmtclass.NodeProbe,
		"select pg_catalog.pg_backend_pid()":                           stmtclass.SessionProbe,
		"select n from orders":                                         stmtclass.NoProbe,
	} {
		require.Equal(t, want, stmtclass.ProbeOf(isolation.SetTransaction+"; "+query), query)
	}
}
