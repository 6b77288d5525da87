package simtest_test

import (
	"bufio"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/simnode/simtest"
)

const serverPassword = "hunter2-hunter2"

// patient allows for a busy machine, on which a server's first answer may take more than the default second.
var patient = simtest.Driver(func(cfg *driver.Config) { cfg.Settings.AcquireTimeout = 20 * time.Second })

// startServer returns the DSN of a role that may create databases and is no superuser, and a session of
// the superuser.
func startServer(t *testing.T) (dsn string, admin *pgx.Conn) {
	t.Helper()
	server := pgtest.Start(t, pgtest.Options{Password: "root"})
	admin, err := pgx.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	t.Cleanup(func() { _ = admin.Close(context.Background()) })
	simbed.Exec(t, admin, "create role app login createdb createrole password '"+serverPassword+"'")
	return "postgres://app:" + serverPassword + "@" + server.Addr() + "/postgres?sslmode=disable", admin
}

func databases(t *testing.T, admin *pgx.Conn) []string {
	t.Helper()
	rows, _ := admin.Query(t.Context(), "select datname from pg_database where datname like 'anywriter%' order by oid")
	names, err := pgx.CollectRows(rows, pgx.RowTo[string])
	assert.NoError(t, err)
	return names
}

// onServer reports whether a PostgreSQL server runs the test's SQL.
func onServer(t testing.TB, db *simtest.DB) bool {
	var name string
	require.NoError(t, db.SQL().QueryRow("select current_database()").Scan(&name))
	return strings.HasPrefix(name, "anywriter_test_")
}

func TestOnPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	dsn, admin := startServer(t)
	on := simtest.OnPostgres(dsn)

	t.Run("each test has a copy of one template", func(t *testing.T) {
		var builds atomic.Int64
		schema := simtest.Migrate(func(ctx context.Context, dsn string) error {
			builds.Add(1)
			conn, err := pgx.Connect(ctx, dsn) // stays open, as in many migration helpers
			if err != nil {
				return err
			}
			t.Cleanup(func() { _ = conn.Close(context.Background()) })
			_, err = conn.Exec(ctx, `create schema "My App"; create table "My App".items(id serial, n int); insert into "My App".items(n) values (0);
				do $$ begin execute format('alter database %I set search_path = "My App", public', current_database()); end $$`)
			return err
		})
		t.Run("parallel", func(t *testing.T) {
			for i := range 3 {
				t.Run(fmt.Sprint(i), func(t *testing.T) {
					t.Parallel()
					const insert = "insert into items(n) values (1) returning id"
					db := simtest.New(t, schema, on, patient)
					var ids [3]int
					require.NoError(t, db.SQL().QueryRow(insert).Scan(&ids[0]))
					require.NoError(t, db.Pool().QueryRow(t.Context(), insert).Scan(&ids[1]))
					require.NoError(t, connectByDSN(t, db, false).QueryRow(t.Context(), insert).Scan(&ids[2]))
					require.Equal(t, [3]int{2, 3, 4}, ids)
					require.True(t, onServer(t, db))
				})
			}
		})
		require.EqualValues(t, 1, builds.Load())
		require.Len(t, databases(t, admin), 1, "only the template is left")
	})

	t.Run("faults", func(t *testing.T) {
		db := simtest.New(t, items, on, patient)
		_, err := db.Sim.Fail(simnode.Tables("items"), "53100", 1)
		require.NoError(t, err)
		_, err = db.SQL().Exec(insertItem, 1)
		require.ErrorContains(t, err, "53100")

		_, err = db.Sim.DropCommitReply(simnode.AfterCommit, 1)
		require.NoError(t, err)
		_, err = db.SQL().Exec(insertItem, 2)
		require.ErrorAs(t, err, new(*driver.OutcomeUnknownError))

		db.Sim.Node(1).Kill()
		var sum int
		require.NoError(t, db.SQL().QueryRow("select sum(n) from items").Scan(&sum))
		require.Equal(t, 2, sum)
		db.Sim.Node(2).Freeze() // the database is dropped all the same
	})

	t.Run("first attempts", func(t *testing.T) {
		db := simtest.New(t, items, on, simtest.FailFirstAttempts(true))
		require.Equal(t, 2, tries(t, func() error { return inTx(t, db.Pool(), insertItem, 1) }))
		requireOnlySnapshotsFail(t, simtest.New(t, items, on, simtest.FailFirstSnapshotAttempts()))
	})

	t.Run("the variable", func(t *testing.T) {
		t.Setenv("ANYWRITER_POSTGRES", dsn)
		require.True(t, onServer(t, simtest.New(t, nil, patient)))
		require.False(t, onServer(t, simtest.New(t, nil, simtest.OnPostgres(""))))
	})

	t.Run("explore", func(t *testing.T) {
		leaky := func(ctx context.Context, c *simtest.Copy) (any, error) {
			if !strings.Contains(c.DSN(), "/anywriter_explore_") {
				return nil, errors.New("not on the server")
			}
			_, err := countAgain(ctx, c)
			return c.DSN()[:strings.Index(c.DSN(), "@")+1], err
		}
		r := simtest.Explorer{Schema: counter, Options: []simtest.Option{on}}.Report(t, leaky)
		require.Equal(t, report.WrittenTwice, r.Finding.Kind)
		require.NotContains(t, fmt.Sprintf("%v %+v", r, r.Finding), serverPassword)

		t.Setenv("ANYWRITER_POSTGRES", dsn)
		test := runInner(t, func(t testing.TB) {
			simtest.Explorer{Budget: explore.Budget{Runs: 1}}.Run(t, func(_ context.Context, c *simtest.Copy) (any, error) {
				return nil, errors.New(c.DSN())
			})
		})
		require.Regexp(t, `app:\(hidden\)@.*/anywriter_explore_`, test.log.String())
		require.NotContains(t, test.log.String(), serverPassword)
	})

	t.Run("a failed build leaves nothing and shows no password", func(t *testing.T) {
		before := databases(t, admin)
		for want, schema := range map[string]*simtest.Schema{
			"app:xxxxx@":                       simtest.Migrate(func(_ context.Context, dsn string) error { return errors.New(dsn) }),
			"panic: postgres://app:xxxxx@":     simtest.Migrate(func(_ context.Context, dsn string) error { panic(dsn) }),
			"roles belong to the whole server": sqlText("create role app"),
		} {
			log := runInner(t, func(t testing.TB) { simtest.New(t, schema, on) }).log.String()
			require.Contains(t, log, want)
			require.NotContains(t, log, serverPassword)
		}
		require.Equal(t, before, databases(t, admin))
	})

	t.Run("a bad DSN shows no password", func(t *testing.T) {
		for want, bad := range map[string]string{
			"28P01":   strings.Replace(dsn, serverPassword, "hunter2-wrong", 1),
			"%2F":     strings.Replace(dsn, serverPassword, "12/hunter2", 1),
			"%25":     strings.Replace(dsn, serverPassword, "hunter2%", 1),
			"2 hosts": strings.Replace(dsn, "@", fmt.Sprintf("@localhost:%d,", admin.Config().Port), 1),
		} {
			test := runInner(t, func(t testing.TB) { simtest.New(t, nil, simtest.OnPostgres(bad)) })
			require.True(t, test.failed)
			require.Contains(t, test.log.String(), "simtest: OnPostgres: ")
			require.Contains(t, test.log.String(), want)
			require.NotContains(t, test.log.String(), "hunter2")
		}
	})

	require.Len(t, databases(t, admin), 3, "one template for each schema, and no copy")
}

