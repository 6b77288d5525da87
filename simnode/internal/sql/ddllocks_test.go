package sql_test

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// A command waits for the open transactions of other nodes that its lock excludes, and they wait
// for it. None of them fails.
func TestSchemaChangesWaitAndAreWaitedFor(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	uses := []string{"select count(*) from t; insert into log values (1)", "select from t for update", "update t set n = n + 1"}
	for _, c := range []struct{ command, excludes string }{ // a letter for each use
		{"alter table t add m int default 7", "XXX"},
		{"alter table t alter n type bigint", "XXX"},
		{"truncate t", "XXX"},
		{"cluster t using t_pkey", "XXX"},
		{"drop index i", "XXX"},
		{"create policy p on t using (true)", "XXX"},
		{"create unique index on t (n)", ".XX"},
		{"reindex table t", "..X"},
		{"create table child (id int references t)", "..X"},
		{"alter table log add m int references t", "X.X"},
		{"create trigger g before update on t for each row execute function suppress_redundant_updates_trigger()", "..X"},
		{"alter table t validate constraint k", "..."},
		{"alter table t alter n set statistics 5", "..."},
		{"comment on column t.n is 'x'", "..."},
		{"grant select on t to public", "..."},
		{"analyze t", "..."},
	} {
		for i, use := range uses {
			for _, order := range [][2]string{{c.command, use}, {use, c.command}} {
				simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
					first, second := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
					simbed.Exec(t, first, "create table log (n int); create index i on t (n); alter table t add constraint k check (n >= 0) not valid")
					simbed.Exec(t, first, "begin; "+order[0])
					if c.excludes[i] == 'X' {
						done := waits(t, second, order[1])
						simbed.Exec(t, first, "commit")
						require.NoError(t, done(), order)
						return
					}
					simbed.Exec(t, second, "set lock_timeout = 100; "+order[1])
					_, err := first.Exec(t.Context(), "commit")
					require.NoError(t, err, order)
				})
			}
		}
	}
}

// A statement that has waited for a schema change works with what that has left.
func TestStatementAfterASchemaChange(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const rewrite = "alter table t add m int default 7"
	for _, c := range []struct{ change, statement, code string }{
		{rewrite, "select * from t", ""},
		{rewrite, "begin isolation level repeatable read; update t set n = 1; commit", ""},
		{rewrite, "begin isolation level serializable; alter table t add o int; commit", ""},
		{rewrite, "alter table t drop m", ""},
		{rewrite, "insert into child values (1)", ""},
		{rewrite, "begin; set constraints all deferred; insert into child values (1); commit", ""},
		{"alter table child add m int default 7", "delete from t", ""},
		{"drop table child", "delete from t", ""},
		{"drop table child", "drop table if exists child", ""},
		{"drop table child", "insert into child values (1)", "42P01"},
		{"alter table t rename to u; create table t (o int)", "alter table t drop o", ""},
		{"create table u ()", "create table if not exists u ()", ""},
		{"create extension pgcrypto", "create extension if not exists pgcrypto", ""},
		{"create function f() returns int return 1", "create or replace function f() returns int return 2", ""},
		{"grant select on t to public", "grant insert on t to public", ""},
		{"create table u ()", "grant create on schema public to public", ""},
	} {
		for _, mode := range []simnode.Mode{simnode.Strict, simnode.Eventual} {
			simbed.Virtual(t, simnode.Config{Mode: mode, Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
				changer, other := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
				simbed.Exec(t, changer, "create table child (id int references t on delete cascade deferrable); insert into child values (1)")
				simbed.EqualCaches(t, sim)
				simbed.Exec(t, changer, "begin; "+c.change)
				done := waits(t, other, c.statement)
				simbed.Exec(t, changer, "commit")
				assert.Equal(t, c.code, simbed.SQLState(done()), c)
			})
		}
	}
}

// steadily has two clients on each node run a statement every 12 ms, 500 a second in all, with the
// numbers from 1 on. stop ends them and counts their SQLSTATEs.
func steadily(t *testing.T, sim *simnode.Sim, format string) (stop func() map[string]int) {
	t.Helper()
	var wg sync.WaitGroup
	var mu sync.Mutex
	codes, quit := map[string]int{}, make(chan struct{})
	for i := range 6 {
		conn := simbed.Connect(t, sim, 1+i%3)
		wg.Go(func() { // ends with stop
			for n, pause := 1+i, time.Duration(2*i); ; n, pause = n+6, 12 {
				select {
				case <-quit:
					return
				case <-time.After(pause * time.Millisecond):
				}
				_, err := conn.Exec(t.Context(), fmt.Sprintf(format, n))
				mu.Lock()
				codes[simbed.SQLState(err)]++
				mu.Unlock()
			}
		})
	}
	return func() map[string]int {
		close(quit)
		wg.Wait()
		return codes
	}
}

