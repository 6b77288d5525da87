package simnode_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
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
	virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		holder, near, far := connect(t, sim, 1), connect(t, sim, 1), connect(t, sim, 2)
		for _, held := range modes {
			exec(t, holder, "begin; lock t in "+held.name+" mode")
			for i, asked := range modes {
				want := held.excludes[i] == 'X'
				for _, conn := range []*pgx.Conn{near, far} {
					require.Equal(t, want, isBlocked(t, conn, "lock t in "+asked.name+" mode nowait"), "%v beside %v", asked, held)
					require.Equal(t, want && asked.statement != "", isBlocked(t, conn, asked.statement), "%v beside %v", asked, held)
				}
			}
			exec(t, holder, "commit; begin; "+held.statement)
			for i, asked := range modes {
				want := held.excludes[i] == 'X' && held.statement != ""
				require.Equal(t, want, isBlocked(t, near, "lock t in "+asked.name+" mode"), "%v after %v", asked, held)
			}
			exec(t, holder, "commit")
		}
	})
}

// isBlocked reports whether a statement has to wait for a lock. It needs virtual time.
func isBlocked(t *testing.T, conn *pgx.Conn, sql string) bool {
	t.Helper()
	_, err := conn.Exec(t.Context(), "begin; set local lock_timeout = 50; set local statement_timeout = 900; "+sql)
	require.Contains(t, []string{"", "55P03"}, sqlState(err), sql)
	exec(t, conn, "rollback")
	return err != nil
}

