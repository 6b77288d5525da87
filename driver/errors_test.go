package driver_test

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

const refusalsSchema = `
drop table if exists emails;
create table emails (id int primary key, late int unique deferrable initially deferred);
insert into emails values (1, 1);
create or replace function refuse() returns int language plpgsql as $$ begin raise 'anywriter: no'; end $$;
create or replace function conflict() returns int language plpgsql as $$ begin raise serialization_failure; end $$`

const takenEmail = "insert into emails values (1, 2)"

// refusals are statements that every server refuses.
var refusals = map[string]string{
	"taken":            takenEmail,
	"deferred":         "insert into emails values (2, 1) returning id",
	"syntax":           "selct 1",
	"no table":         "select * from absent",
	"raised":           "select refuse()",
	"bad text":         "select ('x' || id)::int from emails",
	"third row":        "select 1 / (3 - i) from generate_series(1, 3) i",
	"bad text in rows": "select x::int from unnest(array['1', '2', 'x']) x",
}

// pgxAPI is what a pgx.Conn and a cluster.Cluster have in common.
type pgxAPI interface {
	Exec(context.Context, string, ...any) (pgconn.CommandTag, error)
	Query(context.Context, string, ...any) (pgx.Rows, error)
	QueryRow(context.Context, string, ...any) pgx.Row
	SendBatch(context.Context, *pgx.Batch) pgx.BatchResults
	CopyFrom(context.Context, pgx.Identifier, []string, pgx.CopyFromSource) (int64, error)
	Begin(context.Context) (pgx.Tx, error)
}

func errorOf[T any](_ T, err error) error { return err }

// sqlCalls returns the ways to run a statement with database/sql.
func sqlCalls(ctx context.Context, db *sql.DB) map[string]func(string) error {
	return map[string]func(string) error{
		"Exec":     func(q string) error { return errorOf(db.Exec(q)) },
		"commands": func(q string) error { return errorOf(db.Exec("select 1; " + q)) },
		"QueryRow": func(q string) error { return db.QueryRow(q).Scan(new(int)) },
		"Query": func(q string) error {
			rows, err := db.Query(q)
			if err != nil {
				return err
			}
			for rows.Next() {
			}
			return rows.Err()
		},
		"Prepare": func(q string) error {
			stmt, err := db.Prepare(q)
			if err != nil {
				return err
			}
			defer stmt.Close()
			return errorOf(stmt.Exec())
		},
		"Begin": func(q string) error {
			tx, err := db.Begin()
			if err != nil {
				return err
			}
			defer tx.Rollback()
			if _, err := tx.Exec(q); err != nil {
				return err
			}
			return tx.Commit()
		},
		"RunTx": func(q string) error {
			return driver.RunTx(ctx, db, nil, func(_ context.Context, tx *sql.Tx) error { return errorOf(tx.Exec(q)) })
		},
		"WithCommit": func(q string) error {
			return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
				return errorOf(tx.ExecContext(driver.WithCommit(ctx), q))
			})
		},
		"Retry": func(q string) error {
			return driver.Retry(ctx, nil, func(ctx context.Context) error { return errorOf(db.ExecContext(ctx, q)) })
		},
	}
}

// pgxCalls returns the ways to run a statement with pgx's interface.
func pgxCalls(ctx context.Context, db pgxAPI) map[string]func(string) error {
	send := func(q string) pgx.BatchResults {
		b := new(pgx.Batch)
		b.Queue(q)
		b.Queue("select 1")
		return db.SendBatch(ctx, b)
	}
	inTx := func(q string) error {
		return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error { return errorOf(tx.Exec(ctx, q)) })
	}
	return map[string]func(string) error{
		"Exec":     func(q string) error { return errorOf(db.Exec(ctx, q)) },
		"QueryRow": func(q string) error { return db.QueryRow(ctx, q).Scan(nil) },
		"Query": func(q string) error {
			rows, _ := db.Query(ctx, q)
			return errorOf(pgx.CollectRows(rows, pgx.RowTo[int]))
		},
		"batch": func(q string) error { return send(q).Close() },
		"row of a batch": func(q string) error {
			results := send(q)
			return cmp.Or(results.QueryRow().Scan(nil), results.Close())
		},
		"Begin": inTx,
		"Prepare": func(q string) error {
			return pgx.BeginFunc(ctx, db, func(tx pgx.Tx) error {
				return cmp.Or(errorOf(tx.Prepare(ctx, "", q)), errorOf(tx.Exec(ctx, q)))
			})
		},
		"RunTx": func(q string) error {
			if pool, ok := db.(*cluster.Cluster); ok {
				return pool.RunTx(ctx, nil, func(ctx context.Context, tx pgx.Tx) error { return errorOf(tx.Exec(ctx, q)) })
			}
			return inTx(q)
		},
	}
}