func TestSchemaChangesBesideSteadyWriters(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, mode := range []simnode.Mode{simnode.Strict, simnode.Eventual} {
		simbed.Virtual(t, simnode.Config{Mode: mode, Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
			conn := simbed.Connect(t, sim, 1)
			simbed.Exec(t, conn, "create table u (id int primary key, t int default 1 references t)")
			simbed.EqualCaches(t, sim)
			stop := steadily(t, sim, "begin; select from u limit 1; insert into u values (%d); select pg_sleep(0.01); commit")
			for _, sql := range []string{
				"alter table u add m int", "create unique index on u (id)", "alter table u alter id type bigint",
				"create index concurrently i on u (m)", "drop index concurrently i", "alter table t add m int",
				"begin; insert into u values (0); select pg_sleep(0.05); alter table u add check (id >= 0); commit",
				"begin isolation level repeatable read; create index on t (n); commit",
			} {
				virtualtime.Sleep(30 * time.Millisecond)
				_, err := conn.Exec(t.Context(), sql)
				assert.NoError(t, err, sql)
			}
			codes := stop()
			require.Len(t, codes, 1)
			simbed.EqualCaches(t, sim)
			require.Equal(t, 1+codes[""], simbed.Ask(t, conn, "select count(*) from u"))
		})
	}
}

// CONCURRENTLY waits for an open writer, and meanwhile lets new ones go on.
func TestConcurrentlyDelaysNoWriter(t *testing.T) {
	for _, sql := range []string{
		"create index concurrently on u (k)", "drop index concurrently i", "reindex table concurrently u",
		"alter table p detach partition p1 concurrently",
	} {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			changer, early, late := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 3)
			simbed.Exec(t, changer, `create table u (k int); create index i on u (k);
				create table p (k int) partition by list (k); create table p1 partition of p for values in (1)`)
			const write = "insert into u values (1); insert into p values (1)"
			simbed.Exec(t, early, "begin; "+write)
			done := waits(t, changer, sql)
			simbed.Exec(t, late, "set lock_timeout = 1; "+write)
			simbed.Exec(t, early, "commit")
			require.NoError(t, done())
			require.Equal(t, "2 2", simbed.Value(t, late, "select (select count(*) from u) || ' ' || (select count(*) from p1)"))
		})
	}
}

// A statement that loses to steady writers of other nodes gets through, on whichever node it is
// repeated.
func TestStarvedStatementGetsThrough(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, c := range []struct {
		rows, attempts int
		sql            string
	}{
		{10_000, 2, "update u set n = n + %d"},
		{200, 2, "begin; select 1; update u set n = n + %d; select pg_sleep(0.1); commit"},
		{6, 6, "begin; update u set n = n + %d; select pg_sleep(0.1); commit"},
	} {
		simbed.Virtual(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
			simbed.Exec(t, simbed.Connect(t, sim, 1), fmt.Sprintf("create table u (id int primary key, n int); insert into u select generate_series(0, %d), 0", c.rows-1))
			stop := steadily(t, sim, fmt.Sprintf("update u set n = 0 where id = %%d %%%% %d", c.rows))
			defer stop()
			for attempt := 1; attempt <= c.attempts; attempt++ {
				_, err := simbed.Connect(t, sim, 1+attempt%3).Exec(t.Context(), fmt.Sprintf(c.sql, attempt))
				require.Equal(t, map[bool]string{false: "40001"}[attempt == c.attempts], simbed.SQLState(err), "attempt %d of %v", attempt, c)
			}
		})
	}
}

// A statement that escalates waits only so long for a writer that PostgreSQL wouldn't wait for.
func TestStarvedStatementPassesAnIdleWriter(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		loser, other := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, loser, "insert into t select generate_series(2, 200), 0")
		simbed.Exec(t, loser, "begin; update t set n = 1")
		simbed.Exec(t, other, "delete from t where id = 1")
		simbed.Fails(t, loser, "40001", "commit")
		simbed.Exec(t, other, "begin; insert into t values (0)")
		require.NoError(t, waits(t, loser, "update t set n = 2")())
		simbed.Exec(t, other, "commit")
	})
}

