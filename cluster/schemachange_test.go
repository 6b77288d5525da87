package cluster_test

import (
	"context"
	"database/sql"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// once makes a statement fail when it comes first.
func once(text, code string) func(string, int) string {
	return func(sql string, times int) string {
		if sql == text && times == 1 {
			return code
		}
		return ""
	}
}

// runTexts runs statements in one RunTx and returns how often the closure was called.
func runTexts(t *testing.T, db *sql.DB, texts ...string) (calls int, err error) {
	t.Helper()
	err = driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
		calls++
		for _, text := range texts {
			if _, err := tx.ExecContext(ctx, text); err != nil {
				return err
			}
		}
		return nil
	})
	return calls, err
}

// CockroachDB commits the open transaction when it parses a schema change, so also when the
// statement is only described.
func TestSchemaChangeFailsWhileDescribed(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		const create = "create table b as select $1"
		for _, code := range []string{"40001", "42P01", "EOF"} {
			server := &drivertest.Splitter{FailsAtParse: true, Fail: func(sql string, _ int) string {
				return map[string]string{create: code}[sql]
			}}
			err := driver.RunTx(t.Context(), server.Open(t), nil, func(ctx context.Context, tx *sql.Tx) error {
				require.NoError(t, errorOnly(tx.ExecContext(ctx, "insert a")))
				return errorOnly(tx.ExecContext(ctx, create, 1))
			})
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", code, err)
			assert.Equal(t, []string{"insert a"}, server.Rows(), code)
		}
	})
}

func TestRollbackAsTextAfterSchemaChange(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := new(drivertest.Splitter)
		_, err := runTexts(t, server.Open(t), "insert a", "create b", "rollback")
		assert.Equal(t, []string{"insert a", "create b"}, server.Rows())
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	})
}

// A plain sql.Tx doesn't report either that nothing was committed.
func TestTxWithSchemaChange(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Fail: once("insert c", "40001")}
		db := server.Open(t)
		begin := func(texts ...string) *sql.Tx {
			tx, err := db.Begin()
			require.NoError(t, err)
			for _, text := range texts {
				_, err := tx.Exec(text)
				require.NoError(t, err)
			}
			return tx
		}
		tx := begin("insert a", "create b")
		_, err := tx.Exec("insert c")
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
		require.False(t, driver.IsRetryable(err))
		require.ErrorContains(t, err, "schema change")
		require.Equal(t, driver.CommitSent, driver.OutcomeOf(tx.Commit()))

		err = begin("insert a", "create b").Rollback()
		require.Equal(t, driver.Committed, driver.OutcomeOf(err))
		require.ErrorContains(t, err, "what ran before that stands")
		require.NoError(t, begin("insert a", "create b", "insert c").Commit())
		require.NoError(t, begin("insert a").Rollback())
		require.Equal(t, []string{"insert a", "create b", "insert a", "create b", "insert a", "create b", "insert c"}, server.Rows())
	})
}

// A commit of which only the schema change failed counts as committed, and its error
// says so.
func TestFailedSchemaChange(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{KeepsWhole: true, Fail: once("commit", "XXA00")}
		_, err := runTexts(t, server.Open(t), "insert a", "create b")
		var op *driver.OpError
		require.ErrorAs(t, err, &op)
		require.Equal(t, driver.Committed, op.Outcome)
		require.ErrorContains(t, err, "was committed, but a schema change of it has failed")
	})
}

// A node of Spock that refuses a write without a code leaves the write set, and the
// statement goes to another one.
func TestWriteRefusedWithoutCode(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Fail: once("insert a", "spock_ropost_parse_analyze")}
		var closed atomic.Int32 // counted as it happens: the server tells the next probe that it takes writes
		db := server.OpenAs(t, "postgres://u@one:1,two:1/db?sslmode=disable&engine=spock&probe_interval=1m", func(c *driver.Config) {
			c.Events.RoleChanged = func(_ string, to cluster.Role, _ string) {
				if to == cluster.RoleReadOnly {
					closed.Add(1)
				}
			}
		})
		_, err := db.Exec("insert a")
		require.NoError(t, err)
		require.Equal(t, []string{"insert a"}, server.Rows())
		require.EqualValues(t, 1, closed.Load())
	})
}

// The same holds where the connection breaks: during the schema change, after which
// nothing more is known of it, and after it, even if only a read was under way.
func TestSchemaChangeLosesConnection(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		for lost, rows := range map[string][]string{
			"create b": {"insert a"}, "select c": {"insert a", "create b"}, "insert d": {"insert a", "create b"},
		} {
			server := &drivertest.Splitter{Fail: once(lost, "EOF")}
			db := server.Open(t)
			calls, err := runTexts(t, db, "insert a", "create b", "select c", "insert d")
			require.Equal(t, 1, calls, lost)
			require.Equal(t, rows, server.Rows(), lost)
			require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", lost, err)
		}
		server := &drivertest.Splitter{Fail: once("insert a", "EOF")}
		calls, err := runTexts(t, server.Open(t), "insert a", "create b")
		require.NoError(t, err)
		require.Equal(t, 2, calls, "nothing was committed before")
	})
}

