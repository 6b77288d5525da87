package simtest_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/simnode/simtest"
)

const insertItem = "insert into items(n) values ($1)"

// tries runs a transaction until it commits, at most five times, and returns how often.
func tries(t *testing.T, attempt func() error) (n int) {
	for n = 1; n < 5; n++ {
		err := attempt()
		if err == nil || !assert.Equal(t, "40001", simbed.SQLState(err)) {
			break
		}
		time.Sleep(time.Duration(n) * time.Millisecond)
	}
	return n
}

func inTx(t *testing.T, pool *pgxpool.Pool, sql string, args ...any) error {
	return pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
		_, err := tx.Exec(t.Context(), sql, args...)
		return err
	})
}

// anonymous returns a pool that is to the cluster what one with sockets is: its goroutines are unknown.
func anonymous(t *testing.T, db *simtest.DB) *pgxpool.Pool {
	cfg, err := pgxpool.ParseConfig(db.DSN())
	require.NoError(t, err)
	cfg.ConnConfig.DialFunc = db.Sim.Dial
	pool, err := pgxpool.NewWithConfig(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

func failingFirst(t *testing.T, test func(t *testing.T, db *simtest.DB), options ...simtest.Option) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		test(t, simtest.New(t, items, append(options, simtest.FailFirstAttempts(true))...))
	})
}

// together runs call 20 times in each of 8 goroutines, with a number of its own each time.
func together(call func(i int)) {
	var all sync.WaitGroup
	for g := range 8 {
		all.Go(func() {
			time.Sleep(time.Duration(g) * 300 * time.Microsecond)
			for i := range 20 {
				call(g*20 + i)
			}
		})
	}
	all.Wait()
}

func TestRunTxRunsEachClosureTwice(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, fence := range []string{"off", "table"} {
		failingFirst(t, func(t *testing.T, db *simtest.DB) {
			if fence == "table" {
				cfg, err := driver.ParseConfig(db.Sim.DSN())
				require.NoError(t, err)
				cfg.DialFunc, cfg.Settings.CommitFence = db.Dial, fence
				require.NoError(t, cluster.InstallFence(t.Context(), cfg))
			}
			call := func(int) {
				runs := 0
				assert.NoError(t, driver.RunTx(t.Context(), db.SQL(), nil, func(ctx context.Context, tx *sql.Tx) error {
					runs++
					_, err := tx.ExecContext(ctx, insertItem, 1)
					return err
				}))
				assert.Equal(t, 2, runs)
			}
			for i := range 200 { // more than the retry budget
				call(i)
			}
			together(call)
			if fence == "table" { // the resolver of a lost COMMIT works too
				_, err := db.Sim.DropCommitReply(simnode.AfterCommit, 1)
				require.NoError(t, err)
			}
			call(0)
			var sum int
			require.NoError(t, db.SQL().QueryRow("select sum(n) from items").Scan(&sum))
			require.Equal(t, 361, sum)
		}, simtest.Driver(func(cfg *driver.Config) { cfg.Settings.CommitFence = fence }))
	}
}

func TestRetriesPassWithAnyValues(t *testing.T) {
	failingFirst(t, func(t *testing.T, db *simtest.DB) {
		for _, attempt := range []func() error{
			func() error { return inTx(t, db.Pool(), insertItem, 1) },
			func() error { return inTx(t, db.Pool(), insertItem, rand.Int32()) },
			func() error { return inTx(t, db.Pool(), fmt.Sprint("select ", rand.Int32())) },
		} {
			together(func(int) { assert.Equal(t, 2, tries(t, attempt)) })
		}
	})
}

func TestRetriesPassBySocket(t *testing.T) {
	failingFirst(t, func(t *testing.T, db *simtest.DB) {
		pool := anonymous(t, db)
		for range 5 {
			require.Equal(t, 2, tries(t, func() error { return inTx(t, pool, insertItem, -1) }))
		}
		for range 5 {
			require.Equal(t, 2, tries(t, func() error { return inTx(t, pool, fmt.Sprint("select ", rand.Int32())) }))
		}
		together(func(i int) { assert.LessOrEqual(t, tries(t, func() error { return inTx(t, pool, insertItem, i) }), 2) })
	})
}

