package cluster_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
)

// syncPair is a primary whose commits wait for its standby.
type syncPair struct {
	primary, standby *pgtest.Server
	truth            *sql.DB // the primary through pgx, its commits wait for nothing
}

// startSyncPair starts the two servers. Commits on the primary begin to wait with
// requireStandby.
func startSyncPair(t *testing.T) *syncPair {
	t.Helper()
	primary := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"max_prepared_transactions": "10"}})
	truth, err := sql.Open("pgx", drivertest.WithParams(primary.DSN(), "synchronous_commit=local"))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, truth.Close()) })
	_, err = truth.Exec("create table fenced (id int primary key)")
	require.NoError(t, err)
	return &syncPair{primary: primary, standby: primary.Standby(t), truth: truth}
}

// requireStandby makes commits wait for the standbys of a synchronous_standby_names.
func (p *syncPair) requireStandby(t *testing.T, names string) {
	t.Helper()
	require.NoError(t, p.primary.Set("synchronous_standby_names", names))
	// Commits wait once the checkpointer has read the setting, which it does before its next checkpoint.
	p.ask(t, "checkpoint")
	require.Eventually(t, func() bool {
		var synchronous bool
		err := p.truth.QueryRow("select exists (select from pg_stat_replication where sync_state in ('sync', 'quorum'))").Scan(&synchronous)
		return err == nil && synchronous == (names != "")
	}, time.Minute, 10*time.Millisecond)
}

// waiting returns when as many processes wait for the standby.
func (p *syncPair) waiting(t *testing.T, want int) {
	t.Helper()
	require.Eventually(t, func() bool {
		var n int
		err := p.truth.QueryRow("select count(*) from pg_stat_activity where wait_event = 'SyncRep'").Scan(&n)
		return err == nil && n == want
	}, 20*time.Second, time.Millisecond)
}

// rows counts the rows of fenced that have an id, on the primary.
func (p *syncPair) rows(t *testing.T, id int) (n int) {
	t.Helper()
	require.NoError(t, p.truth.QueryRow("select count(*) from fenced where id = $1", id).Scan(&n))
	return n
}

// ask runs a text on the primary and returns the first value of its answer.
func (p *syncPair) ask(t *testing.T, sql string) string {
	t.Helper()
	conn, err := p.truth.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	var results []*pgconn.Result
	err = conn.Raw(func(dc any) (err error) {
		results, err = dc.(*stdlib.Conn).Conn().PgConn().Exec(t.Context(), sql).ReadAll()
		return err
	})
	require.NoError(t, err, sql)
	if len(results) == 0 || len(results[0].Rows) == 0 {
		return ""
	}
	return string(results[0].Rows[0][0])
}

// until waits for an answer.
func (p *syncPair) until(t *testing.T, sql, want string) {
	t.Helper()
	require.Eventually(t, func() bool { return p.ask(t, sql) == want }, 20*time.Second, time.Millisecond, sql)
}

// open opens the primary as a cluster.
func (p *syncPair) open(t *testing.T, params string) *cluster.Cluster {
	t.Helper()
	longtest.CheckClock(t)
	config, err := cluster.ParseConfig(p.primary.DSN() + "&acquire_timeout=20s" + params)
	require.NoError(t, err)
	config.BeforeConnect = func(_ context.Context, config *pgx.ConnConfig) error {
		config.OnNotice = func(*pgconn.PgConn, *pgconn.Notice) {} // an application may have its own
		return nil
	}
	if config.Settings.CommitFence != "off" {
		require.NoError(t, cluster.InstallFence(t.Context(), config))
	}
	c, err := cluster.Open(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}