// collectRefusals returns the error of each refusal in each way to run it. The second round
// finds the statement in the connection's cache. So does the batch "no table" with its other
// statement, because it follows a constraint violation.
func collectRefusals(ctx context.Context, db *sql.DB, native pgxAPI) map[string]error {
	errs := map[string]error{}
	collect := func(api string, calls map[string]func(string) error) {
		for _, way := range slices.Sorted(maps.Keys(calls)) {
			for _, name := range slices.Sorted(maps.Keys(refusals)) {
				for round := range 2 {
					errs[fmt.Sprint(api, "/", way, "/", name, "/", round)] = calls[way](refusals[name])
				}
			}
		}
	}
	collect("sql", sqlCalls(ctx, db))
	collect("pgx", pgxCalls(ctx, native))
	copyRow := func(table string, row ...any) error {
		return errorOf(native.CopyFrom(ctx, pgx.Identifier{table}, []string{"id", "late"}, pgx.CopyFromRows([][]any{row})))
	}
	// The batch doesn't describe an unknown command, so its error lacks pgx's prefix.
	maps.DeleteFunc(errs, func(name string, _ error) bool { return strings.Contains(name, "batch/syntax") })
	errs["COPY/taken"] = copyRow("emails", 1, 2)
	errs["COPY/deferred"] = copyRow("emails", 2, 1)
	errs["COPY/no table"] = copyRow("absent", 1, 1)
	return errs
}

func TestRefusalsAreThoseOfPgx(t *testing.T) {
	ctx, peer := t.Context(), drivertest.OpenPgx(t)
	require.NoError(t, errorOf(peer.Exec(refusalsSchema)))
	conn, err := pgx.Connect(ctx, drivertest.Shared(t).DSN())
	require.NoError(t, err)
	defer conn.Close(ctx)
	want := collectRefusals(ctx, peer, conn)

	for _, fence := range []string{"commit_fence=off", "commit_fence=xid"} {
		t.Run("wrapped/"+fence, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				db := drivertest.OpenShared(t, fence)
				for name, err := range collectRefusals(t.Context(), db, drivertest.ClusterOf(t, db)) {
					assert.EqualError(t, err, want[name].Error(), name)
					var op *driver.OpError
					require.ErrorAs(t, err, &op, name)
					assert.NotEmpty(t, op.Node, name)
				}
			})
		})
		t.Run("pgx/"+fence, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				db := drivertest.OpenShared(t, fence, "errors=pgx")
				for name, err := range collectRefusals(t.Context(), db, drivertest.ClusterOf(t, db)) {
					assert.EqualError(t, err, want[name].Error(), name)
					if _, bare := want[name].(*pgconn.PgError); bare {
						assert.IsType(t, want[name], err, name)
					}
					assert.ErrorAs(t, err, new(*pgconn.PgError), name)
				}
			})
		})
	}
}

func TestBatchThatCannotBeDescribedIsTriedOnce(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		pool := drivertest.ClusterOf(t, drivertest.OpenShared(t, "max_conns_per_node=1"))
		sendBatch := pgxCalls(t.Context(), pool)["batch"]
		require.NoError(t, sendBatch("select 2")) // caches the batch's other statement
		var op *driver.OpError
		require.ErrorAs(t, sendBatch(refusals["no table"]), &op)
		require.Equal(t, 1, op.Attempts)
	})
}

func openWithPgxErrors(t *testing.T) *sql.DB {
	db := drivertest.OpenShared(t, "errors=pgx")
	require.NoError(t, errorOf(db.Exec(refusalsSchema)))
	return db
}

