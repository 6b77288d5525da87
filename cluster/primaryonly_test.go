package cluster_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// hiddenWrites has a table, and a function and a view that write to it while their
// texts look like reads.
const hiddenWrites = `create table entries (way text);
	create function log(text, text) returns int language sql as 'insert into entries values ($1) returning 1';
	create view logged as select log('view', '');
	create view log_end as select pg_current_wal_lsn()`

func TestFunctionsThatOnlyAPrimaryRuns(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	require.NoError(t, errorOnly(drivertest.OpenDSN(t, primary.DSN()).Exec(hiddenWrites)))
	standby := primary.Standby(t)
	virtualtime.Test(t, func(t *testing.T) { // a slow standby would lose its reads to the primary
		db, log := drivertest.OpenRoles(t, drivertest.Listed([]*pgtest.Server{primary, standby}, "read_from=prefer_replicas", "probe_interval=1m"))
		require.Eventually(t, func() bool {
			nodes := drivertest.ClusterOf(t, db).Stats().Nodes
			return nodes[0].GetsWrites && nodes[1].GetsReads
		}, time.Minute, 5*time.Millisecond)
		for _, text := range []string{"select pg_current_wal_lsn()", "select pg_walfile_name('0/1000001')", "select pg_current_wal_insert_lsn()"} {
			assert.NoError(t, errorOnly(db.Exec(text)), text)
		}
		assert.Zero(t, log.Retries("NotWritable"), "the standby was asked first")
		assert.NoError(t, errorOnly(db.Exec("select * from log_end")))
		assert.NoError(t, errorOnly(db.ExecContext(driver.WithReadOnly(t.Context()), "select pg_current_wal_flush_lsn()")))
		var onStandby bool
		require.NoError(t, db.QueryRow("select pg_is_in_recovery() or pg_current_wal_lsn() is null").Scan(&onStandby))
		assert.True(t, onStandby, "a text for both kinds of server")
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
	})
}

func TestTokenAdvancesAfterAHiddenWrite(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	require.NoError(t, errorOnly(drivertest.OpenDSN(t, primary.DSN()).Exec(hiddenWrites)))
	standby := primary.Standby(t)
	for _, params := range [][]string{{"read_from=prefer_replicas"}, {}, {"default_query_exec_mode=simple_protocol"}} {
		db := drivertest.OpenDSN(t, drivertest.Listed([]*pgtest.Server{primary, standby}, params...))
		drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
		inTx := func(last func(context.Context) context.Context) func(context.Context, string) error {
			return func(ctx context.Context, text string) error {
				return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error { return errorOnly(tx.ExecContext(last(ctx), text)) })
			}
		}
		for way, run := range map[string]func(context.Context, string) error{
			"Exec":  func(ctx context.Context, text string) error { return errorOnly(db.ExecContext(ctx, text)) },
			"Query": func(ctx context.Context, text string) error { return db.QueryRowContext(ctx, text).Scan(new(int)) },
			"WithReadOnly": func(ctx context.Context, text string) error {
				return errorOnly(db.ExecContext(driver.WithReadOnly(ctx), text))
			},
			"RunTx":      inTx(func(ctx context.Context) context.Context { return ctx }),
			"WithCommit": inTx(driver.WithCommit),
			"batch": func(ctx context.Context, text string) error {
				var batch pgx.Batch
				batch.Queue(text)
				return drivertest.ClusterOf(t, db).SendBatch(ctx, &batch).Close()
			},
		} {
			for _, text := range []string{"select * from logged", "select log('call', '')", "select 1"} {
				if text == "select 1" && (way == "batch" || len(params) > 0) {
					continue // the server can't be asked in the same flush
				}
				var token, empty driver.Token
				require.NoError(t, run(driver.WithCausality(t.Context(), &token), text))
				assert.Equal(t, text == "select 1", token.String() == empty.String(), "%v, %s: %s", params, way, text)
			}
		}
		rows, err := db.QueryContext(driver.WithCausality(t.Context(), new(driver.Token)), "select way from entries where false")
		require.NoError(t, err)
		columns, err := rows.Columns()
		require.NoError(t, errors.Join(err, rows.Close()))
		require.Equal(t, []string{"way"}, columns)
	}
}
