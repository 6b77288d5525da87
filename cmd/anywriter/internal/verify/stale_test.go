package verify

import (
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

func requireOnlyStale(t *testing.T, r Report) {
	t.Helper()
	require.Empty(t, promise(r, notLost).Violations, "%v", r)
	require.Equal(t, Broken, promise(r, visible).Result, "%v", r)
	require.Contains(t, promise(r, visible).Violations[0], "stale read")
}

// Pgpool-II draws the server for a session's reads at random, so a run with few sessions passes by chance.
func TestStaleReadsBehindPgpool(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	standby := primary.Standby(t)
	require.NoError(t, standby.DelayReplay(300*time.Millisecond))
	for _, spareFirst := range []bool{false, true} {
		pgpool := pgtest.StartPgpool(t, pgtest.PgpoolOptions{SpareFirst: spareFirst}, primary, standby)
		for range 2 {
			requireOnlyStale(t, runOn(t, pgpool.DSN(), generous, nil))
			requireNoSchema(t, primary)
		}
	}
}

// The counter lacks its increments for a second, as if the comparison had reached a standby.
func TestRowThatComesLateIsNotLost(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onSimulator(t, simnode.Config{Nodes: 1}, "", func(t *testing.T, s *simulated) {
		db := sql.OpenDB(driver.NewConnector(s.parse(s.DSN())))
		defer db.Close()
		r := s.run(actions{atCompare: func() {
			update := "update " + s.schemas()[0] + ".counter set n = -n"
			negate := func() {
				_, err := db.Exec(update)
				assert.NoError(t, err)
			}
			negate()
			time.AfterFunc(time.Second, negate)
		}})
		requireOnlyStale(t, r)
	})
}

// With yb_read_from_followers, a read-only transaction would miss the last 30 s of the load.
func TestComparisonUsesNoReadOnlyTransaction(t *testing.T) {
	onSimulator(t, simnode.Config{Nodes: 1}, "", func(t *testing.T, s *simulated) {
		s.config.Duration = time.Second
		r := s.run(actions{atCompare: func() {
			_, err := s.Fail(simnode.Statements("begin%read only%"), "0A000", 1000)
			require.NoError(t, err)
		}})
		require.Equal(t, Held, r.Result, "%v", r)
	})
}
