package client_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

const (
	splitterDSN = "postgres://u@one:1/db?sslmode=disable"
	upsertRow   = "upsert into t values (1)"
)

func TestUpsertIsPreparedAndNeedsNoReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{}
		db := server.OpenAs(t, splitterDSN+"&max_conns_per_node=1", func(*driver.Config) {})
		for range 10 {
			require.ErrorIs(t, db.QueryRow(upsertRow).Scan(), sql.ErrNoRows) // an Exec without arguments gets no name
		}
		parses, _ := server.Counts(upsertRow)
		_, resets := server.Counts("reset all")
		assert.Equal(t, 1, parses)
		assert.Zero(t, resets)
	})
}

func TestLostUpsertInRunTxIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Fail: func(sql string, times int) string {
			if sql == upsertRow && times == 1 {
				return "EOF"
			}
			return ""
		}}
		calls, err := runTexts(t, server.Open(t), "insert a", upsertRow)
		require.NoError(t, err)
		require.Equal(t, 2, calls)
		require.Equal(t, []string{"insert a", upsertRow}, server.Rows())
	})
}

// XXA00 says that a transaction was committed, although its schema change has failed.
func TestErrorOfCommittedWorkIsNeverBare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		codes := map[string]string{addColumn: "XXA00"}
		db := openSplitters(t, func(_, sql string) string { return codes[sql] }, "engine=cockroachdb", "errors=unwrapped")
		_, err := db.Exec(addColumn)
		drivertest.RequireState(t, err, "XXA00")
		require.Equal(t, driver.Committed, driver.OutcomeOf(err))
	})
}

func TestUseOnAConnLastsForItsCheckout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, warnings := &drivertest.Splitter{}, make(chan string, 10)
		db := server.OpenAs(t, splitterDSN+"&max_conns_per_node=1", func(c *driver.Config) {
			c.Events.Warned = func(text string) { warnings <- text }
		})
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "use other")))
		require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "insert a")))
		require.NoError(t, conn.Close())
		require.Empty(t, warnings)

		for _, text := range []string{"insert b", "use other", "insert c"} {
			require.NoError(t, errorOnly(db.Exec(text)))
		}
		require.Equal(t, []string{"other: insert a", "insert b", "other: insert c"}, server.Rows())
		virtualtime.Sleep(time.Millisecond)
		require.Len(t, warnings, 1)
		require.Contains(t, <-warnings, "holds for only one of its connections")
	})
}

func TestChangefeedRowsComeAtOnce(t *testing.T) {
	for _, mode := range drivertest.ExecModes {
		for _, feed := range []string{"create changefeed for t", "experimental changefeed for t"} {
			synctest.Test(t, func(t *testing.T) {
				db := new(drivertest.Splitter).OpenAs(t, splitterDSN+"&default_query_exec_mode="+mode, func(*driver.Config) {})
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				rows, err := db.QueryContext(ctx, feed)
				require.NoError(t, err, "%s, %s", mode, feed)
				defer rows.Close()
				for _, want := range []string{"first", "second"} {
					var got string
					require.True(t, rows.Next())
					require.NoError(t, rows.Scan(&got))
					require.Equal(t, want, got)
				}
				require.NoError(t, ctx.Err())
				require.False(t, rows.Next())
				require.ErrorIs(t, rows.Err(), context.DeadlineExceeded)
			})
		}
	}
}
