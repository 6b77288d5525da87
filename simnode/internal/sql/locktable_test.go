package sql_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// Each mode of LOCK TABLE makes those wait that the table in PostgreSQL's manual names, on
// every node.
func TestModesOfTableLocks(t *testing.T) {
	modes := []struct{ name, excludes, statement string }{
		{"access share", ".......X", "select from t"},
		{"row share", "......XX", "select from t for update"},
		{"row exclusive", "....XXXX", "with d as (delete from t where false) select"},
		{"share update exclusive", "...XXXXX", ""},
		{"share", "..XX.XXX", ""},
		{"share row exclusive", "..XXXXXX", ""},
		{"exclusive", ".XXXXXXX", ""},
		{"access exclusive", "XXXXXXXX", ""},
	}
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		holder, near, far := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		for _, held := range modes {
			simbed.Exec(t, holder, "begin; lock t in "+held.name+" mode")
			for i, asked := range modes {
				want := held.excludes[i] == 'X'
				for _, conn := range []*pgx.Conn{near, far} {
					require.Equal(t, want, isBlocked(t, conn, "lock t in "+asked.name+" mode nowait"), "%v beside %v", asked, held)
					require.Equal(t, want && asked.statement != "", isBlocked(t, conn, asked.statement), "%v beside %v", asked, held)
				}
			}
			simbed.Exec(t, holder, "commit; begin; "+held.statement)
			for i, asked := range modes {
				want := held.excludes[i] == 'X' && held.statement != ""
				for _, conn := range []*pgx.Conn{near, far} {
					require.Equal(t, want, isBlocked(t, conn, "lock t in "+asked.name+" mode"), "%v after %v", asked, held)
				}
			}
			simbed.Exec(t, holder, "commit")
		}
	})
}

// isBlocked reports whether a statement has to wait for a lock. It needs virtual time.
func isBlocked(t *testing.T, conn *pgx.Conn, sql string) bool {
	t.Helper()
	_, err := conn.Exec(t.Context(), "begin; set local lock_timeout = 50; set local statement_timeout = 900; "+sql)
	require.Contains(t, []string{"", "55P03"}, simbed.SQLState(err), sql)
	simbed.Exec(t, conn, "rollback")
	return err != nil
}

func TestReachOfTableLocks(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		holder, other := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, holder, `create view v as select * from t; create table c (id int references t); create table heir () inherits (c);
			create table u (k int) partition by list (k); create table u1 partition of u default`)
		for _, c := range [][2]string{
			{"v", "table t"},
			{"t", "table v"},
			{"c", "table heir"},
			{"t", "insert into c values (1)"},
			{"t", "truncate t cascade"},
			{"t", "drop table t cascade"},
			{"t", "do 'begin perform from t; end'"},
			{"t", "copy t to stdout"},
			{"t", "do 'declare r record; begin for r in select * from t loop end loop; end'"},
			{"t", "declare c cursor for table t; fetch c"},
			{"t", "create table w as table t"},
			{"u1 in share mode", "insert into u values (1)"},
			{"u in share mode", "insert into u1 values (1)"},
		} {
			simbed.Exec(t, holder, "begin; savepoint s; lock "+c[0])
			assert.True(t, isBlocked(t, other, c[1]), c)
			simbed.Exec(t, holder, "rollback to s")
			assert.False(t, isBlocked(t, other, c[1]), c)
			simbed.Exec(t, holder, "rollback")
		}
		simbed.Exec(t, holder, "begin; lock only c")
		assert.False(t, isBlocked(t, other, "table heir"))
	})
}

// Clients of all nodes draw numbers under a lock, and none of them gets an error.
func TestTableLockExcludes(t *testing.T) {
	for _, begin := range []string{
		"begin; lock t", "begin isolation level repeatable read; lock t", "begin; select from t; lock t in exclusive mode",
		"begin; lock t in share row exclusive mode; set transaction isolation level serializable",
	} {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			var wg sync.WaitGroup
			for i := range 6 {
				conn := simbed.Connect(t, sim, 1+i%3)
				wg.Go(func() { // ends after five transactions
					for range 5 {
						_, err := conn.Exec(context.Background(), begin+"; insert into t select max(id) + 1 from t; commit")
						assert.NoError(t, err, begin)
					}
				})
			}
			wg.Wait()
			require.Equal(t, "31", simbed.Value(t, simbed.Connect(t, sim, 1), "select max(id) from t"))
		})
	}
}

func TestStatementAfterATableLock(t *testing.T) {
	for node := 1; node <= 2; node++ {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			holder := simbed.Connect(t, sim, 1)
			simbed.Exec(t, holder, "begin; lock t; insert into t values (2); alter table t add m int default 7")
			inserted := begun(simbed.Connect(t, sim, node), "insert into t select max(id) + 1 from t")
			simbed.Exec(t, holder, "commit")
			require.NoError(t, inserted())
			require.Equal(t, "7", simbed.Value(t, holder, "select m from t where id = 3"))
		})
	}
}

// LOCK TABLE waits for a writer that has begun on another node, and sees its rows.
func TestTableLockAfterAWriter(t *testing.T) {
	for _, names := range [][2]string{{"t", "t"}, {"u", "u1"}, {"u1", "u"}} {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			holder, writer := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
			simbed.Exec(t, holder, "delete from t; create table u (k int) partition by list (k); create table u1 partition of u default")
			simbed.Exec(t, writer, "begin; insert into "+names[0]+" values (2)")
			locked := waits(t, holder, fmt.Sprintf("begin; insert into %s values (3); lock %[1]s in share mode", names[1]))
			simbed.Exec(t, writer, "commit")
			require.NoError(t, locked())
			require.Equal(t, "2", simbed.Value(t, holder, "select count(*) from "+names[1]))
			simbed.Exec(t, holder, "commit")
		})
	}
}

