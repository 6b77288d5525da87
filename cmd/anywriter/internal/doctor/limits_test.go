package doctor

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

func TestLimitsOfTheEngineAreNoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{InMemory: true, SingleWriter: true, Aurora: true})
		require.NoError(t, err)
		defer sim.Close()
		text := diagnose(t, sim.Dial, sim.DSN()+"&max_conns_per_node=4")
		assert.NotRegexp(t, "Commit fence|Causality", text, "the program can use neither")
		dsn := sim.DSN() + "&max_conns_per_node=4&commit_fence=table&read_from=any"
		config := drivertest.Config(t, dsn)
		config.DialFunc = sim.Dial
		require.NoError(t, cluster.InstallFence(t.Context(), config))
		text = diagnose(t, sim.Dial, dsn)
		assert.Regexp(t, "\ncluster\n.*\n +note +Commit fence on aurora: .*global database.*\n +note +Causality tokens on aurora: .*global database.*\n\n", text)
		assert.Contains(t, text, "Problems: 0. Warnings: 0.")
	})
}

func TestPlacementIsNoted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{InMemory: true})
		require.NoError(t, err)
		defer sim.Close()
		assert.Regexp(t, "\n +note +The driver sends plain transactions.*balancer=p2c", diagnose(t, sim.Dial, sim.DSN()))
		assert.NotContains(t, diagnose(t, sim.Dial, sim.DSN()+"&balancer=p2c"), "The driver sends")
	})
}

func TestLimitsOfTheFenceOnDSQLAreNoted(t *testing.T) {
	notes := limits(status.Report{Nodes: []status.Node{{Engine: "dsql"}}}, cluster.Settings{CommitFence: "table"})
	require.Len(t, notes, 1)
	assert.Regexp(t, "^Commit fence on dsql: .*DDL.*3,000 changed rows", notes[0].What)
}

func TestNoSubscriptionsAreLookedUpOnDSQL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Canned{End: func(sql string) string {
			assert.NotRegexp(t, "pg_subscription|pg_database", sql)
			return ""
		}}
		defer server.Running.Wait()
		assert.Contains(t, diagnose(t, server.Dial, "postgres://admin@tunnel/postgres?sslmode=disable&engine=dsql"), "Problems: 0.")
	})
}