// Several commands in one text are one transaction, which a schema change among them
// divides too, so that the text isn't sent again.
func TestSchemaChangeAmongSeveral(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Fail: once("insert c", "40001")}
		db := server.Open(t)
		_, err := db.ExecContext(t.Context(), "insert a; create b; insert c")
		require.Error(t, err)
		require.Equal(t, []string{"insert a", "create b"}, server.Rows())
		require.False(t, driver.IsRetryable(err))
	})
}

// Retry, whose function has a transaction of its own, doesn't repeat it either.
func TestRetryWithSchemaChange(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Fail: once("insert c", "40001")}
		db := server.Open(t)
		calls := 0
		err := driver.Retry(t.Context(), nil, func(ctx context.Context) error {
			calls++
			tx, err := db.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer tx.Rollback()
			for _, text := range []string{"insert a", "create b", "insert c"} {
				if _, err := tx.ExecContext(ctx, text); err != nil {
					return err
				}
			}
			return tx.Commit()
		})
		require.Error(t, err)
		require.Equal(t, 1, calls)
		require.Equal(t, []string{"insert a", "create b"}, server.Rows())
	})
}

// What stands before a schema change is committed with it, so that RunTx doesn't run
// it again, whatever happens afterwards.
func TestRunTxWithSchemaChange(t *testing.T) {
	all := []string{"insert a", "create b", "insert c"}
	for name, c := range map[string]struct {
		server  *drivertest.Splitter
		calls   int
		rows    []string
		outcome driver.Outcome
	}{
		"all is well":              {&drivertest.Splitter{}, 1, all, driver.Committed},
		"a conflict afterwards":    {&drivertest.Splitter{Fail: once("insert c", "40001")}, 1, all[:2], driver.CommitSent},
		"the change itself fails":  {&drivertest.Splitter{Fail: once("create b", "40001")}, 1, all[:1], driver.CommitSent},
		"a conflict before":        {&drivertest.Splitter{Fail: once("insert a", "40001")}, 2, all, driver.Committed},
		"whole, with a conflict":   {&drivertest.Splitter{KeepsWhole: true, Fail: once("insert c", "40001")}, 2, all, driver.Committed},
		"the change fails at last": {&drivertest.Splitter{KeepsWhole: true, Fail: once("commit", "XXA00")}, 1, all, driver.Committed},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				db := c.server.Open(t)
				calls, err := runTexts(t, db, all...)
				require.Equal(t, c.calls, calls, "%v", err)
				require.Equal(t, c.rows, c.server.Rows())
				require.Equal(t, c.outcome, driver.OutcomeOf(err), "%v", err)
				require.False(t, driver.IsRetryable(err))
			})
		})
	}
}

// A transaction that begins with a schema change is over after it, too: what follows runs
// by itself, and none of it is run again.
func TestSchemaChangeFirst(t *testing.T) {
	for name, c := range map[string]struct {
		fail    func(string, int) string
		calls   int
		rows    []string
		outcome driver.Outcome
	}{
		"all is well":             {nil, 1, []string{"create a", "insert b", "insert c"}, driver.Committed},
		"a conflict afterwards":   {once("insert c", "40001"), 1, []string{"create a", "insert b"}, driver.CommitSent},
		"a conflict right after":  {once("insert b", "40001"), 1, []string{"create a"}, driver.CommitSent},
		"the change itself fails": {once("create a", "40001"), 2, []string{"create a", "insert b", "insert c"}, driver.Committed},
	} {
		t.Run(name, func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				server := &drivertest.Splitter{Fail: c.fail}
				db := server.Open(t)
				calls, err := runTexts(t, db, "create a", "insert b", "insert c")
				require.Equal(t, c.rows, server.Rows())
				require.Equal(t, c.calls, calls, "%v", err)
				require.Equal(t, c.outcome, driver.OutcomeOf(err), "%v", err)
			})
		})
	}
}

// An error without a known cause, which CockroachDB reports with XXUUU, is the
// statement's own: no breaker opens, however often it comes.
func TestUncategorizedError(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		server := &drivertest.Splitter{Fail: func(sql string, _ int) string {
			if sql == "insert a" {
				return "XXUUU"
			}
			return ""
		}}
		db := server.Open(t)
		for range 50 {
			_, err := db.Exec("insert a")
			require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%v", err)
			_, err = db.Exec("insert b")
			require.NoError(t, err)
		}
		for range 50 {
			_, err := db.Exec("insert a")
			require.ErrorContains(t, err, "XXUUU")
		}
		node := drivertest.ClusterOf(t, db).Stats().Nodes[0]
		require.Equal(t, health.Up, node.State)
		require.Equal(t, health.BreakerClosed, node.Breaker)
	})
}
