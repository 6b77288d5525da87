package apps_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/simnode"
)

// app is an application of one table, entries(id, number), built with a library. Ids
// are the database's, and numbers aren't unique: one that is written twice shows.
type app struct {
	// migrate brings the schema up to date, on a DB of its own, which it may close.
	migrate func(ctx context.Context, db *sql.DB) error
	// insert writes a number in a transaction of its own.
	insert func(ctx context.Context, number int) error
	// numbers reads all of them.
	numbers func(ctx context.Context) ([]int, error)
}

// onCluster runs an application on a simulated cluster of three nodes, in virtual time.
// It migrates twice, the second time without one of the nodes, and writes while another
// is killed and started again.
func onCluster(t *testing.T, build func(t *testing.T, db *sql.DB) app) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
		defer cancel()
		sim, err := simnode.Start(ctx, simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
		require.NoError(t, err)
		defer func() { require.NoError(t, sim.Close()) }()
		for _, n := range sim.Nodes() { // without it no time passes for a client that reads in a loop
			_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(n.Number()), 50*time.Microsecond, 50*time.Microsecond)
			require.NoError(t, err)
		}
		db := openNodes(t, sim, sim.DSN())
		defer func() { require.NoError(t, db.Close()) }()

		a := build(t, db)
		var rows [2]string // of all tables, the catalog's too
		for i := range rows {
			if i == 1 {
				sim.Node(2).Kill()
			}
			own := openNodes(t, sim, sim.DSN())
			require.NoError(t, a.migrate(ctx, own))
			require.NoError(t, own.Close())
			rows[i], _, err = sim.Node(1).CacheDigest()
			require.NoError(t, err)
		}
		require.Equal(t, rows[0], rows[1], "the second migration has changed something")
		require.NoError(t, sim.Node(2).Start())
		require.NoError(t, sim.WaitReady(ctx))

		acknowledged, unknown := writeThroughKill(ctx, t, sim, a)
		found, err := a.numbers(ctx)
		require.NoError(t, err)
		requireOnce(t, found, acknowledged, unknown)

		restarted := openNodes(t, sim, "postgres://postgres@"+sim.Node(1).Addr()+"/postgres?sslmode=disable")
		defer func() { require.NoError(t, restarted.Close()) }()
		var there int
		require.NoError(t, restarted.QueryRowContext(ctx, "select count(*) from entries").Scan(&there))
		require.Len(t, found, there, "the restarted node has other rows")
	})
}

// openNodes opens the driver on the nodes that the DSN names.
func openNodes(t *testing.T, sim *simnode.Sim, dsn string) *sql.DB {
	t.Helper()
	cfg, err := driver.ParseConfig(dsn)
	require.NoError(t, err)
	cfg.Seed, cfg.DialFunc = 1, sim.Dial
	return sql.OpenDB(driver.NewConnector(cfg))
}

// writeThroughKill writes numbers with several clients at a time. A node is killed
// after a third of them and started after another. It returns the numbers whose writing
// has succeeded, and those of which the driver says that it doesn't know.
func writeThroughKill(ctx context.Context, t *testing.T, sim *simnode.Sim, a app) (acknowledged, unknown []int) {
	t.Helper()
	const numbers, clients = 90, 6
	type answer struct {
		number int
		err    error
	}
	next, answers := make(chan int, numbers), make(chan answer, numbers)
	for number := range numbers {
		next <- number
	}
	close(next)
	for range clients {
		go func() { // ends with the numbers
			for number := range next {
				answers <- answer{number, driver.Retry(ctx, nil, func(ctx context.Context) error { return a.insert(ctx, number) })}
			}
		}()
	}
	for i := range numbers {
		switch i {
		case numbers / 3:
			sim.Node(1).Kill()
		case 2 * numbers / 3:
			require.NoError(t, sim.Node(1).Start())
		}
		got := <-answers
		if got.err == nil {
			acknowledged = append(acknowledged, got.number)
			continue
		}
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(got.err), "%v", got.err)
		unknown = append(unknown, got.number)
	}
	require.NoError(t, sim.WaitReady(ctx))
	return acknowledged, unknown
}

// requireOnce demands each acknowledged number once, and the unknown ones once at most.
func requireOnce(t *testing.T, found, acknowledged, unknown []int) {
	t.Helper()
	times := map[int]int{}
	for _, number := range found {
		times[number]++
	}
	for _, number := range acknowledged {
		require.Equal(t, 1, times[number], "number %d was acknowledged", number)
	}
	for _, number := range unknown {
		require.LessOrEqual(t, times[number], 1, "number %d", number)
	}
}