func TestRetriesOfOtherLoops(t *testing.T) {
	failingFirst(t, func(t *testing.T, db *simtest.DB) {
		pool, runs := db.Pool(), 0
		require.Equal(t, 2, tries(t, func() error {
			runs++
			return inTx(t, pool, []string{"", "select count(*) from items", "table items"}[min(runs, 2)])
		}), "the retry takes another path")
		require.Equal(t, 3, tries(t, func() error {
			if err := inTx(t, pool, insertItem, 1); err != nil {
				return err
			}
			return inTx(t, pool, "delete from items")
		}), "one loop around two transactions")
		require.Equal(t, 2, tries(t, func() (err error) {
			go func() { err = inTx(t, pool, "update items set n = $1", rand.Int32()) }()
			synctest.Wait()
			return err
		}), "a goroutine for each attempt")
		require.Equal(t, "40001", simbed.SQLState(inTx(t, pool, insertItem, 2)))
		db.Sim.Node(1).RejectCommits(1)
		require.Equal(t, 2, tries(t, func() error { return inTx(t, pool, insertItem, 2) }), "the retry has a conflict of its own")
	})
}

func TestWhatFailFirstAttemptsSpares(t *testing.T) {
	t.Setenv("ANYWRITER_FAIL_FIRST_ATTEMPTS", "1")
	schema := sqlText("begin; create table spared(n int); commit;")
	db := simtest.New(t, schema, simtest.Cluster(simnode.Config{Nodes: 1}))
	conn := connectByDSN(t, db, false)
	simbed.Exec(t, conn, "insert into spared values ($1)", 1)
	simbed.Exec(t, conn, "begin; insert into spared values (2); commit")
	simbed.Exec(t, conn, "begin")
	simbed.Exec(t, conn, "insert into spared values (4)")
	simbed.Fails(t, conn, "40001", "end")
	require.EqualValues(t, 'I', conn.PgConn().TxStatus(), "the transaction has ended, as after any failed COMMIT")
	require.Equal(t, 3, simbed.Ask(t, conn, "select sum(n) from spared"))

	require.NoError(t, inTx(t, simtest.New(t, schema, simtest.FailFirstAttempts(false)).Pool(), "delete from spared"))
	t.Setenv("ANYWRITER_FAIL_FIRST_ATTEMPTS", "maybe")
	require.Contains(t, runInner(t, func(t testing.TB) { simtest.New(t, nil) }).log.String(), `ANYWRITER_FAIL_FIRST_ATTEMPTS is "maybe"`)
}

// requireOnlySnapshotsFail chooses the isolation level in each way that a client has.
func requireOnlySnapshotsFail(t *testing.T, db *simtest.DB) {
	t.Helper()
	conn := connectByDSN(t, db, true)
	for _, c := range []struct {
		begin []string
		want  int
	}{
		{[]string{"begin"}, 1},
		{[]string{"begin isolation level repeatable read"}, 2},
		{[]string{"begin isolation level read committed"}, 1},
		{[]string{"begin isolation level serializable read only"}, 2},
		{[]string{"begin", "set transaction isolation level serializable"}, 2},
		{[]string{"set default_transaction_isolation = 'repeatable read'", "begin"}, 2},
		{[]string{"begin", "set transaction isolation level read committed"}, 1},
	} {
		require.Equal(t, c.want, tries(t, func() error {
			for _, sql := range append(c.begin, "select count(*) from items") {
				simbed.Exec(t, conn, sql)
			}
			_, err := conn.Exec(t.Context(), "commit")
			return err
		}), c.begin)
	}
}

func TestOnlySnapshotTransactionsFail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		requireOnlySnapshotsFail(t, simtest.New(t, items, simtest.FailFirstSnapshotAttempts()))
	})
	t.Setenv("ANYWRITER_FAIL_FIRST_ATTEMPTS", "snapshot")
	synctest.Test(t, func(t *testing.T) { requireOnlySnapshotsFail(t, simtest.New(t, items)) })
}
