package simnode_test

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// outrunLog commits so many bytes that the storage cuts all earlier records.
func outrunLog(t *testing.T, conn *pgx.Conn) {
	t.Helper()
	for range 60 {
		simbed.Exec(t, conn, "insert into filler values (1, repeat('x', 450000)) on conflict (id) do update set v = excluded.v")
	}
}

func connectIn(t *testing.T, sim *simnode.Sim, node int, database string) *pgx.Conn {
	t.Helper()
	cfg, err := pgx.ParseConfig("postgres://postgres@" + sim.Node(node).Addr() + "/" + database + "?sslmode=disable")
	require.NoError(t, err)
	cfg.DialFunc = sim.Dial
	conn, err := pgx.ConnectConfig(t.Context(), cfg)
	require.NoError(t, err)
	return conn
}

// A node that has missed records which are cut answers as the others do.
func TestNodeLoadsCheckpoint(t *testing.T) {
	for name, fault := range map[string]func(*simnode.Node) simnode.Undo{"killed": (*simnode.Node).Kill, "isolated": (*simnode.Node).Isolate} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				one := simbed.Connect(t, sim, 1)
				simbed.Exec(t, one, `create table filler (id int primary key, v text);
					create function twice(int) returns int immutable language sql as 'select 2 * $1';
					create type mood as enum ('sad', 'ok');
					create table a (id serial primary key, n int, tags text[], m mood default 'ok');
					create unique index on a (twice(n)) where n > 0;
					create index on a using gin (tags);
					create index on a (m);
					insert into a (n, tags) select i, array['t' || i] from generate_series(1, 1200) i;
					create table gone (n int); create table emptied (n int); create table cleared (n int); create table heap (n int);
					insert into gone values (1); insert into emptied values (1); insert into cleared values (1)`)
				back := fault(sim.Node(3))
				for _, sql := range []string{
					"delete from a where id % 3 = 0", "update a set n = -n where id % 5 = 0", "update a set id = 5000 where id = 1",
					"alter function twice rename to double", "alter type mood add value 'glad' before 'sad'",
					"insert into a (n, m) values (7000, 'glad')", "drop table gone", "truncate emptied", "delete from cleared",
					"insert into heap select generate_series(1, 900)", "insert into heap values (0)", "create database source",
					"select pg_advisory_lock(7)", "alter database template1 is_template false",
				} {
					simbed.Exec(t, one, sql)
				}
				source := connectIn(t, sim, 1, "source")
				simbed.Exec(t, source, `drop schema public; create schema s; create table s.c (id serial primary key, v text);
					create unique index on s.c (lower(v)); insert into s.c (v) select 'V' || i from generate_series(1, 700) i`)
				require.NoError(t, source.Close(t.Context()))
				for _, sql := range []string{"create database copy template source", "drop database source", "drop database template1"} {
					simbed.Exec(t, one, sql)
				}
				outrunLog(t, one)
				back()
				simbed.Ready(t, sim)
				simbed.EqualCaches(t, sim)

				three := simbed.Connect(t, sim, 3)
				for _, sql := range []string{
					"select md5(string_agg(id || ':' || xmin, ',' order by id)) from a", "select md5(string_agg(n || ':' || xmin, ',')) from heap",
					"select id from a where double(n) = 8 and n > 0", "select id from a where tags @> '{t7}'", "select min(id) from a where m < 'ok'",
					"select count(*) from emptied", "select count(*) from cleared", "select to_regclass('gone')",
					"select string_agg(datname, ',' order by datname) from pg_database",
				} {
					require.Equal(t, simbed.Value(t, one, sql), simbed.Value(t, three, sql), sql)
				}
				simbed.Fails(t, three, "23505", "insert into a (n) values (4)")
				require.Greater(t, simbed.Ask(t, three, "insert into a (n) values (3) returning id"), 1201)
				require.Equal(t, "f", simbed.Value(t, three, "select pg_try_advisory_lock(7)"))
				copied := connectIn(t, sim, 3, "copy")
				simbed.Fails(t, copied, "23505", "insert into s.c (v) values ('v700')")
				require.Zero(t, simbed.Ask(t, copied, "select count(*) from pg_namespace where nspname = 'public'"))
				require.NoError(t, copied.Close(t.Context()))
				simbed.EqualCaches(t, sim)
			})
		})
	}
}