// The driver suspects its cached description after 22P02, and runs the statement again if it can.
func TestBadArgumentOfACachedStatement(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		conn, err := drivertest.ClusterOf(t, openWithPgxErrors(t)).Acquire(t.Context())
		require.NoError(t, err)
		defer conn.Release()
		read := func(texts ...string) error {
			rows, _ := conn.Query(t.Context(), "select unnest($1::text[])::int", texts)
			return errorOf(pgx.CollectRows(rows, pgx.RowTo[int]))
		}
		for _, texts := range [][]string{{"x"}, {"1", "2", "x"}} {
			require.NoError(t, read("1"))
			assert.IsType(t, new(pgconn.PgError), read(texts...), texts)
		}
	})
}

func TestRetriedStatementNamesItsNode(t *testing.T) {
	drivertest.InVirtualTime(t, []string{"errors=pgx"}, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
		require.NoError(t, errorOf(db.Exec("create table emails (id int primary key, late int); "+takenEmail)))
		require.NoError(t, errorOf(sim.Node(1).Fail(simnode.Commands("insert"), "40001", 1)))
		_, err := db.ExecContext(driver.WithNode(t.Context(), sim.Node(1).Addr()), takenEmail)
		assert.ErrorContains(t, err, "(SQLSTATE 23505) (node "+sim.Node(1).Addr()+", attempt 2)")
	})
}

func TestOtherErrorsStayWrapped(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := openWithPgxErrors(t)
		for query, want := range map[string]driver.Outcome{
			"select conflict()":                                                        driver.DefinitelyAborted,
			"select (select 1 union select 2)":                                         driver.DefinitelyAborted,
			"insert into emails values (5, 5); commit; " + takenEmail:                  driver.CommitSent,
			"do $$ begin insert into emails values (6, 6); commit; raise 'no'; end $$": driver.CommitSent,
		} {
			_, err := db.Exec(query)
			assert.ErrorContains(t, err, "(node ", query)
			assert.Equal(t, want, driver.OutcomeOf(err), query)
		}
	})
}

func openUnwrapped(t *testing.T) *sql.DB {
	db := drivertest.OpenShared(t, "errors=unwrapped", "retry_max_attempts=2")
	require.NoError(t, errorOf(db.Exec(refusalsSchema)))
	require.NoError(t, errorOf(db.Exec(`create or replace function fail(code text) returns int language plpgsql
		as $$ begin raise using errcode = code; end $$`)))
	return db
}

// assertedCode returns the SQLSTATE that a program finds by a type assertion, or "".
func assertedCode(err error) string {
	if e, ok := err.(*pgconn.PgError); ok {
		return e.Code
	}
	return ""
}

func TestOwnRetryLoopGetsBareErrors(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := openUnwrapped(t)
		calls := sqlCalls(t.Context(), db)
		for way, call := range pgxCalls(t.Context(), drivertest.ClusterOf(t, db)) {
			calls["pool/"+way] = call
		}
		for way, call := range calls {
			driverRetries := slices.Contains([]string{"RunTx", "WithCommit", "Retry", "pool/RunTx"}, way)
			for code, retryable := range map[string]bool{"40001": true, "40P01": true, "55P03": false, "57014": false, "21000": false} {
				err := call("select fail('" + code + "')")
				assert.Equal(t, retryable, driver.IsRetryable(fmt.Errorf("own: %w", err)), "%s: %v", way, err)
				if driverRetries {
					assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "%s: %v", way, err)
				} else {
					assert.Equal(t, code, assertedCode(err), "%s: %v", way, err)
				}
			}
			assert.Equal(t, "23505", assertedCode(call(takenEmail)), way)
		}
	})
}

