package cluster_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
)

// commitWays are the ways in which a statement can be committed.
func commitWays(t *testing.T, db *sql.DB) map[string]func(text string, args ...any) error {
	inTx := func(last func(context.Context) context.Context) func(string, ...any) error {
		return func(text string, args ...any) error {
			return driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
				return errorOnly(tx.ExecContext(last(ctx), text, args...))
			})
		}
	}
	return map[string]func(string, ...any) error{
		"autocommit": func(text string, args ...any) error { return errorOnly(db.Exec(text, args...)) },
		"RunTx":      inTx(func(ctx context.Context) context.Context { return ctx }),
		"WithCommit": inTx(driver.WithCommit),
		"as text": func(text string, args ...any) error {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "begin")))
			require.NoError(t, errorOnly(conn.ExecContext(t.Context(), text, args...)))
			return errorOnly(conn.ExecContext(t.Context(), "commit"))
		},
		"batch": func(text string, args ...any) error {
			var batch pgx.Batch
			batch.Queue(text, args...)
			return drivertest.ClusterOf(t, db).SendBatch(t.Context(), &batch).Close()
		},
	}
}

// TestErrorAtCommit has a deferred trigger fail the commit. A server that commits on others
// first, as Citus does, reports their faults in the same way. The sequence counts the runs.
func TestErrorAtCommit(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		control := drivertest.OpenShared(t)
		require.NoError(t, errorOnly(control.Exec(`drop schema if exists late cascade; create schema late;
		create table late.t (code text); create sequence late.runs; select nextval('late.runs');
		create function late.fail() returns trigger language plpgsql as $$ begin
			perform nextval('late.runs'); raise exception 'too late' using errcode = new.code; end $$;
		create constraint trigger late after insert on late.t initially deferred for each row execute function late.fail()`)))
		runs := func() (n int) {
			require.NoError(t, control.QueryRow("select last_value from late.runs").Scan(&n))
			return n
		}
		for _, mode := range []string{"cache_statement", "exec", "simple_protocol"} {
			for way, run := range commitWays(t, drivertest.OpenShared(t, "default_query_exec_mode="+mode)) {
				for code, want := range map[string]driver.Outcome{
					"XX000": driver.CommitSent, "XX001": driver.CommitSent, "58030": driver.CommitSent,
					"HV000": driver.CommitSent, "ZZ999": driver.DefinitelyAborted, "45000": driver.DefinitelyAborted,
					"57014": driver.DefinitelyAborted, "XXA00": driver.CommitSent,
					"23505": driver.DefinitelyAborted, "P0001": driver.DefinitelyAborted, "22012": driver.DefinitelyAborted,
				} {
					before := runs()
					err := run("insert into late.t values ($1)", code)
					drivertest.RequireState(t, err, code)
					assert.Equal(t, want, driver.OutcomeOf(err), "%s, %s: %v", mode, way, err)
					assert.Equal(t, before+1, runs(), "%s, %s, %s", mode, way, code)
				}
			}
		}
	})
}
