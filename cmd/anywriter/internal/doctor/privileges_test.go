package doctor

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestPrivilegesThatWouldTellTwoWritersApart(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	old := pgtest.Start(t, pgtest.Options{})
	for _, sql := range []string{
		"create role app login", "revoke execute on function pg_control_system, pg_control_checkpoint from public",
	} {
		drivertest.Control(t, old, sql)
	}
	promoted := old.Standby(t)
	require.NoError(t, promoted.Promote())
	diagnosis := diagnose(t, nil, drivertest.Patient(drivertest.Listed([]*pgtest.Server{old, promoted}, "user=app")))
	for _, want := range []string{"its identity", "its timeline", "function pg_control_system", "can't tell the right one"} {
		require.Contains(t, diagnosis, want)
	}
	require.NotContains(t, diagnosis, "its subscriptions")
	require.NotContains(t, diagnosis, "Promote a standby")
}
