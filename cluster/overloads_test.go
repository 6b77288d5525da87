package cluster_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// TestOverloadedBuiltIn loses the answer to a call of the application's log(text, text),
// which inserts a row. The function is created after the pool was opened.
func TestOverloadedBuiltIn(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	db, proxy := throughProxy(t, server.DSN(), server.Addr())
	lose := func(text string) *faultproxy.Armed {
		return proxy.MustAdd(atSync(text, faultproxy.CutReply, faultproxy.After))
	}
	armed := lose("lost answer")
	require.NoError(t, errorOnly(db.Exec("select log(2, 8), $1::text", "lost answer")), "the built-in function is tried again")
	require.Equal(t, 1, armed.Fired())

	drivertest.Control(t, server, "create table entries (way text)")
	drivertest.Control(t, server, "create function log(text, text) returns int language sql as 'insert into entries values ($1) returning 1'")
	for way, run := range commitWays(t, db) {
		switch way {
		case "RunTx", "as text":
			lose("commit\x00")
		default:
			lose("lost answer")
		}
		err := run("select log($1, $2)", way, "lost answer")
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", way, err)
		assert.Equal(t, "1", drivertest.Control(t, server, "select count(*) from entries where way = '"+way+"'"), way)
	}
	for _, text := range []string{"select pg_catalog.log(2, 8), $1::text", "select lower($1)"} {
		armed := lose("lost answer")
		require.NoError(t, errorOnly(db.Exec(text, "lost answer")), text)
		require.Equal(t, 1, armed.Fired())
	}
}

// The repetition shows the write without the catalog.
func TestOverloadedBuiltInWhileNoNodeAnswers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table entries (way text)")
	drivertest.Control(t, server, "create function log(text, text) returns int language sql as 'insert into entries values ($1) returning 1'")
	db, proxy := throughProxy(t, server.DSN(), server.Addr())
	proxy.MustAdd(atSync("lost answer", faultproxy.CutReply, faultproxy.After))
	proxy.MustAdd(atSync("provolatile", faultproxy.CutReply, faultproxy.After))
	_, err := db.Exec("select log('a', $1)", "lost answer")
	require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	require.Equal(t, "1", drivertest.Control(t, server, "select count(*) from entries"))
	drivertest.CheckIdle(t, db)
}

func TestOverloadedBuiltInIsNotHedged(t *testing.T) {
	t.Parallel()
	onWarmBed(t, nil, func(b readBed) {
		require.NoError(b, errorOnly(b.db.Exec("create table entries (id serial primary key); "+
			"create function log(text, text) returns int language sql as 'insert into entries default values returning 1'")))
		virtualtime.Sleep(100 * time.Millisecond)
		b.stall(50*time.Millisecond, b.nextNode())
		require.NoError(b, b.db.QueryRow("select log('kv', 'a')").Scan(new(int)))
		virtualtime.Sleep(time.Second)
		var rows int
		require.NoError(b, b.db.QueryRow("select count(*) from entries").Scan(&rows))
		require.Equal(b, 1, rows)
		require.EqualValues(b, 1, b.pool.Stats().Hedges.Sent, "the read was slow enough for a hedge")
		drivertest.CheckIdle(b, b.db)
	})
}

// The repetition is given up before the server could refuse it.
func TestOverloadedBuiltInWhoseRepetitionFails(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table entries (way text)")
	drivertest.Control(t, server, "create function log(text, text) returns int language sql as 'insert into entries values ($1) returning 1'")
	dsn, proxy := proxyTo(t, server.DSN(), server.Addr())
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) { // the catalog has only half a second
		db := drivertest.OpenDSN(t, drivertest.WithParams(dsn, "retry_max_attempts=1"))
		require.NoError(t, db.Ping())
		for text, want := range map[string]driver.Outcome{"select log('a', $1)": driver.CommitSent, "select lower($1)": driver.DefinitelyAborted} {
			outside(func() error { loseResponse(proxy); return nil })
			_, err := db.Exec(text, lostValue)
			assert.Equal(t, want, driver.OutcomeOf(err), "%s: %v", text, err)
		}
	})
}

// No further attempt follows in a used session, and the catalog has never answered.
func TestOverloadedBuiltInWithoutAnotherAttempt(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table entries (way text)")
	drivertest.Control(t, server, "create function log(text, text) returns int language sql as 'insert into entries values ($1) returning 1'")
	db, proxy := throughProxy(t, server.DSN(), server.Addr())
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "select 1")))
	proxy.MustAdd(atSync("lost answer", faultproxy.CutReply, faultproxy.After))
	proxy.MustAdd(atSync("provolatile", faultproxy.CutReply, faultproxy.After))
	_, err = conn.ExecContext(t.Context(), "select log('a', $1)", "lost answer")
	require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
}

// laterCalls are reads with the first version of PostgreSQL in which their function is built in.
var laterCalls = map[string]int{
	"select any_value(1)":         16,
	"select json_array(1)":        16,
	"select json_value('1', '$')": 17,
	"select * from json_table('1', '$' columns (n int path '$'))": 17,
	"select uuidv7()": 18,
}

func TestFunctionsOfLaterVersions(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		var version int
		require.NoError(t, db.QueryRow("select current_setting('server_version_num')::int / 10000").Scan(&version))
		conn, err := drivertest.ClusterOf(t, db).Acquire(t.Context())
		require.NoError(t, err)
		defer conn.Release()
		for query, since := range laterCalls {
			check := func(err error) {
				assert.Equal(t, version >= since, err == nil, "%s: %v", query, err)
				assert.Equal(t, version >= since, conn.Explain().Class == "Read", query)
			}
			for range 2 { // the second time the statement is cached
				b := new(pgx.Batch)
				b.Queue(query)
				check(conn.SendBatch(t.Context(), b).Close())
				check(errorOnly(conn.Exec(t.Context(), query)))
			}
		}
	})
}

// A call of the application's own uuidv7 runs once, whether or not the server has one too.
func TestOwnFunctionWithALaterName(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table entries (way text)")
	drivertest.Control(t, server, "create function uuidv7(text, int) returns int language sql as 'insert into entries values ($1) returning 1'")
	db, proxy := throughProxy(t, server.DSN(), server.Addr())
	require.NoError(t, db.Ping())
	proxy.MustAdd(atSync("lost answer", faultproxy.CutReply, faultproxy.After))
	_, err := db.Exec("select uuidv7($1, 1)", "lost answer")
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), err)
	assert.Equal(t, "1", drivertest.Control(t, server, "select count(*) from entries"))
}

// A node that hasn't answered may be a writer of an older version.
func TestLaterFunctionWaitsForEveryNode(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, ServerVersion: 16})
		restart := sim.Node(3).Kill()
		db := drivertest.OpenSim(t, sim, true)
		defer db.Close()
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		class := func() string {
			virtualtime.Sleep(20 * time.Second)
			require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "select any_value($1::int)", 1)))
			return drivertest.Explain(t, conn).Class
		}
		assert.Equal(t, []string{"Write", "Write"}, []string{class(), class()})
		restart()
		drivertest.WaitState(t, db, 2, health.Up)
		assert.Equal(t, "Read", class())
	})
}
