//go:build unix

package pgpool

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// Pgpool-II answers the Close of a name that it doesn't know at once, ahead of earlier commands.
func TestStatementsAfterADuplicateKey(t *testing.T) {
	parallel(t)
	r := startRig(t, unbalanced)
	for name, addr := range map[string]string{
		"one server":       pgtest.StartPgpool(t, pgtest.PgpoolOptions{}, r.first).Addr(),
		"unused standby":   r.Addr(),
		"reads on standby": pgtest.StartPgpool(t, streaming, r.first, r.second).Addr(),
	} {
		for _, key := range []string{"pooler_statements=unnamed", "pooler_statements=named"} {
			t.Run(name+"/"+key, func(t *testing.T) {
				queryValue(t, r.first.Addr(), "truncate t; insert into t values (1)")
				db := open(t, addr, "max_conns_per_node=1", "retry_max_attempts=1", key) // a retry would hide the broken connection
				for id := 2; id < 5; id++ {
					tx, err := db.Begin()
					require.NoError(t, err)
					_, err = tx.Exec("insert into t values ($1)", 1)
					drivertest.RequireState(t, err, "23505")
					_, err = tx.Exec("insert into t values ($1)", id)
					drivertest.RequireState(t, err, "25P02")
					require.NoError(t, tx.Rollback())

					tx, err = db.Begin()
					require.NoError(t, err)
					_, err = tx.Exec(fmt.Sprintf("insert into t values ($1, %d)", id), id)
					require.NoError(t, err)
					require.NoError(t, tx.Commit())
				}
				require.Equal(t, "4", queryValue(t, r.first.Addr(), "select count(*) from t"))
			})
		}
	}
}

// By the extended protocol, Pgpool-II can drop the error of an implicit commit.
func TestDeferredKeyInAnExecWithoutArguments(t *testing.T) {
	parallel(t)
	r := startRig(t, streaming)
	const insert = "insert into deferred values (1)"
	queryValue(t, r.first.Addr(), "create table deferred (id int unique deferrable initially deferred); "+insert+
		"; create procedure add_deferred() language sql as '"+insert+"'")
	writes := []string{insert, "do 'begin " + insert + "; end'", "call add_deferred()", "explain analyze " + insert}
	for name, addr := range map[string]string{
		"reads on the standby": r.Addr(),
		"reads on either":      pgtest.StartPgpool(t, pgtest.PgpoolOptions{}, r.first, r.second).Addr(),
		"unused standby":       pgtest.StartPgpool(t, unbalanced, r.first, r.second).Addr(),
	} {
		for _, mode := range drivertest.ExecModes {
			t.Run(name+"/"+mode, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), hang)
				defer cancel()
				for range 3 { // each session draws its server for reads
					db := open(t, addr, "default_query_exec_mode="+mode)
					for _, write := range slices.Repeat(writes, 3) {
						_, err := db.ExecContext(ctx, write)
						require.Error(t, err, write)
						drivertest.RequireState(t, err, "23505")
					}
					require.NoError(t, db.Close())
				}
			})
		}
	}
}

func TestDeferredKeyInABlockBehindBouncerAndPgpool(t *testing.T) {
	parallel(t)
	r := startRig(t, streaming)
	queryValue(t, r.first.Addr(), "create table deferred (id int unique deferrable initially deferred); insert into deferred values (1)")
	db := open(t, r.first.Bouncer(t, pgtest.BouncerOptions{Backend: r.Addr()}).Addr())
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	for range 10 {
		_, err := db.ExecContext(ctx, "do 'begin insert into deferred values (1); end'")
		drivertest.RequireState(t, err, "23505")
	}
}

// After a write, Pgpool-II prepares the transaction's reads again on the primary, with their present columns.
func TestChangedColumnOfAStatementFromTheStandby(t *testing.T) {
	parallel(t)
	r := startRig(t, streaming)
	const read = "select n from t where id = $1"
	queryValue(t, r.first.Addr(), "alter table t alter n type bigint; insert into t values (1, 7)")
	drivertest.Replicated(t, r.second, "select n from t", "7")
	db := open(t, r.Addr(), "max_conns_per_node=1")
	var n float64
	require.NoError(t, db.QueryRow(read, 1).Scan(&n))
	queryValue(t, r.first.Addr(), "alter table t alter n type float8")
	tx, err := db.Begin()
	require.NoError(t, err)
	defer tx.Rollback()
	_, err = tx.Exec("insert into t values ($1)", 2)
	require.NoError(t, err)
	require.NoError(t, tx.QueryRow(read, 1).Scan(&n))
	require.EqualValues(t, 7, n)
}

// Pgpool-II passes a login's parameters on to its servers, so the full reset loses nothing.
func TestRawUseGetsTheFullReset(t *testing.T) {
	parallel(t)
	r := startRig(t, streaming)
	queryValue(t, r.first.Addr(), "create function hide() returns text language sql as $$ select set_config('work_mem', '1MB', false) $$")
	db := open(t, r.Addr(), "max_conns_per_node=1", "timezone=Asia/Tokyo")
	var conns []*pgx.Conn
	for range 2 {
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		require.NoError(t, driver.WithPgx(t.Context(), conn, func(pc *pgx.Conn) error {
			conns = append(conns, pc)
			var settings string // hide is volatile, so the query runs on the primary
			err := pc.QueryRow(t.Context(), "select current_setting('work_mem') || current_setting('TimeZone') || hide()").Scan(&settings)
			require.Equal(t, "4MBAsia/Tokyo1MB", settings)
			return err
		}))
		require.NoError(t, conn.Close())
	}
	require.Same(t, conns[0], conns[1])
}

// Pgpool-II would answer a Close that follows a Parse first.
func TestBatchOfNewTextsWithNames(t *testing.T) {
	parallel(t)
	r := startRig(t, unbalanced)
	pool := drivertest.ClusterOf(t, open(t, r.Addr(), oneConn, "pooler_statements=named", "retry_max_attempts=1"))
	ctx, cancel := context.WithTimeout(t.Context(), hang)
	defer cancel()
	const entries = 3
	id := 0
	for writes := range 1 << entries { // each bit makes one entry a write
		var batch pgx.Batch
		for i := range entries {
			id++
			if writes>>i&1 == 1 {
				batch.Queue(fmt.Sprintf("insert into t values ($1, %d)", id), id)
			} else {
				batch.Queue(fmt.Sprintf("select n + %d from t where id = $1", id), id)
			}
		}
		require.NoError(t, pool.SendBatch(ctx, &batch).Close(), "%03b", writes)
	}
	require.Equal(t, fmt.Sprint(id/2), queryValue(t, r.first.Addr(), "select count(*) from t"))
}
