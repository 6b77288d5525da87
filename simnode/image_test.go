package simnode_test

import (
	"context"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const imageSchema = `
create function norm(s text) returns text language sql immutable as 'select lower(s)';
create type mood as enum ('sad', 'glad');
create table users(id serial primary key, name text unique, n int check (n >= 0), tags text[], m mood default 'glad');
create index on users(norm(name));
create index on users(n) where n > 0;
create index on users using gin(tags);
create table notes(user_id int references users on delete cascade, body text);
create view busy as select * from users where n > 0;
create role app login;
grant select on users to app;
insert into users(name, n, tags) select 'U' || i, i % 3, array['t' || i % 7] from generate_series(1, 300) i;
insert into notes select i, 'note' from generate_series(1, 300) i`

// imageOf returns the image of a cluster that has run some SQL, in a bubble that has ended.
func imageOf(t *testing.T, from *simnode.Image, sql ...string) (image *simnode.Image) {
	t.Helper()
	onImage(t, simnode.Config{Nodes: 1, Image: from}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		for _, text := range sql {
			simbed.Exec(t, conn, text)
		}
		var err error
		image, err = sim.Image(t.Context())
		require.NoError(t, err)
	})
	return image
}

func onImage(t *testing.T, cfg simnode.Config, run func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn)) {
	t.Helper()
	cfg.InMemory = true
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, cfg)
		run(t, sim, simbed.Connect(t, sim, 1))
	})
}

func connectAs(t *testing.T, sim *simnode.Sim, user, database string) *pgx.Conn {
	t.Helper()
	cfg, err := pgx.ParseConfig("postgres://" + user + "@" + sim.Node(1).Addr() + "/" + database + "?sslmode=disable")
	require.NoError(t, err)
	cfg.DialFunc = sim.Dial
	conn, err := pgx.ConnectConfig(t.Context(), cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// usersDigest reads users by each of its indexes.
const usersDigest = `select concat_ws(' ', (select count(*) || '/' || sum(n) from users), (select id from users where name = 'U7'),
	(select id from users where norm(name) = 'u8'), (select count(*) from users where n > 0),
	(select count(*) from users where tags @> '{t1}'), (select count(*) from notes))`

func TestClustersOfAnImageAreApart(t *testing.T) {
	image := imageOf(t, nil, imageSchema)
	for i, c := range []struct{ sql, want string }{
		{"select", "300/300 7 8 200 43 300"},
		{"update users set n = n + 1", "300/600 7 8 300 43 300"},
		{"update users set name = 'x' || name, tags = '{}' where id in (7, 8)", "300/300 200 42 300"},
		{"delete from users where id <= 150", "150/150 100 21 150"},
		{"delete from users where id = 7; insert into users(name, n) values ('U7', 0)", "300/299 301 8 199 43 299"},
		{"truncate users cascade", "0 0 0"},
		{"alter table users alter n type bigint, add x int default 5; create index on users(x)", "300/300 7 8 200 43 300"},
		{"create or replace function norm(s text) returns text language sql immutable as 'select ''u8'''; " +
			"truncate users cascade; insert into users(name, n) values ('z', 1)", "1/1 301 1 0 0"},
		{"delete from users where id = 8; insert into users(name, n) values ('u8', 0), ('other', 0)", "301/298 7 301 199 42 299"},
	} {
		for nodes := 1; nodes <= 3; nodes += 2 {
			t.Run(fmt.Sprint(i, "/", nodes), func(t *testing.T) {
				t.Parallel()
				onImage(t, simnode.Config{Nodes: nodes, Image: image}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
					require.Equal(t, "300/300 7 8 200 43 300", simbed.Value(t, conn, usersDigest))
					simbed.Exec(t, conn, "drop view busy; "+c.sql)
					require.Equal(t, c.want, simbed.Value(t, simbed.Connect(t, sim, nodes), usersDigest))
					simbed.EqualCaches(t, sim)
				})
			})
		}
	}
}

func TestAnImageHasAllThatIsCommitted(t *testing.T) {
	var image *simnode.Image
	var xid int
	onImage(t, simnode.Config{Roles: map[string]string{"boss": ""}}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		simbed.Exec(t, conn, imageSchema)
		simbed.Exec(t, conn, "create database other")
		simbed.Exec(t, connectAs(t, sim, "boss", "other"), "drop schema public; create schema s; create table s.t as select 7 as n")
		simbed.Exec(t, conn, "create sequence q; alter sequence q restart 50; select nextval('q'); notify c")
		simbed.Exec(t, conn, "create temporary table scratch(id serial primary key); insert into scratch default values")
		simbed.Exec(t, conn, "begin; insert into users(name) values ('open')")
		xid = simbed.Ask(t, conn, "select txid_current()")
		for _, n := range sim.Nodes() {
			n.Kill()
		}
		_, err := sim.KillHead(1)
		require.NoError(t, err)
		sim.Node(2).Kill()()
		image, err = sim.Image(t.Context())
		require.NoError(t, err)
	})
	for range 2 {
		onImage(t, simnode.Config{Image: image}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
			require.Equal(t, 302, simbed.Ask(t, conn, "insert into users(name) values ('open') returning id"))
			require.Equal(t, 51, simbed.Ask(t, conn, "select nextval('q')"))
			simbed.Exec(t, conn, "alter sequence q restart 5")
			require.Equal(t, 5, simbed.Ask(t, conn, "select nextval('q')"))
			require.Greater(t, simbed.Ask(t, conn, "select txid_current()"), xid)
			require.Zero(t, simbed.Ask(t, conn, "select count(*) from pg_class where relname like 'scratch%'"))
			simbed.Fails(t, conn, "23505", "insert into users(name) values ('U1')")
			simbed.Fails(t, conn, "23514", "update users set n = -1")
			simbed.Fails(t, conn, "23503", "insert into notes values (999)")
			simbed.Exec(t, conn, "insert into notes select 1, 'new' from generate_series(1, 300); create table fresh(id serial primary key)")
			require.Equal(t, "600 note", simbed.Value(t, conn, "select count(distinct ctid) || ' ' || (select body from notes limit 1) from notes"))
			require.Zero(t, simbed.Ask(t, conn, "select count(*) - count(distinct oid) from pg_class"))
			require.Equal(t, "7 0", simbed.Value(t, connectAs(t, sim, "boss", "other"),
				"select n || ' ' || (select count(*) from pg_namespace where nspname = 'public') from s.t"))
			app := connectAs(t, sim, "app", "postgres")
			require.Equal(t, 301, simbed.Ask(t, app, "select count(*) from users"))
			simbed.Fails(t, app, "42501", "select from notes")
		})
	}
}