func TestBareErrorsOfTransactions(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := openUnwrapped(t)
		begin := func(query string) *sql.Tx {
			tx, err := db.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSerializable})
			require.NoError(t, err)
			t.Cleanup(func() { _ = tx.Rollback() })
			require.NoError(t, errorOf(tx.Exec(query)))
			return tx
		}
		winner, loser := begin("insert into emails select 2, 20 + count(*) from emails"), begin("insert into emails select 3, 30 + count(*) from emails")
		require.NoError(t, winner.Commit())
		assert.Equal(t, "40001", assertedCode(loser.Commit()))

		begin("select from emails for update")
		assert.Equal(t, "55P03", assertedCode(errorOf(db.Exec("select from emails for update nowait"))))

		slow := begin("select 1")
		assert.Equal(t, "57014", assertedCode(errorOf(slow.Exec("set local statement_timeout = 1; select pg_sleep(60)"))))
		assert.Equal(t, "25P02", assertedCode(errorOf(slow.Exec("select 1"))))
		assert.Equal(t, "57P01", assertedCode(errorOf(begin("select 1").Exec("select pg_terminate_backend(pg_backend_pid())"))))
	})
}

func TestDuplicateKeyAfterARetriedConflictIsBare(t *testing.T) {
	drivertest.InVirtualTime(t, []string{"errors=unwrapped"}, func(t *testing.T, sim *simnode.Sim, db *sql.DB) {
		require.NoError(t, errorOf(db.Exec("create table emails (id int primary key, late int); "+takenEmail)))
		require.NoError(t, errorOf(sim.Node(1).Fail(simnode.Commands("insert"), "40001", 1)))
		_, err := db.ExecContext(driver.WithNode(t.Context(), sim.Node(1).Addr()), takenEmail)
		assert.Equal(t, "23505", assertedCode(err))
	})
}

func TestUnknownOutcomeIsNeverBare(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		const write = "update emails set late = late"
		db := openUnwrapped(t)
		for name, err := range map[string]error{
			"commands":   errorOf(db.Exec(write + "; commit; select conflict()")),
			"DO":         errorOf(db.Exec("do $$ begin " + write + "; commit; perform conflict(); end $$")),
			"terminated": errorOf(db.Exec(write + " where pg_terminate_backend(pg_backend_pid())")),
			"Retry": driver.Retry(t.Context(), nil, func(ctx context.Context) error {
				require.NoError(t, errorOf(db.ExecContext(ctx, write)))
				return errorOf(db.Exec("select conflict()")) // without the context of Retry
			}),
		} {
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), name)
			assert.False(t, driver.IsRetryable(err), name)
		}
	})
}

// The conflict may come from another driver, whose commits Retry doesn't see.
func TestRetryDoesNotRepeatABareConflict(t *testing.T) {
	runs, conflict := 0, &pgconn.PgError{Code: "40001"}
	err := driver.Retry(t.Context(), nil, func(context.Context) error {
		runs++
		return conflict
	})
	assert.Same(t, conflict, err)
	assert.Equal(t, 1, runs)
}

func TestUnwrappedErrorAfterAConflict(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db, runs := openWithPgxErrors(t), 0
		err := driver.RunTx(t.Context(), db, nil, func(_ context.Context, tx *sql.Tx) error {
			runs++
			if runs == 1 {
				return errorOf(tx.Exec("select conflict()"))
			}
			return errorOf(tx.Exec(takenEmail))
		})
		assert.IsType(t, new(pgconn.PgError), err)
		assert.Equal(t, 2, runs)
	})
}

func TestRetryReportsACommitBeforeAnUnwrappedError(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		const write = "update emails set late = late"
		db, errOwn := openWithPgxErrors(t), errors.New("own")
		for name, commit := range map[string]func(context.Context) error{
			"statement": func(ctx context.Context) error { return errorOf(db.ExecContext(ctx, write)) },
			"pool":      func(ctx context.Context) error { return errorOf(drivertest.ClusterOf(t, db).Exec(ctx, write)) },
			"RunTx": func(ctx context.Context) error {
				return driver.RunTx(ctx, db, nil, func(_ context.Context, tx *sql.Tx) error { return errorOf(tx.Exec(write)) })
			},
		} {
			err := driver.Retry(t.Context(), nil, func(ctx context.Context) error {
				require.NoError(t, commit(ctx))
				return fmt.Errorf("sign up: %w", errorOf(db.Exec(takenEmail)))
			})
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), name)
			drivertest.RequireState(t, err, "23505")

			err = driver.Retry(t.Context(), nil, func(ctx context.Context) error { return cmp.Or(commit(ctx), errOwn) })
			assert.Same(t, errOwn, err, name)
		}
	})
}

