package client_test

import (
	"context"
	"database/sql"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// The table streamed refuses the first transaction that commits a row, with a conflict.
const streamedSchema = `drop table if exists streamed; drop sequence if exists streamed_commits;
	create table streamed (n int); create sequence streamed_commits;
	create or replace function conflict_at_first_commit() returns trigger language plpgsql as $$ begin
		if nextval('streamed_commits') = 1 then raise serialization_failure; end if; return null; end $$;
	create constraint trigger conflicts after insert on streamed initially deferred for each row execute function conflict_at_first_commit()`

const notCalledAgain = "it has copied from a source that may be a stream"

// streamOf returns a source that takes each row from a reader, as from a request's body.
func streamOf(r io.ByteReader) pgx.CopyFromSource {
	return pgx.CopyFromFunc(func() ([]any, error) {
		b, err := r.ReadByte()
		if err != nil {
			return nil, nil
		}
		return []any{int(b)}, nil
	})
}

// sliceIterator has the fields of the source that sqlc generates.
type sliceIterator struct {
	rows    []int
	started bool
}

func (s *sliceIterator) Next() bool {
	if s.started && len(s.rows) > 0 {
		s.rows = s.rows[1:]
	}
	s.started = true
	return len(s.rows) > 0
}

func (s *sliceIterator) Values() ([]any, error) { return []any{s.rows[0]}, nil }
func (s *sliceIterator) Err() error             { return nil }

type copier interface {
	CopyFrom(context.Context, pgx.Identifier, []string, pgx.CopyFromSource) (int64, error)
}

func copyToStreamed(ctx context.Context, to copier, source pgx.CopyFromSource) error {
	return errorOnly(to.CopyFrom(ctx, pgx.Identifier{"streamed"}, []string{"n"}, source))
}

// streamCopies are the ways to copy a request's body into the table streamed.
func streamCopies() map[string]func(context.Context, pgx.Tx, *strings.Reader) error {
	return map[string]func(context.Context, pgx.Tx, *strings.Reader) error{
		"Tx.CopyFrom": func(ctx context.Context, tx pgx.Tx, body *strings.Reader) error {
			return copyToStreamed(ctx, tx, streamOf(body))
		},
		"the pgx.Conn": func(ctx context.Context, tx pgx.Tx, body *strings.Reader) error {
			return copyToStreamed(ctx, tx.Conn(), streamOf(body))
		},
		"the PgConn": func(ctx context.Context, tx pgx.Tx, body *strings.Reader) error {
			return errorOnly(tx.Conn().PgConn().CopyFrom(ctx, body, "copy streamed from stdin"))
		},
	}
}

func TestFunctionThatHasReadAStreamIsNotCalledAgain(t *testing.T) {
	const text = "1\n2\n3\n"
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		for loop, run := range copyLoops(drivertest.ClusterOf(t, db)) {
			for name, copyFrom := range streamCopies() {
				execOK(t, db, streamedSchema)
				body := strings.NewReader(text)
				err := run(t.Context(), func(ctx context.Context, tx pgx.Tx) error { return copyFrom(ctx, tx, body) })
				if assert.ErrorContains(t, err, notCalledAgain, "%s, %s", loop, name) {
					drivertest.RequireState(t, err, sqlstate.SerializationFailure)
					assert.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err), "%s, %s", loop, name)
				}

				execOK(t, db, streamedSchema)
				require.NoError(t, run(cluster.WithIdempotent(t.Context()), func(ctx context.Context, tx pgx.Tx) error {
					return copyFrom(ctx, tx, strings.NewReader(text))
				}), "%s, %s", loop, name)
				require.NotZero(t, valueIn[int](t, db, "select count(*) from streamed"), "%s, %s", loop, name)
			}
		}

		execOK(t, db, streamedSchema)
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		body := strings.NewReader(text)
		require.ErrorContains(t, driver.RunTx(t.Context(), conn, nil, func(ctx context.Context, _ *sql.Tx) error {
			return driver.WithPgx(ctx, conn, func(raw *pgx.Conn) error { return copyToStreamed(ctx, raw, streamOf(body)) })
		}), notCalledAgain)
		execOK(t, db, streamedSchema)
		require.NoError(t, driver.RunTx(t.Context(), conn, nil, func(ctx context.Context, tx *sql.Tx) error {
			return errorOnly(tx.ExecContext(ctx, "insert into streamed values (1)"))
		}), "the connection's next function has read no stream")
	})
}