func TestSomeTestsNeedTheSimulatedStorage(t *testing.T) {
	dsn := "host=" + t.TempDir() // never dialed
	t.Setenv("ANYWRITER_POSTGRES", dsn)
	check := func(t *testing.T, feature string, cfg simnode.Config) {
		test := runInner(t, func(t testing.TB) { assert.False(t, onServer(t, simtest.New(t, items, simtest.Cluster(cfg)))) })
		require.False(t, test.failed)
		require.Contains(t, test.log.String(), "ignores ANYWRITER_POSTGRES: "+feature)

		test = runInner(t, func(t testing.TB) { simtest.New(t, items, simtest.Cluster(cfg), simtest.OnPostgres(dsn)) })
		require.True(t, test.failed)
		require.Contains(t, test.log.String(), feature+" needs the simulated storage")
	}
	check(t, "Config.SingleWriter", simnode.Config{SingleWriter: true})
	synctest.Test(t, func(t *testing.T) { check(t, "testing/synctest", simnode.Config{}) })
}

func TestAnExplorerRefusesTheOptionsOfNew(t *testing.T) {
	test := runInner(t, func(t testing.TB) {
		simtest.Explorer{Options: []simtest.Option{simtest.FailFirstAttempts(true)}}.Run(t, countOnce)
	})
	require.Contains(t, test.log.String(), "the only options of an Explorer are Database, ServerVersion, OnPostgres and OnDSQL")
}

// childVariable makes TestDatabasesEndWithTheirProcess the child of itself. It has the server's DSN.
const childVariable = "ANYWRITER_TEST_SIMTEST_CHILD"

// startChild starts a test process with two templates and a copy of each. It ends when stdin is closed.
func startChild(t *testing.T, dsn string) (child *exec.Cmd, stdin io.Closer) {
	t.Helper()
	child = exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestDatabasesEndWithTheirProcess$")
	child.Env = append(os.Environ(), childVariable+"="+dsn)
	stdin, err := child.StdinPipe()
	require.NoError(t, err)
	stdout, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	t.Cleanup(func() { _ = child.Wait() })
	line, _ := bufio.NewReader(stdout).ReadString('\n')
	require.Equal(t, "ready\n", line)
	return child, stdin
}

func TestDatabasesEndWithTheirProcess(t *testing.T) {
	if dsn := os.Getenv(childVariable); dsn != "" {
		t.Setenv("ANYWRITER_POSTGRES", dsn)
		handles := []*sql.DB{simtest.New(t, items, patient).SQL(), simtest.New(t, counter, patient).SQL()}
		fmt.Println("ready")
		_, _ = io.Copy(io.Discard, os.Stdin)
		for _, db := range handles {
			require.NoError(t, db.Ping())
		}
		return
	}
	longtest.SkipBelow(t, longtest.Full)
	dsn, admin := startServer(t)
	simbed.Exec(t, admin, "create database other")
	awaitCount := func(want int, why string) {
		t.Helper()
		require.Eventually(t, func() bool { return len(databases(t, admin)) == want }, time.Minute, 10*time.Millisecond, why)
	}

	// The runs connect to different databases, so neither could take the other's advisory lock.
	alive, stdin := startChild(t, strings.Replace(dsn, "/postgres?", "/other?", 1))
	kept := databases(t, admin)
	require.Len(t, kept, 4)
	killed, _ := startChild(t, dsn)
	require.NoError(t, killed.Process.Kill())
	awaitCount(6, "the server drops the templates of a killed process")

	leftover := databases(t, admin)[4]
	lookalikes := []string{"anywriter_test_1", leftover + "_bak", leftover[:len(leftover)-8] + "00000000"}
	for _, name := range lookalikes {
		simbed.Exec(t, admin, "create database "+name+" owner app")
	}
	t.Run("the next run", func(t *testing.T) { simtest.New(t, nil, simtest.OnPostgres(dsn)) })
	require.Equal(t, append(kept, lookalikes...), databases(t, admin))

	require.NoError(t, stdin.Close())
	require.NoError(t, alive.Wait())
	awaitCount(len(lookalikes), "a process that ends leaves nothing")
}
