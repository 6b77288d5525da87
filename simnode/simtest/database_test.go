package simtest_test

import (
	"context"
	"database/sql"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func sqlText(text string) *simtest.Schema {
	return simtest.Files(fstest.MapFS{"1.sql": {Data: []byte(text)}})
}

var items = sqlText("create table items(id serial primary key, n int); insert into items(n) values (0)")

// connectByDSN connects as a driver of the user's would, by a socket unless it is told to dial.
func connectByDSN(t *testing.T, db *simtest.DB, dial bool) *pgx.Conn {
	t.Helper()
	cfg, err := pgx.ParseConfig(db.DSN())
	require.NoError(t, err)
	if dial {
		cfg.DialFunc = db.Dial
	}
	conn, err := pgx.ConnectConfig(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

func TestEachTestHasADatabaseOfItsOwn(t *testing.T) {
	const insert = "insert into items(n) values (1) returning id"
	use := func(t *testing.T, virtual bool) {
		db := simtest.New(t, items)
		var ids [3]int
		require.NoError(t, db.SQL().QueryRow(insert).Scan(&ids[0]))
		require.NoError(t, db.Pool().QueryRow(t.Context(), insert).Scan(&ids[1]))
		require.NoError(t, connectByDSN(t, db, virtual).QueryRow(t.Context(), insert).Scan(&ids[2]))
		require.Equal(t, [3]int{2, 3, 4}, ids)
		require.Len(t, db.Sim.Nodes(), 3)
		require.NotContains(t, db.DSN(), ",")
		if virtual {
			_, err := db.SQL().Exec("select pg_sleep(20)")
			require.NoError(t, err)
		}
	}
	for i := range 4 {
		t.Run(fmt.Sprint("real/", i), func(t *testing.T) {
			t.Parallel()
			use(t, false)
		})
		t.Run(fmt.Sprint("virtual/", i), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { use(t, true) })
		})
	}
}

func TestPlainTransactionsUseAllNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, nodes := simtest.New(t, items).SQL(), map[int]bool{}
		for i := 0; len(nodes) < 3; i++ {
			require.Less(t, i, 1000, "only nodes %v get transactions", nodes)
			tx, err := db.Begin()
			require.NoError(t, err)
			var node int
			require.NoError(t, tx.QueryRow("insert into items(n) values (current_setting('simnode.node_id')::int) returning n").Scan(&node))
			require.NoError(t, tx.Commit())
			nodes[node] = true
		}
	})
}

func TestADSNOfVirtualTimeLeadsToNoSocket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		u, err := url.Parse(simtest.New(t, nil).DSN())
		require.NoError(t, err)
		require.Empty(t, u.Host)
		require.Contains(t, u.Query().Get("host"), "needs-DB.Dial")
		require.NoDirExists(t, u.Query().Get("host"))
	})
}

func TestNothingOutlivesATestWithFaults(t *testing.T) {
	defer goleak.VerifyNone(t, goleak.IgnoreCurrent())
	use := func(t *testing.T) {
		db := simtest.New(t, items)
		require.NoError(t, db.SQL().Ping())
		require.NoError(t, db.Pool().Ping(t.Context()))
		db.Sim.Node(1).Freeze()
		db.Sim.Node(2).Isolate()
		db.Sim.Node(3).Kill()
	}
	t.Run("real", use)
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		t.Cleanup(func() { require.Less(t, time.Since(began), 100*time.Millisecond) })
		use(t)
	})
}

func TestOptionsOfTheCluster(t *testing.T) {
	for _, cfg := range []simnode.Config{
		{Nodes: 1}, {SingleWriter: true}, {Aurora: true}, {InMemory: true}, {Roles: map[string]string{"postgres": "p@ss"}},
	} {
		db := simtest.New(t, items, simtest.Cluster(cfg), nil)
		_, err := db.SQL().Exec("delete from items")
		require.NoError(t, err)
		_, err = db.Pool().Exec(t.Context(), "delete from items")
		require.NoError(t, err)
		require.NoError(t, connectByDSN(t, db, cfg.InMemory).Ping(t.Context()))
	}
	for want, cfg := range map[string]simnode.Config{"Nodes must be between 1 and 16, got 99": {Nodes: 99}, "not Config.Postgres": {Postgres: "host=/nowhere"}} {
		test := runInner(t, func(t testing.TB) { simtest.New(t, nil, simtest.Cluster(cfg)) })
		require.True(t, test.failed)
		require.Contains(t, test.log.String(), want)
	}
}

func TestAConnectionThatIsNeverReleasedFailsTheTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tx pgx.Tx
		test := runInner(t, func(t testing.TB) { tx, _ = simtest.New(t, items).Pool().Begin(t.Context()) })
		require.Contains(t, test.log.String(), "a connection of Pool was never released")
		require.Error(t, tx.Rollback(t.Context()))

		var other *sql.Tx
		test = runInner(t, func(t testing.TB) {
			other, _ = simtest.New(t, items).SQL().Begin()
			_, _ = other.Exec("delete from items")
		})
		require.Contains(t, test.log.String(), "a connection of SQL was never released")
		_ = other.Rollback()
	})
}

func TestATransactionMayEndWithTheContextOfItsTest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tx, err := simtest.New(t, items).SQL().BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = tx.Exec("delete from items")
		require.NoError(t, err)
	})
}

func TestAFailedTestLogsItsStatementsAndFaults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		run := func(fail bool) string {
			return runInner(t, func(t testing.TB) {
				db := simtest.New(t, items)
				for i := range 40 {
					_, _ = db.SQL().Exec("update items\n\tset n = $1 where id = $2 or id = $3", i, 1, nil)
				}
				db.Sim.Node(3).Kill()
				db.Sim.Node(1).Fail(simnode.Tables("items"), "53100", 1)
				_, _ = db.Pool().Exec(t.Context(), "select '"+strings.Repeat("ä", 1000)+"' from items")
				time.Sleep(10 * time.Second) // probes
				_ = db.Pool().Ping(t.Context())
				if fail {
					t.Error("wrong")
				}
			}).log.String()
		}
		require.Empty(t, run(false))
		log := run(true)
		for _, want := range []string{
			"(the last 30 of 41)", `update items set n = $1 where id = $2 or id = $3 $1="39" $2="1" $3=NULL → UPDATE 1`,
			"ää… → ERROR 53100", "the process was killed", "items",
		} {
			require.Contains(t, log, want)
		}
		require.NotContains(t, log, `$1="10"`)
		require.Less(t, len(log), 6000)
	})
}

func TestTheLogHasNoProbes(t *testing.T) {
	for _, cfg := range []simnode.Config{{}, {SingleWriter: true}, {Aurora: true}} {
		synctest.Test(t, func(t *testing.T) {
			test := runInner(t, func(t testing.TB) {
				t.Error(simtest.New(t, nil, simtest.Cluster(cfg)).SQL().Ping())
				time.Sleep(time.Second)
			})
			require.Equal(t, "<nil>\nsimtest: the database has had no statement\n", test.log.String())
		})
	}
}

func TestAFaultThatNeverFiresFailsTheTest(t *testing.T) {
	test := runInner(t, func(t testing.TB) {
		db := simtest.New(t, items)
		db.Sim.Node(1).Fail(simnode.Statements("delete from item"), "53100", 1)
		_, _ = db.Pool().Exec(t.Context(), "delete from items")
	})
	require.True(t, test.failed)
	require.Contains(t, test.log.String(), "delete from items")
}