// waits starts a statement that must still run after 100 ms of virtual time. The result gives
// its error.
func waits(t *testing.T, conn *pgx.Conn, sql string) (wait func() error) {
	t.Helper()
	done := make(chan error, 1)
	// Ends with the statement.
	go func() {
		_, err := conn.Exec(t.Context(), sql)
		done <- err
	}()
	select {
	case err := <-done:
		t.Fatalf("%s must wait, and has ended with %v", sql, err)
	case <-time.After(100 * time.Millisecond):
	}
	return func() error { return <-done }
}

func TestTableLockNeedsAPrivilege(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, "create role r; grant select on t to r; set role r; lock t in access share mode")
		_, err := conn.Exec(t.Context(), "begin; lock t in share mode")
		require.Equal(t, "42501", simbed.SQLState(err))
	})
}

func TestTableLockGoesWithItsNode(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		simbed.Exec(t, simbed.Connect(t, sim, 1), "begin; lock t")
		updated := begun(simbed.Connect(t, sim, 2), "set lock_timeout = '20s'; update t set n = 1")
		sim.Node(1).Kill()
		require.NoError(t, updated())
	})
}

// One session of a cycle gets 40P01, and the other goes on.
func TestDeadlockOfTableLocks(t *testing.T) {
	for _, c := range []struct {
		node          int
		first, second [2]string
	}{
		{1, [2]string{"lock u", "update t set n = 1"}, [2]string{"update t set n = 2", "table u"}},
		{1, [2]string{"update t set n = 1", "select pg_advisory_xact_lock(1)"}, [2]string{"select pg_advisory_xact_lock(1)", "update t set n = 2"}},
		{2, [2]string{"table u", "alter table t add m int"}, [2]string{"table t", "truncate u"}},
		{2, [2]string{"create table v ()", "select pg_advisory_lock(1)"}, [2]string{"select pg_advisory_xact_lock(1)", "create table if not exists v ()"}},
		{2, [2]string{"lock t", "lock u"}, [2]string{"lock u", "lock t"}},
		{2, [2]string{"lock u in share mode", "delete from u"}, [2]string{"lock u in share mode", "delete from u"}},
		{2, [2]string{"lock u", "select pg_advisory_xact_lock(1)"}, [2]string{"select pg_advisory_xact_lock(1)", "table u"}},
	} {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			one, other := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, c.node)
			simbed.Exec(t, one, "create table u ()")
			simbed.Exec(t, one, "set lock_timeout = '20s'; begin; "+c.first[0])
			simbed.Exec(t, other, "begin; "+c.second[0])
			first := begun(one, c.first[1]+"; commit")
			virtualtime.Sleep(2500 * time.Millisecond) // a long wait alone is no deadlock
			second := begun(other, c.second[1]+"; commit")
			require.ElementsMatch(t, []string{"", "40P01"}, []string{simbed.SQLState(first()), simbed.SQLState(second())}, c)
		})
	}
}

// While clients of all nodes write without a lock, nothing changes under a holder, which never fails.
func TestTableLockAmongWriters(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		holder := simbed.Connect(t, sim, 1)
		simbed.Exec(t, holder, "create table u (n int)")
		var wg sync.WaitGroup
		defer wg.Wait()
		for node := 1; node <= 3; node++ {
			conn := simbed.Connect(t, sim, node)
			wg.Go(func() { // ends after its statements
				for range 30 {
					_, err := conn.Exec(context.Background(), "insert into u values (1); select pg_sleep(0.001)")
					assert.NoError(t, err)
				}
			})
		}
		for range 10 {
			simbed.Exec(t, holder, "select pg_sleep(0.002); begin; lock u in share mode")
			before := simbed.Value(t, holder, "select count(*) from u")
			simbed.Exec(t, holder, "select pg_sleep(0.005); update t set n = n + 1")
			assert.Equal(t, before, simbed.Value(t, holder, "select count(*) from u"))
			simbed.Exec(t, holder, "commit")
		}
	})
}

// A function's statement that has waited for a table sees what the holder has made of it.
func TestFunctionAfterATableLock(t *testing.T) {
	for _, count := range []string{"select count(*) into c from t", "execute 'select count(*) from t' into c"} {
		for node := 1; node <= 2; node++ {
			simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				holder := simbed.Connect(t, sim, 1)
				simbed.Exec(t, holder, "begin; lock t; insert into t values (2); alter table t alter id type bigint")
				counted := begun(simbed.Connect(t, sim, node), "do $$ declare c int; begin "+count+"; assert c = 2; end $$")
				simbed.Exec(t, holder, "commit")
				require.NoError(t, counted())
			})
		}
	}
}

func TestExceptionReleasesLocks(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		simbed.Exec(t, simbed.Connect(t, sim, 1), `begin; do $$ begin lock t; perform pg_advisory_xact_lock(1); raise 'x';
			exception when raise_exception then null; end $$`)
		simbed.Exec(t, simbed.Connect(t, sim, 2), "set lock_timeout = 1000; table t; select pg_advisory_xact_lock(1)")
	})
}