var writeErrors = flag.Bool("errors.write", false, "write testdata/errors.txt anew")

// provoked are errors that a program can get from the driver, each made by what leads
// to it. What is left behind is undone before the next one.
var provoked = []struct {
	name string
	make func(ctx context.Context, p *provoking) error
}{
	{"syntax error", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "selct 1") }},
	{"duplicate key", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "insert into t values (1, 1)") }},
	{"too few arguments", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "select $1::int") }},
	{"argument of a wrong type", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "select $1::int", struct{}{}) }},
	{"argument that panics", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "select $1::int", panicking{}) }},
	{"COPY FROM STDIN", func(ctx context.Context, p *provoking) error { return p.exec(ctx, "copy t from stdin") }},
	{"unknown node", func(ctx context.Context, p *provoking) error {
		return p.exec(driver.WithNode(ctx, "n9:5432"), "select 1")
	}},
	{"deadline", func(ctx context.Context, p *provoking) error {
		ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		return p.exec(ctx, "select pg_sleep(1)")
	}},
	{"statement after a failed one", func(ctx context.Context, p *provoking) error {
		return p.tx(ctx, func(tx *sql.Tx) error {
			_, _ = tx.ExecContext(ctx, "insert into t values (1, 1)")
			_, err := tx.ExecContext(ctx, "select 1")
			return err
		})
	}},
	{"commit after a failed statement", func(ctx context.Context, p *provoking) error {
		return p.tx(ctx, func(tx *sql.Tx) error {
			_, _ = tx.ExecContext(ctx, "insert into t values (1, 1)")
			return tx.Commit()
		})
	}},
	{"statement after WithCommit", func(ctx context.Context, p *provoking) error {
		return p.tx(ctx, func(tx *sql.Tx) error {
			_, _ = tx.ExecContext(driver.WithCommit(ctx), "update t set n = 1")
			_, err := tx.ExecContext(ctx, "select 1")
			return err
		})
	}},
	{"rollback after WithCommit", func(ctx context.Context, p *provoking) error {
		return p.tx(ctx, func(tx *sql.Tx) error {
			_, _ = tx.ExecContext(driver.WithCommit(ctx), "update t set n = 1")
			return tx.Rollback()
		})
	}},
	{"isolation level", func(ctx context.Context, p *provoking) error {
		_, err := p.db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelLinearizable})
		return err
	}},
	{"second transaction", func(ctx context.Context, p *provoking) error {
		return p.conn(ctx, func(conn *sql.Conn) error {
			tx, err := conn.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }()
			_, err = conn.BeginTx(ctx, nil)
			return err
		})
	}},
	{"transaction in one by hand", func(ctx context.Context, p *provoking) error {
		return p.conn(ctx, func(conn *sql.Conn) error {
			_, _ = conn.ExecContext(ctx, "begin")
			_, err := conn.BeginTx(ctx, nil)
			return err
		})
	}},
	{"open rows", func(ctx context.Context, p *provoking) error {
		return p.conn(ctx, func(conn *sql.Conn) error {
			rows, err := conn.QueryContext(ctx, "select * from generate_series(1, 10000)")
			if err != nil {
				return err
			}
			defer func() { _ = rows.Close() }()
			_, err = conn.ExecContext(ctx, "select 1")
			return err
		})
	}},
	{"RunTx that gives up", func(ctx context.Context, p *provoking) error {
		return driver.RunTx(ctx, p.db, &driver.TxOptions{Isolation: sql.LevelRepeatableRead, MaxAttempts: 2}, p.conflict)
	}},
	{"RunTx that hides a conflict", func(ctx context.Context, p *provoking) error {
		return driver.RunTx(ctx, p.db, &driver.TxOptions{Isolation: sql.LevelRepeatableRead, MaxAttempts: 1}, func(ctx context.Context, tx *sql.Tx) error {
			_ = p.conflict(ctx, tx)
			return errors.New("no luck")
		})
	}},
	{"RunTx that rolls back", func(ctx context.Context, p *provoking) error {
		return driver.RunTx(ctx, p.db, nil, func(_ context.Context, tx *sql.Tx) error { return tx.Rollback() })
	}},
	{"RunTx that commits by text", func(ctx context.Context, p *provoking) error {
		return driver.RunTx(ctx, p.db, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "commit")
			return err
		})
	}},
	{"key whose turn comes late", func(ctx context.Context, p *provoking) error {
		return p.tx(driver.WithKey(ctx, "k"), func(tx *sql.Tx) error {
			_, _ = tx.ExecContext(ctx, "select 1")
			ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
			defer cancel()
			return p.exec(driver.WithKey(ctx, "k"), "select 1")
		})
	}},
	{"write to a read-only node", func(ctx context.Context, p *provoking) error {
		defer p.sim.Node(1).SetReadOnly()()
		return p.exec(ctx, "update t set n = 2")
	}},
	{"node that dies under a write", func(ctx context.Context, p *provoking) error {
		if err := p.exec(ctx, "update t set n = 3"); err != nil { // the next one is sent at once
			return err
		}
		p.sim.Node(1).Freeze()
		time.AfterFunc(100*time.Millisecond, func() { p.sim.Node(1).Kill() })
		return p.exec(ctx, "update t set n = 3")
	}},
	{"no node", func(ctx context.Context, p *provoking) error {
		p.sim.Node(1).Kill()
		time.Sleep(5 * time.Second)
		return p.exec(ctx, "select 1")
	}},
	{"session that is lost", func(ctx context.Context, p *provoking) error {
		return p.conn(ctx, func(conn *sql.Conn) error {
			_, _ = conn.ExecContext(ctx, "set statement_timeout = 0")
			p.sim.Node(1).Kill()
			_, _ = conn.ExecContext(ctx, "select 1")
			_, err := conn.ExecContext(ctx, "select 1")
			return err
		})
	}},
	{"wrong database", func(ctx context.Context, p *provoking) error {
		return p.other(ctx, func(config *pgx.ConnConfig) { config.Database = "absent" })
	}},
	{"wrong database, and a node that isn't there", func(ctx context.Context, p *provoking) error {
		more, err := driver.ParseConfig("postgres://postgres@n2:5432/absent?sslmode=disable")
		if err != nil {
			return err
		}
		p.cfg.Nodes = append(more.Nodes, p.cfg.Nodes...)
		p.cfg.Nodes[1].Conn.Database = "absent"
		p.cfg.Settings.AcquireTimeout = time.Second // or the other node isn't waited for
		return p.other(ctx, func(*pgx.ConnConfig) {})
	}},
	{"new node that isn't there", func(ctx context.Context, p *provoking) error {
		c, err := driver.FromDB(p.db)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		more, err := driver.ParseConfig("postgres://postgres@n2:5432/postgres?sslmode=disable")
		if err != nil {
			return err
		}
		p.cfg.Nodes = append(p.cfg.Nodes, more.Nodes...)
		return c.SetNodes(ctx, p.cfg)
	}},
	{"new node that refuses the client", func(ctx context.Context, p *provoking) error {
		c, err := driver.FromDB(p.db)
		if err != nil {
			return err
		}
		p.cfg.Nodes[0].Conn.Database = "absent"
		return c.SetNodes(ctx, p.cfg)
	}},
	{"fence without its table", func(ctx context.Context, p *provoking) error {
		p.cfg.Settings.CommitFence = "table"
		return p.other(ctx, func(*pgx.ConnConfig) {})
	}},
	{"DB that is closed", func(ctx context.Context, p *provoking) error {
		c, err := driver.FromDB(p.db)
		if err != nil {
			return err
		}
		_ = p.db.Close()
		return c.NewSession().Ping(ctx)
	}},
	{"hook that fails", func(ctx context.Context, p *provoking) error {
		p.cfg.BeforeConnect = func(context.Context, *pgx.ConnConfig) error { return errors.New("the vault is sealed") }
		db := sql.OpenDB(driver.NewConnector(p.cfg))
		defer func() { _ = db.Close() }()
		return db.PingContext(ctx)
	}},
}