func TestReachOfTableLocks(t *testing.T) {
	virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		holder, other := connect(t, sim, 1), connect(t, sim, 2)
		exec(t, holder, `create view v as select * from t; create table c (id int references t); create table heir () inherits (c);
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
			exec(t, holder, "begin; savepoint s; lock "+c[0])
			assert.True(t, isBlocked(t, other, c[1]), c)
			exec(t, holder, "rollback to s")
			assert.False(t, isBlocked(t, other, c[1]), c)
			exec(t, holder, "rollback")
		}
		exec(t, holder, "begin; lock only c")
		assert.False(t, isBlocked(t, other, "table heir"))
	})
}

// Clients of all nodes draw numbers under a lock, and none of them gets an error.
func TestTableLockExcludes(t *testing.T) {
	for _, begin := range []string{
		"begin; lock t", "begin isolation level repeatable read; lock t", "begin; select from t; lock t in exclusive mode",
		"begin; lock t in share row exclusive mode; set transaction isolation level serializable",
	} {
		virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			var wg sync.WaitGroup
			for i := range 6 {
				conn := connect(t, sim, 1+i%3)
				wg.Go(func() { // ends after five transactions
					for range 5 {
						_, err := conn.Exec(context.Background(), begin+"; insert into t select max(id) + 1 from t; commit")
						assert.NoError(t, err, begin)
					}
				})
			}
			wg.Wait()
			require.Equal(t, "31", value(t, connect(t, sim, 1), "select max(id) from t"))
		})
	}
}

func TestStatementAfterATableLock(t *testing.T) {
	for node := 1; node <= 2; node++ {
		virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			holder := connect(t, sim, 1)
			exec(t, holder, "begin; lock t; insert into t values (2); alter table t add m int default 7")
			inserted := begun(connect(t, sim, node), "insert into t select max(id) + 1 from t")
			exec(t, holder, "commit")
			require.NoError(t, inserted())
			require.Equal(t, "7", value(t, holder, "select m from t where id = 3"))
		})
	}
}

// A writer that has begun on another node loses, whichever of the two ends first.
func TestTableLockAfterAWriter(t *testing.T) {
	for _, names := range [][2]string{{"t", "t"}, {"u", "u1"}, {"u1", "u"}} {
		for _, c := range [][2]string{{"", "commit"}, {"commit", "commit"}, {"commit", "lock " + names[0]}} {
			virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				holder, writer := connect(t, sim, 1), connect(t, sim, 2)
				exec(t, holder, "create table u (k int) partition by list (k); create table u1 partition of u default")
				exec(t, writer, "begin; insert into "+names[0]+" values (2)")
				exec(t, holder, fmt.Sprintf("begin; insert into %s values (3); lock %[1]s in share mode; %s", names[1], c[0]))
				_, err := writer.Exec(t.Context(), c[1])
				require.Equal(t, "40001", sqlState(err), "%v %v", names, c)
				require.Contains(t, fmt.Sprintf("%#v", err), "the lock of table")
				exec(t, holder, "commit")
			})
		}
	}
}

func TestTableLockNeedsAPrivilege(t *testing.T) {
	virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := connect(t, sim, 1)
		exec(t, conn, "create role r; grant select on t to r; set role r; lock t in access share mode")
		_, err := conn.Exec(t.Context(), "begin; lock t in share mode")
		require.Equal(t, "42501", sqlState(err))
	})
}

func TestTableLockGoesWithItsNode(t *testing.T) {
	virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		exec(t, connect(t, sim, 1), "begin; lock t")
		updated := begun(connect(t, sim, 2), "set lock_timeout = '20s'; update t set n = 1")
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
		{2, [2]string{"lock t", "lock u"}, [2]string{"lock u", "lock t"}},
		{2, [2]string{"lock u in share mode", "delete from u"}, [2]string{"lock u in share mode", "delete from u"}},
		{2, [2]string{"lock u", "select pg_advisory_xact_lock(1)"}, [2]string{"select pg_advisory_xact_lock(1)", "table u"}},
	} {
		virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			one, other := connect(t, sim, 1), connect(t, sim, c.node)
			exec(t, one, "create table u ()")
			exec(t, one, "set lock_timeout = '20s'; begin; "+c.first[0])
			exec(t, other, "begin; "+c.second[0])
			first := begun(one, c.first[1]+"; commit")
			<-time.After(2500 * time.Millisecond) // a long wait alone is no deadlock
			second := begun(other, c.second[1]+"; commit")
			require.ElementsMatch(t, []string{"", "40P01"}, []string{sqlState(first()), sqlState(second())}, c)
		})
	}
}

// While clients of all nodes write without a lock, nothing changes under a holder, which never fails.
func TestTableLockAmongWriters(t *testing.T) {
	virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		holder := connect(t, sim, 1)
		exec(t, holder, "create table u (n int)")
		var wg sync.WaitGroup
		defer wg.Wait()
		for node := 1; node <= 3; node++ {
			conn := connect(t, sim, node)
			wg.Go(func() { // ends after its statements
				for range 30 {
					_, err := conn.Exec(context.Background(), "insert into u values (1); select pg_sleep(0.001)")
					assert.Contains(t, []string{"", "40001"}, sqlState(err))
				}
			})
		}
		for range 10 {
			exec(t, holder, "select pg_sleep(0.002); begin; lock u in share mode")
			before := value(t, holder, "select count(*) from u")
			exec(t, holder, "select pg_sleep(0.005); update t set n = n + 1")
			assert.Equal(t, before, value(t, holder, "select count(*) from u"))
			exec(t, holder, "commit")
		}
	})
}

// A function's statement that has waited for a table sees what the holder has made of it.
func TestFunctionAfterATableLock(t *testing.T) {
	for _, count := range []string{"select count(*) into c from t", "execute 'select count(*) from t' into c"} {
		for node := 1; node <= 2; node++ {
			virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				holder := connect(t, sim, 1)
				exec(t, holder, "begin; lock t; insert into t values (2); alter table t alter id type bigint")
				counted := begun(connect(t, sim, node), "do $$ declare c int; begin "+count+"; assert c = 2; end $$")
				exec(t, holder, "commit")
				require.NoError(t, counted())
			})
		}
	}
}

func TestExceptionReleasesLocks(t *testing.T) {
	virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		exec(t, connect(t, sim, 1), `begin; do $$ begin lock t; perform pg_advisory_xact_lock(1); raise 'x';
			exception when raise_exception then null; end $$`)
		exec(t, connect(t, sim, 2), "set lock_timeout = 1000; table t; select pg_advisory_xact_lock(1)")
	})
}
