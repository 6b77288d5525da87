//go:build unix

package pgpool

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// Pgpool-II takes a session that pg_terminate_backend has ended for a failure of its server.
func TestNoSessionIsEnded(t *testing.T) {
	parallel(t)
	for name, c := range map[string]struct {
		pgpool pgtest.PgpoolOptions
		params []string
		want   cluster.Outcome
	}{
		"xid":                  {unbalanced, []string{"commit_fence=xid"}, cluster.CommitSent},
		"auto without a table": {unbalanced, []string{"commit_fence=auto", "fence_table=public.absent"}, cluster.CommitSent},
		"auto with balancing":  {streaming, []string{"commit_fence=auto"}, cluster.CommitSent},
		"auto in native mode":  {native, []string{"commit_fence=auto", "fence_table=public.absent"}, cluster.CommitSent},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRig(t, c.pgpool)
			proxy, addr := startProxy(t, r.Addr())
			s := beginInsert(t, open(t, addr, append(c.params, "fence_resolve_timeout=1s")...))

			held := proxy.MustAdd(atText("commit\x00", faultproxy.Hold))
			defer proxy.Thaw()
			ctx, cancel := context.WithTimeout(t.Context(), hang)
			defer cancel()
			go func() { // ends with ctx
				defer cancel()
				select {
				case <-held.Done():
				case <-ctx.Done():
				}
			}()
			err := s.Commit(ctx)

			require.NotContains(t, r.first.Log(), "terminating connection")
			r.requireAttached(t)
			require.Equal(t, c.want, cluster.OutcomeOf(err), "%v", err)
		})
	}
}

func TestLostResponseIsResolved(t *testing.T) {
	parallel(t)
	for name, c := range map[string]struct {
		pgpool pgtest.PgpoolOptions
		fence  string
	}{
		"xid":          {unbalanced, "xid"},
		"table":        {unbalanced, "table"},
		"native table": {native, "table"},
		"native auto":  {native, "auto"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRig(t, c.pgpool)
			if c.pgpool.Native {
				queryValue(t, r.first.Addr(), "do 'begin for i in 1..50 loop perform txid_current(); commit; end loop; end'")
			} else {
				require.NoError(t, r.second.DelayReplay(time.Hour))
			}
			proxy, addr := startProxy(t, r.Addr())
			db := open(t, addr, "commit_fence="+c.fence, "fence_resolve_timeout=1m")
			s := beginInsert(t, db)

			lost := proxy.MustAdd(faultproxy.Rule{Direction: faultproxy.ToClient, Type: 'C', Action: faultproxy.Cut, Place: faultproxy.Before, Match: isCommitTag})
			require.NoError(t, s.Commit(t.Context()))
			require.Equal(t, 1, lost.Fired())
			_, err := db.Exec("insert into t values (2)")
			require.NoError(t, err)

			require.Equal(t, "2", queryValue(t, r.first.Addr(), "select count(*) from t"))
			if c.pgpool.Native {
				require.Equal(t, "2", queryValue(t, r.second.Addr(), "select count(*) from t"))
			}
			r.requireAttached(t)
		})
	}
}

func isCommitTag(m faultproxy.Message) bool { return string(m.Bytes[5:]) == "COMMIT\x00" }

// The fence's queries could reach a standby that lags, or a server with other transaction IDs.
func TestFenceIsRefused(t *testing.T) {
	parallel(t)
	for name, c := range map[string]struct {
		pgpool pgtest.PgpoolOptions
		fences []string
		advice string
	}{
		"streaming": {streaming, []string{"table", "xid"}, "load_balance_mode"},
		"native":    {native, []string{"xid"}, "commit_fence=table"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := startRig(t, c.pgpool)
			for _, fence := range c.fences {
				_, err := open(t, r.Addr(), "commit_fence="+fence).Exec("insert into t values (1)")
				require.ErrorAs(t, err, new(*cluster.FenceError), fence)
				require.ErrorContains(t, err, c.advice)
			}
			_, err := open(t, r.Addr(), "commit_fence=auto").Exec("insert into t values (1)")
			require.NoError(t, err)
		})
	}
}

// In native mode Pgpool-II begins a transaction of its own for a write, and leaves it open after an error
// if another statement shares the flush. The driver adds statements to flushes.
func TestAutocommitLeavesNoTransactionOpen(t *testing.T) {
	parallel(t)
	r := startRig(t, native)
	queryValue(t, r.Addr(), "create function add(id int) returns int language sql as 'insert into t values (id) returning id'")
	// A prober's check of the fence opens a transaction for a moment. One that a statement has left stays open.
	noneIsOpen := func() bool {
		return queryValue(t, r.first.Addr(), "select count(*) from pg_stat_activity where state like 'idle in%'") == "0"
	}
	for _, fence := range []string{"off", "table"} {
		for _, ctx := range []context.Context{t.Context(), cluster.WithCausality(t.Context(), new(cluster.Token))} {
			queryValue(t, r.Addr(), "delete from t")
			conn, err := open(t, r.Addr(), "commit_fence="+fence).Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			for _, step := range []struct {
				sql   string
				fails bool
			}{
				{"insert into t values (1)", false},
				{"insert into t values (1)", true},
				{"select add(2)", false},
				{"select add(2)", true},
				{"select id from t for update", false},
				{"update t set n = 1", false},
			} {
				_, err := conn.ExecContext(ctx, step.sql)
				require.Equal(t, step.fails, err != nil, "%s: %s: %v", fence, step.sql, err)
				require.Eventually(t, noneIsOpen, hang, 10*time.Millisecond, "%s: %s", fence, step.sql)
			}
			require.Equal(t, "2", queryValue(t, r.second.Addr(), "select sum(n) from t"))
		}
	}
}