func TestStreamThatFailsBeforeTheCommitIsNotReadAgain(t *testing.T) {
	// failAtFirstRow returns a schema in which the first row ever runs a command.
	failAtFirstRow := func(command string) string {
		return `drop table if exists streamed; drop sequence if exists streamed_rows;
			create table streamed (n int); create sequence streamed_rows;
			create or replace function fail_at_first_row() returns trigger language plpgsql as $$ begin
				if nextval('streamed_rows') = 1 then ` + command + `; end if; return new; end $$;
			create trigger fails before insert on streamed for each row execute function fail_at_first_row()`
	}
	copies := streamCopies()
	copies["sqlc's source, read in part"] = func(ctx context.Context, tx pgx.Tx, _ *strings.Reader) error {
		return copyToStreamed(ctx, tx, &endlessIterator{rows: []int{1}})
	}
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t)
		pool := drivertest.ClusterOf(t, db)
		for fault, command := range map[string]string{
			"a deadlock": "raise deadlock_detected", "a lost connection": "perform pg_terminate_backend(pg_backend_pid()), pg_sleep(60)",
		} {
			for name, copyFrom := range copies {
				execOK(t, db, failAtFirstRow(command))
				calls := 0
				err := pool.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
					if calls++; calls > 1 {
						return nil
					}
					return copyFrom(ctx, tx, strings.NewReader("1\n2\n"))
				})
				assert.Error(t, err, "%s, %s", fault, name)
				assert.Equal(t, 1, calls, "%s, %s", fault, name)
			}
		}
		for name, copyFrom := range streamCopies() {
			execOK(t, db, failAtFirstRow("null"))
			opts := &cluster.RunOptions{AttemptTimeout: time.Second, MaxAttempts: 2}
			assert.ErrorContains(t, pool.RunTx(t.Context(), opts, func(ctx context.Context, tx pgx.Tx) error {
				require.NoError(t, copyFrom(ctx, tx, strings.NewReader("1\n2\n")))
				<-ctx.Done()
				return ctx.Err()
			}), notCalledAgain, "AttemptTimeout, %s", name)
		}
	})
}

// endlessIterator looks like the source of sqlc, but is never read to its end.
type endlessIterator struct{ rows []int }

func (s *endlessIterator) Next() bool             { return true }
func (s *endlessIterator) Values() ([]any, error) { return []any{s.rows[0]}, nil }
func (s *endlessIterator) Err() error             { return nil }

// Unlike WithIdempotent, the option says nothing about the function's statements.
func TestRereadsInputRepeatsOnlyTheFunction(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	db, proxy := throughProxy(t, drivertest.Patient(server.DSN()), server.Addr())
	pool := drivertest.ClusterOf(t, db)
	for name, copyFrom := range streamCopies() {
		execOK(t, db, streamedSchema)
		require.NoError(t, pool.RunTx(t.Context(), &cluster.RunOptions{RereadsInput: true}, func(ctx context.Context, tx pgx.Tx) error {
			return copyFrom(ctx, tx, strings.NewReader("1\n2\n"))
		}), name)
		require.NotZero(t, valueIn[int](t, db, "select count(*) from streamed"), name)
	}

	execOK(t, db, "truncate streamed")
	loseResponse(proxy)
	err := driver.Retry(t.Context(), &driver.TxOptions{RereadsInput: true}, func(ctx context.Context) error {
		return errorOnly(db.ExecContext(ctx, "insert into streamed values (length($1))", lostValue))
	})
	require.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	require.Equal(t, 1, valueIn[int](t, db, "select count(*) from streamed"))
}

func TestFunctionThatHasReadNoStreamIsCalledAgain(t *testing.T) {
	const insert = "insert into streamed values (1), (2)"
	works := map[string]func(context.Context, pgx.Tx) error{
		"rows": func(ctx context.Context, tx pgx.Tx) error {
			return copyToStreamed(ctx, tx, pgx.CopyFromRows([][]any{{1}, {2}}))
		},
		"sqlc's source": func(ctx context.Context, tx pgx.Tx) error {
			return copyToStreamed(ctx, tx, &sliceIterator{rows: []int{1, 2}})
		},
		"an idempotent COPY on the pgx.Conn": func(ctx context.Context, tx pgx.Tx) error {
			return copyToStreamed(cluster.WithIdempotent(ctx), tx.Conn(), streamOf(strings.NewReader("12")))
		},
		"a look at the PgConn": func(ctx context.Context, tx pgx.Tx) error {
			_ = tx.Conn().PgConn().PID()
			return errorOnly(tx.Exec(ctx, insert))
		},
		"a savepoint beside the pgx.Conn": func(ctx context.Context, tx pgx.Tx) error {
			_ = tx.Conn()
			return pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, insert)) })
		},
		"Prepare and Exec on the pgx.Conn": func(ctx context.Context, tx pgx.Tx) error {
			if _, err := tx.Conn().Prepare(ctx, "two_rows", insert); err != nil {
				return err
			}
			return errorOnly(tx.Conn().Exec(ctx, "two_rows"))
		},
	}
	drivertest.WithShared(t, func(t *testing.T) {
		for _, params := range []string{"commit_fence=off", "commit_fence=xid", "session_reset=off"} {
			db := drivertest.OpenShared(t, params)
			pool := drivertest.ClusterOf(t, db)
			for name, work := range works {
				for _, conflict := range []string{"select 1", "set constraints all immediate"} { // at COMMIT, and before
					execOK(t, db, streamedSchema)
					require.NoError(t, pool.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
						if err := work(ctx, tx); err != nil {
							return err
						}
						return errorOnly(tx.Exec(ctx, conflict))
					}), "%s, %s, %s", params, name, conflict)
					require.Equal(t, 2, valueIn[int](t, db, "select count(*) from streamed"), "%s, %s, %s", params, name, conflict)
				}
			}
		}
	})
}
