package driver_test

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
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

// pgxAPI is what a pgx.Conn and a cluster.Pool have in common.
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
			if pool, ok := db.(*cluster.Pool); ok {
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
