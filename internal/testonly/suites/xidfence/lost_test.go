package xidfence_test

import (
	"context"
	"net"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// loseCommits loses the response to COMMIT, then COMMIT itself, and then delays it beyond the
// verdict. The transactions of begin add one row to t.
func loseCommits(t *testing.T, r *rig, truth server, begin func() *cluster.Session) {
	queryValue(t, truth, "delete from t")
	require.NoError(t, <-r.commit(t.Context(), t, begin(), faultproxy.CutReply))
	requireOutcome(t, cluster.DefinitelyAborted, <-r.commit(t.Context(), t, begin(), faultproxy.Cut))
	requireOutcome(t, cluster.DefinitelyAborted, <-r.abandon(t, begin()))
	r.proxy.Thaw()
	require.Equal(t, "1", queryValue(t, truth, count))
}

func TestLostCommits(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pg := startPostgres(t)
	queryValue(t, pg, "create table other (id int); create function f() returns int language sql as 'insert into t values (1) returning id'")
	queryValue(t, pg, "create view v as select f(); create role writer; grant all on t to writer")
	for name, texts := range map[string][]string{
		"insert":           {insert},
		"view":             {"select * from v"},
		"function":         {"select f()"},
		"no rows at first": {"delete from t where false", insert},
		"savepoint":        {"savepoint a", insert, "select 1/0", "rollback to a", insert},
		"SET TRANSACTION":  {"lock table t", "set transaction isolation level serializable", insert},
		"made read-only":   {insert, "set transaction read only"},
		"asynchronous":     {"set local synchronous_commit = off", insert},
		"settings":         {"set local datestyle = german", "set local timezone = 'Asia/Tokyo'", "set local role writer", insert},
		"several commands": {insert + "; select 1"},
		"block":            {"do 'begin perform f(); end'"},
		"held cursor":      {"declare c cursor with hold for select f()"},
		"commit and chain": {"select 1", "commit and chain", insert},
		"rollback, begin":  {insert, "rollback; begin", insert},
		"deallocate":       {"delete from t where false", "deallocate all", insert},
	} {
		t.Run(name, func(t *testing.T) {
			r := open(t, "", pg)
			loseCommits(t, r, pg, func() *cluster.Session { return r.begin(t, texts...) })
		})
	}
	t.Run("commit and chain after a write", func(t *testing.T) {
		queryValue(t, pg, "delete from t")
		r := open(t, "", pg)
		texts := []string{"insert into other values (1)", "commit and chain", insert}
		require.NoError(t, <-r.commit(t.Context(), t, r.begin(t, texts...), faultproxy.CutReply))
		// The fence rules out the second transaction, but the first one is committed.
		requireOutcome(t, cluster.CommitSent, <-r.commit(t.Context(), t, r.begin(t, texts...), faultproxy.Cut))
		require.Equal(t, "1", queryValue(t, pg, count))
	})
	t.Run("another transaction on pgx's connection", func(t *testing.T) {
		r := open(t, "", pg)
		chain := func(command string) *cluster.Session {
			s := r.begin(t)
			conn, err := s.Conn(t.Context())
			require.NoError(t, err)
			_, err = s.Exec(t.Context(), "insert into other values (1)", nil)
			require.NoError(t, err)
			_, err = conn.Exec(t.Context(), command+" and chain")
			require.NoError(t, err)
			_, err = conn.CopyFrom(t.Context(), pgx.Identifier{"t"}, []string{"id"}, pgx.CopyFromRows([][]any{{1}}))
			require.NoError(t, err)
			return s
		}
		loseCommits(t, r, pg, func() *cluster.Session { return chain("rollback") })
		require.NoError(t, <-r.commit(t.Context(), t, chain("commit"), faultproxy.CutReply))
		// As above, the first transaction is committed.
		requireOutcome(t, cluster.CommitSent, <-r.commit(t.Context(), t, chain("commit"), faultproxy.Cut))
		require.Equal(t, "2", queryValue(t, pg, count))
	})
	t.Run("PgBouncer", func(t *testing.T) {
		r := open(t, "", pg.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction"}}))
		bystander := r.begin(t, "insert into other values (1)")
		loseCommits(t, r, pg, func() *cluster.Session { return r.begin(t, insert) })
		require.NoError(t, bystander.Commit(t.Context()))
	})
	t.Run("NOTIFY", func(t *testing.T) {
		r := open(t, "", pg)
		listener, err := pgx.Connect(t.Context(), pg.DSN())
		require.NoError(t, err)
		defer listener.Close(t.Context())
		_, err = listener.Exec(t.Context(), "listen c")
		require.NoError(t, err)
		requireOutcome(t, cluster.DefinitelyAborted, <-r.abandon(t, r.begin(t, "notify c, 'lost'")))
		r.proxy.Thaw()
		require.NoError(t, <-r.commit(t.Context(), t, r.begin(t, "select pg_notify('c', 'sent')"), faultproxy.CutReply))
		n, err := listener.WaitForNotification(t.Context())
		require.NoError(t, err)
		require.Equal(t, "sent", n.Payload)
	})
}

func TestPrivileges(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pg := startPostgres(t)
	queryValue(t, pg, "create role app login; grant all on t to app")
	for _, revoke := range []string{"", "revoke execute on function pg_control_system, pg_logical_emit_message(bool, text, text) from public"} {
		if pg.Major() >= 17 && revoke != "" {
			revoke = "revoke execute on function pg_control_system, pg_logical_emit_message(bool, text, text, bool) from public"
		}
		queryValue(t, pg, revoke)
		r := open(t, "&user=app", pg)
		loseCommits(t, r, pg, func() *cluster.Session { return r.begin(t, insert) })
	}

	queryValue(t, pg, "revoke execute on function pg_terminate_backend from public")
	r := open(t, "&user=app&fence_resolve_timeout=300ms", pg)
	err := <-r.abandon(t, r.begin(t, insert))
	requireOutcome(t, cluster.CommitSent, err)

	queryValue(t, pg, "revoke execute on function txid_status from public")
	require.ErrorContains(t, open(t, "&user=app", pg).Ping(t.Context()), "commit_fence=xid can't use transaction IDs")
	r = open(t, "&user=app&commit_fence=auto", pg)
	requireOutcome(t, cluster.CommitSent, <-r.commit(t.Context(), t, r.begin(t, insert), faultproxy.CutReply))
	nodes, err := r.CheckFence(t.Context())
	require.NoError(t, err)
	require.ErrorContains(t, nodes[0].Err, "txid_status")
}

func TestAuto(t *testing.T) {
	longtest.NeedsRealTime(t) // its proxy listens on TCP
	t.Parallel()
	pg := startPostgres(t)
	check := func(mode string, alone cluster.Outcome) {
		r := open(t, "&commit_fence="+mode, pg)
		loseCommits(t, r, pg, func() *cluster.Session { return r.begin(t, insert) })
		nodes, err := r.CheckFence(t.Context())
		require.NoError(t, err)
		require.True(t, nodes[0].ByID)
		require.Equal(t, alone == cluster.Committed, nodes[0].Autocommit)

		s := r.NewSession()
		defer s.Release()
		r.at("lose this", faultproxy.CutReply, 1)
		_, err = s.Exec(t.Context(), "insert into t values (length($1))", []any{"lose this"})
		requireOutcome(t, alone, err)
	}
	check("auto", cluster.CommitSent)
	require.NoError(t, cluster.InstallFence(t.Context(), configure(t, "&commit_fence=auto", pg.Addr())))
	check("auto", cluster.Committed)
	check("xid", cluster.CommitSent)
	require.Equal(t, "1", queryValue(t, pg, "select count(*) from anywriter.fence"), "only the autocommit statement has a row")
}

func TestOtherEngines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, name := range []string{"mesh", "independent", "pglogical", "spock", "pgd", "cockroachdb", "yugabyte", "dsql"} {
			config := configure(t, "&commit_fence=auto&engine="+name, "127.0.0.1:1")
			config.DialFunc = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
			c, err := cluster.Open(t.Context(), config)
			require.NoError(t, err)
			c.Close()
			config.Settings.CommitFence = "xid"
			_, err = cluster.Open(t.Context(), config)
			require.ErrorContains(t, err, "commit_fence=xid decides nothing with engine="+name)
		}
	})
}

func TestLogicalReplication(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pg := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"wal_level": "logical"}})
	queryValue(t, pg, "create table t (id int)")
	r := open(t, "", pg)
	records := r.at("pg_logical_emit_message(", faultproxy.Observe, -1)
	loseCommits(t, r, pg, func() *cluster.Session { return r.begin(t, insert) })
	require.Empty(t, records.Hits(), "consumers of the log would receive them")

	require.NoError(t, cluster.InstallFence(t.Context(), configure(t, "", pg.Addr())))
	require.NoError(t, open(t, "&commit_fence=auto", pg).begin(t, insert).Commit(t.Context()))
	require.Equal(t, "1", queryValue(t, pg, "select count(*) from anywriter.fence"))

	queryValue(t, pg, "update pg_extension set extname = 'pglogical'") // by which a mesh is recognised
	require.ErrorContains(t, open(t, "", pg).Ping(t.Context()), "they decide nothing on engine pglogical")
	r = open(t, "&commit_fence=auto", pg)
	requireOutcome(t, cluster.CommitSent, <-r.commit(t.Context(), t, r.begin(t, insert), faultproxy.CutReply))
}
