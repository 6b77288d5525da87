package sql_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestLocksShowWhoWaitsForWhom(t *testing.T) {
	for _, c := range []struct {
		sql, kind string
		holder    int // the waiter is on node 1
	}{
		{"update t set n = 2", "transactionid", 1},
		{"lock table t", "relation", 1},
		{"lock table t", "relation", 2},
		{"select pg_advisory_xact_lock(7)", "advisory", 1},
		{"select pg_advisory_xact_lock(7)", "advisory", 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			sim, watcher, _, _ := simbed.Trio(t, simnode.Config{InMemory: true})
			holder, waiter := simbed.Connect(t, sim, c.holder), simbed.Connect(t, sim, 1)
			pid, blocker := simbed.Value(t, waiter, "select pg_backend_pid()"), simbed.Value(t, holder, "select pg_backend_pid()")
			simbed.Exec(t, watcher, "create table t as select 1 n")
			simbed.Exec(t, holder, "begin; "+c.sql)
			done := make(chan error, 1)
			// Ends when the holder rolls back.
			go func() {
				_, err := waiter.Exec(t.Context(), "begin; "+c.sql+"; rollback")
				done <- err
			}()
			time.Sleep(100 * time.Millisecond)
			require.Equal(t, pid+" "+c.kind+" Lock {"+blocker+"}", simbed.Value(t, watcher, `
				select string_agg(concat_ws(' ', pid, locktype, wait_event_type, pg_blocking_pids(pid)), ';')
				from pg_locks join pg_stat_activity using (pid) where not granted`))
			require.Equal(t, "t f", simbed.Value(t, watcher, fmt.Sprintf(`select concat_ws(' ',
				pg_isolation_test_session_is_blocked(%s, '{%s}'), pg_isolation_test_session_is_blocked(%[1]s, '{%[1]s}'))`, pid, blocker)))
			simbed.Exec(t, holder, "rollback")
			require.NoError(t, <-done)
			require.Equal(t, "0", simbed.Value(t, watcher, "select count(*) from pg_locks where pid is distinct from pg_backend_pid()"))
		})
	}
}
