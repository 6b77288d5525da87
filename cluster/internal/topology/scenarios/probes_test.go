package scenarios_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// TestWhatProbesAsk reads the probes in the logs of a primary and its standby.
func TestWhatProbesAsk(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"log_statement": "all"}})
	standby := primary.Standby(t)
	const (
		period                         = 20 * time.Second
		rarely, always                 = 4, 80 // every 5 s, and every 250 ms at least
		timeline, progress, unprepared = "received_tli", "pg_replication_slots", "execute <unnamed>"
	)
	asked := func() func(string) int {
		pass(period)
		from := len(standby.Log())
		pass(period)
		log := standby.Log()[from:]
		return func(text string) int { return strings.Count(log, text) }
	}
	servers := []*pgtest.Server{primary, standby}
	virtualtime.Test(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.Listed(servers, "max_lag=10s", "read_from=prefer_replicas"))
		require.NoError(t, db.Ping())
		count := asked()
		assert.GreaterOrEqual(t, count(progress), always)
		assert.LessOrEqual(t, count(timeline), rarely)
		assert.Zero(t, count(unprepared))
	})
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		db := drivertest.OpenDSN(t, drivertest.Listed(servers))
		require.NoError(t, db.Ping())
		count := asked()
		assert.InDelta(t, rarely, count(progress), 1)
		assert.InDelta(t, rarely, count(timeline), 1)

		outside(primary.Stop)
		count = asked()
		assert.GreaterOrEqual(t, count(timeline), always, "while a member is unreachable")
		assert.LessOrEqual(t, count(progress), always/2, "the trials ask too, every second")

		outside(primary.Restart)
		pass(period)
		outside(standby.Promote)
		pass(health.DefaultProbeInterval + time.Millisecond)
		nodes := drivertest.ClusterOf(t, db).Stats().Nodes
		assert.Equal(t, []cluster.Role{cluster.RoleSuperseded, cluster.RoleWriter}, []cluster.Role{nodes[0].Role, nodes[1].Role})
	})
}