// The sessions of a node that was frozen while the log was cut go on.
func TestSessionsOutliveACheckpoint(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		one, reader, loser, listener := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 3), simbed.Connect(t, sim, 3), simbed.Connect(t, sim, 3)
		simbed.Exec(t, one, "create table filler (id int primary key, v text); insert into t values (2, 0)")
		simbed.Exec(t, reader, "begin isolation level repeatable read; select from t")
		simbed.Exec(t, loser, "begin isolation level repeatable read; select from t")
		simbed.Exec(t, listener, "listen news")
		thaw := sim.Node(3).Freeze()
		outrunLog(t, one) // fills the frozen node's queue
		simbed.Exec(t, one, "update t set n = 1 where id = 1; delete from t where id = 2; notify news, 'skipped'")
		outrunLog(t, one)
		thaw()
		simbed.Ready(t, sim)
		simbed.EqualCaches(t, sim)

		const rows = "select string_agg(id || ':' || n, ',' order by id) from t"
		require.Equal(t, "1:0,2:0", simbed.Value(t, reader, rows))
		require.Equal(t, "1:1", simbed.Value(t, reader, "commit;"+rows))
		simbed.Fails(t, loser, "40001", "update t set n = 9 where id = 1; commit")
		heard, err := listener.WaitForNotification(t.Context())
		require.NoError(t, err)
		require.Equal(t, "skipped", heard.Payload)
	})
}

func TestListenerHearsOfLostNotifications(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		one, listener := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 3)
		simbed.Exec(t, one, "create table filler (id int primary key, v text)")
		simbed.Exec(t, listener, "listen news")
		thaw := sim.Node(3).Freeze()
		outrunLog(t, one)
		simbed.Exec(t, one, "select pg_notify('news', i || repeat('x', 7000)) from generate_series(1, 200) i")
		outrunLog(t, one)
		thaw()
		_, err := listener.WaitForNotification(t.Context())
		simbed.ServerError(t, err, "54000")
	})
}

// A voter that has loaded a checkpoint knows nothing of older commits, and leaves a transaction
// from before to the others.
func TestOldTransactionOutlivesARestart(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
		one, old := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1)
		simbed.Exec(t, one, "create table filler (id int primary key, v text)")
		simbed.Exec(t, old, "begin; update t set n = 5")
		outrunLog(t, one)
		sim.Node(2).Kill()()
		simbed.Ready(t, sim)
		simbed.Exec(t, old, "commit")
		require.Equal(t, 5, simbed.Ask(t, simbed.Connect(t, sim, 2), "select n from t"))
	})
}

// A checkpoint brings the parts of a transaction that is still on its way.
func TestCheckpointInTheMidstOfALargeTransaction(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, fault := range map[string]func(*simnode.Node) simnode.Undo{"killed": (*simnode.Node).Kill, "isolated": (*simnode.Node).Isolate} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
				one, done, began := simbed.Connect(t, sim, 1), make(chan error, 1), sim.LogLength()
				go func() { // ends with the transaction
					_, err := one.Exec(t.Context(), `create table wide (id int primary key, n int unique, v text); update t set n = 1;
						insert into wide select i, i, repeat('x', 400000) from generate_series(1, 100) i`)
					done <- err
				}()
				await := func(parts uint64) {
					for sim.LogLength() < began+parts && len(done) == 0 {
						virtualtime.Sleep(time.Millisecond)
					}
				}
				await(10)
				back := fault(sim.Node(3))
				await(70)
				back()
				for sim.Node(3).Status().Applied < began+70 {
					virtualtime.Sleep(time.Millisecond)
				}
				require.Empty(t, done, "the transaction has ended before the node was back")
				require.NoError(t, <-done)
				simbed.Ready(t, sim)
				simbed.EqualCaches(t, sim)
				require.Equal(t, 5, simbed.Ask(t, simbed.Connect(t, sim, 3), "select id from wide where n = 5"))
			})
		})
	}
}