func TestAClusterOfAnImageSurvivesFaults(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	image := imageOf(t, imageOf(t, nil, imageSchema, "create table gone as select 1 as n"), "update users set n = n + 1 where id = 300")
	onImage(t, simnode.Config{Image: image}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		check := func(node int) {
			t.Helper()
			simbed.Ready(t, sim)
			other := simbed.Connect(t, sim, node)
			require.Equal(t, "299/300 8 200 43 299", simbed.Value(t, other, usersDigest))
			simbed.Fails(t, other, "42P01", "select from gone")
			simbed.EqualCaches(t, sim)
		}
		simbed.Exec(t, conn, "delete from users where id = 7; drop table gone; create table c as select 0 as n")
		sim.Node(2).Kill()()
		check(2)
		require.NoError(t, sim.ReplaceStorage(1))
		restart, err := sim.KillHead(1)
		require.NoError(t, err)
		time.Sleep(time.Second)
		restart()
		// Enough records to cut the log: from here a node begins with the image and loads a checkpoint.
		begin := sim.Storage()[1].Cut
		for sim.Storage()[1].Cut < begin+100 {
			simbed.Exec(t, conn, "update c set n = n + 1")
		}
		require.NoError(t, sim.ReplaceStorage(2))
		sim.Node(3).Kill()()
		check(3)
		_, err = sim.AddNode(t.Context())
		require.NoError(t, err)
		check(4)
		simbed.Exec(t, conn, "create database copy template template1")
	})
}

func TestADatabaseOfAnImageIsATemplate(t *testing.T) {
	var image *simnode.Image
	onImage(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		simbed.Exec(t, conn, "create database base")
		simbed.Exec(t, connectAs(t, sim, "postgres", "base"), imageSchema)
		var err error
		image, err = sim.Image(t.Context())
		require.NoError(t, err)
	})
	for _, cfg := range []simnode.Config{{Image: image}, {Image: image, SingleWriter: true}} {
		onImage(t, cfg, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
			simbed.Exec(t, conn, "create database copy template base")
			simbed.Exec(t, conn, "drop database base")
			other := connectAs(t, sim, "postgres", "copy")
			require.Equal(t, "300/300 7 8 200 43 300", simbed.Value(t, other, usersDigest))
			require.Equal(t, 301, simbed.Ask(t, other, "insert into users default values returning id"))
			simbed.EqualCaches(t, sim)
		})
	}
}