// provoking is a simulated node and a DB on it, for one error.
type provoking struct {
	sim *simnode.Sim
	cfg driver.Config
	db  *sql.DB
}

func newProvoking(t *testing.T) *provoking {
	t.Helper()
	longtest.CheckClock(t)
	p := &provoking{sim: drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true, Latency: 100 * time.Microsecond})}
	var err error
	p.cfg, err = driver.ParseConfig(p.sim.DSN())
	require.NoError(t, err)
	p.cfg.DialFunc, p.cfg.Seed = p.sim.Dial, 1
	p.db = sql.OpenDB(driver.NewConnector(p.cfg))
	require.NoError(t, p.exec(t.Context(), "create table t (id int primary key, n int); insert into t values (1, 0)"))
	return p
}

func (p *provoking) exec(ctx context.Context, text string, args ...any) error {
	_, err := p.db.ExecContext(ctx, text, args...)
	return err
}

// other connects to the same node in another way.
func (p *provoking) other(ctx context.Context, change func(*pgx.ConnConfig)) error {
	change(p.cfg.Nodes[0].Conn)
	db := sql.OpenDB(driver.NewConnector(p.cfg))
	defer func() { _ = db.Close() }()
	return db.PingContext(ctx)
}

func (p *provoking) tx(ctx context.Context, f func(*sql.Tx) error) error {
	tx, err := p.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	return f(tx)
}

