package cluster_test

import (
	"context"
	"database/sql"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// TestTransactionTimeouts holds that a transaction which the server has ended for its
// slowness runs once, and that the error has the server's code, wherever it comes.
func TestTransactionTimeouts(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table slow (id int)")
	for setting, code := range map[string]string{"transaction_timeout": "25P04", "idle_in_transaction_session_timeout": "25P03"} {
		if code == "25P04" && server.Major() < 17 {
			continue
		}
		db := drivertest.OpenDSN(t, drivertest.WithParams(server.DSN(), setting+"=300ms"))
		// The driver tests a connection that was idle for a second before it sends COMMIT.
		for _, idle := range []string{"0.4", "1.1"} {
			for way, end := range map[string]func(context.Context, *sql.Tx) error{
				"statement": func(ctx context.Context, tx *sql.Tx) error { return errorOnly(tx.ExecContext(ctx, "select 1")) },
				"COMMIT":    func(context.Context, *sql.Tx) error { return nil },
				"WithCommit": func(ctx context.Context, tx *sql.Tx) error {
					return errorOnly(tx.ExecContext(driver.WithCommit(ctx), "select 1"))
				},
			} {
				t.Run(code+"/"+idle+"/"+way, func(t *testing.T) {
					t.Parallel()
					runs := 0
					options := &driver.TxOptions{MaxAttempts: 2}
					err := driver.RunTx(t.Context(), db, options, func(ctx context.Context, tx *sql.Tx) error {
						runs++
						if _, err := tx.ExecContext(ctx, "insert into slow values (1)"); err != nil {
							return err
						}
						drivertest.Control(t, server, "select pg_sleep("+idle+")::text")
						return end(ctx, tx)
					})
					require.Equal(t, 1, runs, "%v", err)
					drivertest.RequireState(t, err, code)
					require.False(t, driver.IsRetryable(err))
				})
			}
		}
	}
}

func TestTransactionTimeoutInAStatement(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		var runs atomic.Int64
		db := cannedPair(t, func(_ int, sql string) string {
			if !strings.Contains(sql, "7") {
				return ""
			}
			runs.Add(1)
			return "25P04"
		}, nil)
		for way, run := range commitWays(t, db) {
			if way == "autocommit" || way == "RunTx" {
				runs.Store(0)
				drivertest.RequireState(t, run("select 7"), "25P04")
				assert.EqualValues(t, 1, runs.Load(), way)
			}
		}
	})
}