// What a cluster compiles for an index or a check must not reach the next one.
func TestClustersOfAnImageHaveTheirOwnFunctions(t *testing.T) {
	const function = "create or replace function f(n int) returns int language plpgsql immutable as 'begin return n %% %d; end'"
	image := imageOf(t, nil, fmt.Sprintf(function, 10), `
		create table whole(n int check (f(n) <> 5)) partition by range (n);
		create table part partition of whole default;
		create unique index on part(f(n));
		create materialized view seen as select 1 as n;
		insert into whole values (1)`)
	onImage(t, simnode.Config{Image: image}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		simbed.Exec(t, conn, fmt.Sprintf(function, 100))
		simbed.Exec(t, conn, "insert into part values (11), (15); refresh materialized view seen")
		simbed.EqualCaches(t, sim)
	})
	onImage(t, simnode.Config{Image: image}, func(t *testing.T, _ *simnode.Sim, conn *pgx.Conn) {
		simbed.Fails(t, conn, "23505", "insert into whole values (11)")
		simbed.Fails(t, conn, "23514", "insert into part values (15)")
	})
}

// The clusters of an image share compiled checks. A cluster must answer as if it were the image's first.
func TestSharedChecksKeepNothingOfAnotherCluster(t *testing.T) {
	const (
		ownLength = "create function length(varchar) returns int language sql immutable as 'select 0';"
		tooLong   = "insert into t(s) values ('long')"
		newYear   = "insert into t(at) values ('2020-01-01 00:00Z')"
	)
	for name, c := range map[string]struct{ check, earlier, later string }{
		"a later function":    {"length(s) < 3", tooLong, ownLength + tooLong},
		"an earlier function": {"length(s) < 3", ownLength + tooLong, tooLong},
		// The stored text of a check has the zone of a literal, unless BETWEEN reads it as two types.
		"the time zone": {"'2020-01-01' between date '2000-01-01' and at", "set timezone = 'Asia/Tokyo';" + newYear, "set timezone = 'America/Lima';" + newYear},
	} {
		t.Run(name, func(t *testing.T) {
			outcome := func(image *simnode.Image, sql string) (code string) {
				onImage(t, simnode.Config{Image: image}, func(t *testing.T, _ *simnode.Sim, conn *pgx.Conn) {
					_, err := conn.Exec(t.Context(), sql)
					code = simbed.CodeOf(err)
				})
				return code
			}
			schema := "create table t(s varchar, at timestamptz, check (" + c.check + "))"
			used := imageOf(t, nil, schema)
			outcome(used, c.earlier)
			require.Equal(t, outcome(imageOf(t, nil, schema), c.later), outcome(used, c.later))
		})
	}
}

func TestClustersOfAnImageCompileACheckOnce(t *testing.T) {
	const checks, allocationsPerCheck = 200, 10 // the analysis of a check takes far more
	allocations := func(image *simnode.Image) int {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		onImage(t, simnode.Config{Image: image}, func(t *testing.T, _ *simnode.Sim, conn *pgx.Conn) {
			simbed.Exec(t, conn, "insert into t values (1)")
		})
		runtime.ReadMemStats(&after)
		return int(after.Mallocs - before.Mallocs)
	}
	plain := imageOf(t, nil, "create table t(n int)")
	checked := imageOf(t, nil, "create table t(n int"+strings.Repeat(", check (n > 0)", checks)+")")
	allocations(checked)
	require.Less(t, allocations(checked), allocations(plain)+checks*allocationsPerCheck)

	for i := range 4 { // for the race detector
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()
			onImage(t, simnode.Config{Image: checked}, func(t *testing.T, _ *simnode.Sim, conn *pgx.Conn) {
				simbed.Fails(t, conn, "23514", "insert into t values (1), (0)")
			})
		})
	}
}

func TestAStartWaitsForNoTimer(t *testing.T) {
	image := imageOf(t, nil, imageSchema)
	synctest.Test(t, func(t *testing.T) {
		fastest := time.Hour // a message may overtake another, and then waits
		for range 10 {
			began := time.Now()
			require.NoError(t, simbed.Start(t, simnode.Config{InMemory: true, Image: image}).Close())
			fastest = min(fastest, time.Since(began))
		}
		require.Zero(t, fastest)
	})
}

func TestASnapshotKeepsTheRowsOfAnImage(t *testing.T) {
	onImage(t, simnode.Config{Image: imageOf(t, nil, imageSchema)}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		simbed.Exec(t, conn, "begin isolation level repeatable read; select 1")
		simbed.Exec(t, simbed.Connect(t, sim, 2), "update users set name = name || '!', n = 5; delete from users where id > 10")
		require.Equal(t, "300/300 7 8 200 43 300", simbed.Value(t, conn, usersDigest))
		simbed.Fails(t, conn, "40001", "update users set n = 0 where name = 'U7'")
	})
}