// Migrations of all nodes, each in a schema of its own, neither fail nor wait for each other.
func TestMigrationsInParallelSchemas(t *testing.T) {
	simbed.Virtual(t, simnode.Config{Latency: time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
		var wg sync.WaitGroup
		for i := range 6 {
			conn := simbed.Connect(t, sim, 1+i%3)
			wg.Go(func() { // ends after its statements
				for _, sql := range []string{
					fmt.Sprintf("set lock_timeout = 1; create schema s%d; set search_path = s%[1]d", i),
					"create type state as enum ('a'); create table job (id serial primary key, s state); insert into job default values",
					"create table run (job int references job); create index on run (job); alter type state add value 'b'",
					"alter table job add m int; create view v as table job; truncate job cascade",
					fmt.Sprintf("drop schema s%d cascade", i),
				} {
					_, err := conn.Exec(t.Context(), sql)
					assert.NoError(t, err, sql)
				}
			})
		}
		wg.Wait()
	})
}

// Two readers that each queue behind a change which waits for the other are no deadlock.
func TestReadersPassTheQueueInACycle(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		one, other := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, one, "create table u ()")
		simbed.Exec(t, one, "begin; table t")
		simbed.Exec(t, other, "begin; table u")
		all := []func() error{
			waits(t, simbed.Connect(t, sim, 3), "truncate t"), waits(t, simbed.Connect(t, sim, 3), "truncate u"),
			waits(t, one, "table u; commit"), begun(other, "table t; commit"),
		}
		for _, done := range all {
			require.NoError(t, done())
		}
	})
}

func TestSharedRowLockPassesAWaitingWriter(t *testing.T) {
	for _, share := range []string{"select from t for share", "select from t for key share nowait", "insert into child values (1)"} {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			first, second := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1)
			simbed.Exec(t, first, "create table child (id int references t on delete cascade)")
			simbed.Exec(t, first, "begin; "+share)
			deleted := waits(t, simbed.Connect(t, sim, 1), "delete from t")
			simbed.Exec(t, second, "set lock_timeout = 100; "+share)
			simbed.Exec(t, first, "commit")
			require.NoError(t, deleted())
		})
	}
}

func TestKeyShareKeepsTheRowOfItsSnapshot(t *testing.T) {
	for update, want := range map[string]string{"n = 5": "0 0", "n = 5, k = 5": "5 5"} {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			reader, writer := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1)
			simbed.Exec(t, writer, "alter table t add k int unique default 0; create table seen (v text)")
			done := waits(t, reader, "insert into seen select n || ' ' || k from t where pg_sleep(1) is not null for key share")
			simbed.Exec(t, writer, "update t set "+update)
			require.NoError(t, done())
			require.Equal(t, want, simbed.Value(t, writer, "table seen"))
		})
	}
}

func TestSerializableWriterFailsAtItsStatement(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conns := []*pgx.Conn{simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 3)}
		for _, conn := range conns {
			simbed.Exec(t, conn, "begin isolation level serializable; table t")
		}
		simbed.Exec(t, conns[2], "insert into t values (4)")
		simbed.Exec(t, conns[0], "insert into t values (2); commit")
		simbed.Exec(t, conns[1], "table t")
		const want = "could not serialize access due to read/write dependencies among transactions"
		require.Equal(t, want, simbed.Fails(t, conns[1], "40001", "insert into t values (3)").Message)
		require.Equal(t, want, simbed.Fails(t, conns[2], "40001", "commit").Message)
	})
}

func TestMaintenanceWaitsOrSkips(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		holder, other := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, holder, "create role r")
		simbed.Exec(t, holder, "begin; lock t in share update exclusive mode")
		simbed.Exec(t, other, "set lock_timeout = 10")
		for _, sql := range []string{"vacuum t", "vacuum", "analyze t", "reindex schema public", "reindex index t_pkey"} {
			simbed.Fails(t, other, "55P03", sql)
		}
		for _, sql := range []string{"vacuum (skip_locked, full) t", "set role r", "vacuum t"} {
			simbed.Exec(t, other, sql)
		}
	})
}
