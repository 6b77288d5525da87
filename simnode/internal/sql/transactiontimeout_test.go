package sql_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// timeouts are sessions that begin with a transaction_timeout of 1 s. PostgreSQL 17 and 18 end them so too.
var timeouts = []struct {
	name    string
	queries []string      // errors other than FATAL are ignored; the client is silent afterwards
	code    string        // ends the session; "" if it lasts
	after   time.Duration // from the first query
	rows    string        // that table t has then
}{
	{"a statement", []string{"insert into t select 1 from pg_sleep(2)"}, "25P04", time.Second, "0"},
	{"short statements", []string{"begin", "insert into t values (1)", "select pg_sleep(0.6)", "select pg_sleep(0.6)"}, "25P04", time.Second, "0"},
	{"one query", []string{"select pg_sleep(0.6); select pg_sleep(0.6)"}, "25P04", time.Second, "0"},
	{"idle in a transaction", []string{"select pg_sleep(0.5)", "begin"}, "25P04", 1500 * time.Millisecond, "0"},
	{"short transactions", []string{"insert into t select 1 from pg_sleep(0.6)", "insert into t select 2 from pg_sleep(0.6)"}, "", 0, "2"},
	{"a chain", []string{"begin", "insert into t select 1 from pg_sleep(0.5)", "commit and chain"}, "25P04", 1500 * time.Millisecond, "1"},
	{"a procedure's commits", []string{"do $$ begin for i in 1..3 loop insert into t select i from pg_sleep(0.6); commit; end loop; end $$"}, "", 0, "3"},
	{"a handler", []string{"do $$ begin perform pg_sleep(2); exception when others or query_canceled then insert into t values (1); end $$"}, "25P04", time.Second, "0"},
	{"a deferred trigger", []string{"begin", "insert into t values (-1)", "commit"}, "25P04", time.Second, "0"},
	{"a failed block", []string{"begin", "select 1 / 0"}, "", 0, "0"},
	{"a block that failed at once", []string{"begin", "selec"}, "", 0, "0"},
	{"a failed savepoint", []string{"begin", "savepoint s", "select 1 / 0", "rollback to s", "set lock_timeout = 1"}, "", 0, "0"},
	{"set after an error", []string{"begin", "savepoint s", "select 1 / 0", "rollback to s", "set transaction_timeout = 500"}, "25P04", 500 * time.Millisecond, "0"},
	{"a rollback to a savepoint", []string{"begin", "savepoint s", "rollback to s"}, "25P04", time.Second, "0"},
	{"a caught error", []string{"begin", "do $$ begin perform 1 / 0; exception when others then end $$"}, "25P04", time.Second, "0"},
	{"reset", []string{"set transaction_timeout = 0", "begin", "select pg_sleep(0.5)", "reset transaction_timeout"}, "25P04", 1500 * time.Millisecond, "0"},
	{"a longer value", []string{"begin", "set local transaction_timeout = '3s'"}, "25P04", time.Second, "0"},
	{"a shorter value", []string{"begin", "set transaction_timeout = '100ms'"}, "25P04", time.Second, "0"},
	{"off", []string{"begin", "set local transaction_timeout = 0"}, "", 0, "0"},
	{"off and on", []string{"begin", "set transaction_timeout = 0", "select pg_sleep(1.5)", "select set_config('transaction_timeout', '500', true)"}, "25P04", 2 * time.Second, "0"},
	{"off despite a rollback", []string{"begin", "savepoint s", "set transaction_timeout = 0", "rollback to s"}, "", 0, "0"},
	{"a shorter statement_timeout", []string{"set statement_timeout = 500", "select pg_sleep(2)"}, "", 0, "0"},
	{"an equal statement_timeout", []string{"set statement_timeout = 1000", "select pg_sleep(2)"}, "25P04", time.Second, "0"},
	{"a shorter idle timeout", []string{"set idle_in_transaction_session_timeout = 500", "begin"}, "25P03", 500 * time.Millisecond, "0"},
	{"an equal idle timeout", []string{"set idle_in_transaction_session_timeout = 1000", "begin"}, "25P04", time.Second, "0"},
}

const timeoutSchema = `create table t (n int); create role app login superuser; alter role app set transaction_timeout = '1s';
	create function slow() returns trigger language plpgsql as 'begin perform pg_sleep(2); return null; end';
	create constraint trigger slow after insert on t initially deferred for each row when (new.n < 0) execute function slow()`

// sessionEnd runs queries, and then waits for a while. It returns the FATAL error, or nil.
func sessionEnd(t *testing.T, conn *pgx.Conn, queries []string, patience time.Duration) *pgconn.PgError {
	var e *pgconn.PgError
	for _, sql := range queries {
		if _, err := conn.Exec(t.Context(), sql); errors.As(err, &e) && e.Severity == "FATAL" {
			return e
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	if errors.As(conn.PgConn().WaitForNotification(ctx), &e) {
		return e
	}
	return nil
}

func TestTransactionTimeoutEndsTheSession(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true, ServerVersion: 17})
		admin := simbed.Connect(t, sim, 1)
		simbed.Exec(t, admin, timeoutSchema)
		cfg := admin.Config()
		cfg.User = "app"
		for _, c := range timeouts {
			conn, err := pgx.ConnectConfig(t.Context(), cfg)
			require.NoError(t, err)
			start := time.Now()
			e := sessionEnd(t, conn, c.queries, time.Minute)
			if c.code == "" {
				assert.Nil(t, e, c.name)
			} else if assert.NotNil(t, e, c.name) {
				const commits = 50 * time.Millisecond // they take some virtual time
				assert.Equal(t, c.code, e.Code, c.name)
				assert.WithinDuration(t, start.Add(c.after), time.Now(), commits, c.name)
			}
			require.NoError(t, conn.Close(t.Context()))
			assert.Equal(t, c.rows, simbed.Value(t, admin, "select count(*) from t"), c.name)
			simbed.Exec(t, admin, "truncate t") // it waits for the session's locks
		}
	})
}