func TestImageRefusals(t *testing.T) {
	_, err := simnode.Start(t.Context(), simnode.Config{Image: new(simnode.Image)})
	require.ErrorContains(t, err, "does not come from Sim.Image")
	empty := imageOf(t, nil)
	_, err = simnode.Start(t.Context(), simnode.Config{Image: empty, Postgres: "host=/nowhere"})
	require.ErrorContains(t, err, "Image needs the simulated storage")
	onImage(t, simnode.Config{Image: empty}, func(t *testing.T, sim *simnode.Sim, _ *pgx.Conn) {
		for head := 1; head <= 3; head++ {
			_, err := sim.KillHead(head)
			require.NoError(t, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := sim.Image(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.NoError(t, sim.Close())
		_, err = sim.Image(t.Context())
		require.ErrorIs(t, err, simnode.ErrClosed)
	})
}

func TestTheCostOfAnImageIgnoresItsRows(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	cost := func(rows int) (bytes uint64) {
		image := imageOf(t, nil, "create table t(id int primary key, u int unique, n int)",
			"insert into t select i, i, 0 from generate_series(1, "+strconv.Itoa(rows)+") i")
		for range 2 { // the first run fills the process's caches
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			onImage(t, simnode.Config{Image: image}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
				simbed.Exec(t, conn, "update t set n = 1, u = -u where u = 500")
				sim.Node(2).Kill()()
				simbed.Ready(t, sim)
			})
			runtime.ReadMemStats(&after)
			bytes = after.TotalAlloc - before.TotalAlloc
		}
		return bytes
	}
	small, large := cost(1_000), cost(50_000)
	t.Logf("%d bytes with 1,000 rows, %d with 50,000", small, large)
	require.Less(t, large, small+256<<10, "5 bytes for each row")
}

func TestANodeForksOnlyTheTablesThatItUses(t *testing.T) {
	allocations := func(tables int) (n uint64) {
		image := imageOf(t, nil, fmt.Sprintf(`do $$ begin for i in 1..%d loop
			execute format('create table t%%s(id int primary key, n int unique check (n > 0))', i); end loop; end $$`, tables))
		for range 2 { // the first run fills the process's caches
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			onImage(t, simnode.Config{Image: image}, func(t *testing.T, _ *simnode.Sim, conn *pgx.Conn) {
				simbed.Exec(t, conn, "insert into t1 values (1, 1)")
			})
			runtime.ReadMemStats(&after)
			n = after.Mallocs - before.Mallocs
		}
		return n
	}
	const tables, nodes = 300, 3
	few, many := allocations(1), allocations(tables)
	require.Less(t, many, few+tables*nodes, "less than one allocation for each table and node")
}

// The sessions and the log of a node may be the first to use a table at the same time.
func TestConcurrentFirstUsesOfAnImagesTables(t *testing.T) {
	const tables, writers = 20, 6
	image := imageOf(t, nil, fmt.Sprintf(`do $$ begin for i in 1..%d loop
		execute format('create table t%%s(id int primary key check (id >= 0))', i); end loop; end $$`, tables))
	onImage(t, simnode.Config{Image: image}, func(t *testing.T, sim *simnode.Sim, conn *pgx.Conn) {
		var all sync.WaitGroup
		for writer := range writers {
			own := simbed.Connect(t, sim, writer%3+1)
			all.Go(func() { // ends with the last table
				for i := 1; i <= tables; i++ {
					_, err := own.Exec(t.Context(), fmt.Sprintf("insert into t%d values (%d)", i, writer))
					assert.NoError(t, err)
				}
			})
		}
		all.Wait()
		for i := 1; i <= tables; i++ {
			require.Equal(t, writers, simbed.Ask(t, conn, fmt.Sprint("select count(*) from t", i)))
		}
		simbed.EqualCaches(t, sim)
	})
}

func BenchmarkStartAndClose(b *testing.B) {
	sim, err := simnode.Start(b.Context(), simnode.Config{InMemory: true})
	require.NoError(b, err)
	defer sim.Close()
	conn, err := simbed.Open(sim, 1)
	require.NoError(b, err)
	_, err = conn.Exec(b.Context(), imageSchema)
	require.NoError(b, err)
	require.NoError(b, conn.Close(b.Context()))
	image, err := sim.Image(b.Context())
	require.NoError(b, err)
	for _, nodes := range []int{1, 3} {
		b.Run(fmt.Sprint("nodes=", nodes), func(b *testing.B) {
			b.ReportAllocs()
			for b.Loop() {
				sim, err := simnode.Start(b.Context(), simnode.Config{Nodes: nodes, InMemory: true, Image: image})
				require.NoError(b, err)
				require.NoError(b, sim.Close())
			}
		})
	}
}