func (p *provoking) conn(ctx context.Context, f func(*sql.Conn) error) error {
	conn, err := p.db.Conn(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	return f(conn)
}

// conflict runs a transaction that another one has overtaken.
func (p *provoking) conflict(ctx context.Context, tx *sql.Tx) error {
	var n int
	if err := tx.QueryRowContext(ctx, "select n from t").Scan(&n); err != nil {
		return err
	}
	if err := p.exec(context.WithoutCancel(ctx), "update t set n = n + 1"); err != nil {
		return err
	}
	_, err := tx.ExecContext(ctx, "update t set n = 0")
	return err
}

// TestCodeInJSON looks for the server's code as libraries do that don't know the type of
// an error, GORM for example. A log still shows the text.
func TestCodeInJSON(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		p := newProvoking(t)
		defer func() { require.NoError(t, p.db.Close()) }()
		err := p.exec(t.Context(), "insert into t values (1, 1)")
		text, failed := json.Marshal(err)
		require.NoError(t, failed)
		var said struct{ Code, Severity, Message, Outcome string }
		require.NoError(t, json.Unmarshal(text, &said))
		require.Equal(t, "23505 ERROR DefinitelyAborted", said.Code+" "+said.Severity+" "+said.Outcome)
		require.Contains(t, said.Message, "duplicate key")

		var log strings.Builder
		slog.New(slog.NewJSONHandler(&log, nil)).Info("x", "err", err, "outcome", driver.OutcomeOf(err))
		require.Contains(t, log.String(), `"err":"ERROR: duplicate key`)
		require.Contains(t, log.String(), `"outcome":"DefinitelyAborted"`)
	})
}

// varying are the parts of a text that aren't the same each time.
var varying = regexp.MustCompile(`(?:\d+m)?\d+(\.\d+)?(µs|ms|s)\b`)

// TestErrorTexts provokes errors and compares their texts with testdata/errors.txt,
// which is there to be read as a user reads it. After a change write it anew:
//
//	go test ./driver -run TestErrorTexts -errors.write
func TestErrorTexts(t *testing.T) {
	var got strings.Builder
	for _, c := range provoked {
		synctest.Test(t, func(t *testing.T) {
			p := newProvoking(t)
			defer func() { require.NoError(t, p.db.Close()) }()
			err := c.make(t.Context(), p)
			require.Error(t, err, c.name)
			text := strings.ReplaceAll(err.Error(), p.sim.Node(1).Addr(), "n1:5432")
			require.LessOrEqual(t, strings.Count(text, "anywriter: "), 1, text)
			require.NotRegexp(t, `^(anywriter: )?node `, text)
			fmt.Fprintf(&got, "%s:\n    %s\n", c.name, strings.ReplaceAll(varying.ReplaceAllString(text, "N$2"), "\n", "\n    "))
		})
	}
	if *writeErrors {
		require.NoError(t, os.WriteFile("testdata/errors.txt", []byte(got.String()), 0o644))
	}
	want, err := os.ReadFile("testdata/errors.txt")
	require.NoError(t, err)
	require.Equal(t, string(want), got.String())
}
