//go:build unix

package pgpool

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

var modes = map[string]pgtest.PgpoolOptions{"streaming": {}, "native": {Native: true}, "snapshot": snapshot}

// The reset after each use closes the statement that pgx has prepared, so the next one can prepare it again.
func TestRepeatedRawUse(t *testing.T) {
	parallel(t)
	const uses = 6
	for mode, opts := range modes {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			r := startRig(t, opts)
			pool := drivertest.ClusterOf(t, open(t, r.Addr(), "max_conns_per_node=1"))
			for id := range uses {
				require.NoError(t, pgx.BeginFunc(t.Context(), pool, func(tx pgx.Tx) error {
					if err := tx.Conn().QueryRow(t.Context(), "select $1::int", id).Scan(new(int)); err != nil {
						return err
					}
					_, err := tx.Conn().Exec(t.Context(), "insert into t values ($1, 1)", id)
					return err
				}))
			}
			require.Equal(t, fmt.Sprint(uses), queryValue(t, r.first.Addr(), "select count(*) from t"))
			r.requireAttached(t)
		})
	}
}

// A program that sets no key and retries nothing gets the same results as with pgx.
func TestOrdinaryProgram(t *testing.T) {
	parallel(t)
	const workers, requests = 4, 10
	for mode, opts := range modes {
		for _, name := range []string{"pgx", "anywriter"} {
			t.Run(mode+"/"+name, func(t *testing.T) {
				t.Parallel()
				r := startRig(t, opts)
				db, err := sql.Open(name, r.DSN())
				require.NoError(t, err)
				defer db.Close()
				errs := make([]error, workers)
				var all sync.WaitGroup
				for w := range workers {
					all.Go(func() { // ends with its requests
						for i := 0; i < requests && errs[w] == nil; i++ {
							errs[w] = request(t.Context(), db, w*requests+i)
						}
					})
				}
				all.Wait()
				require.NoError(t, errors.Join(errs...))

				const totals = "select count(*) || ' ' || sum(n) from t"
				want := fmt.Sprint(workers*requests, 2*workers*requests)
				require.Equal(t, want, queryValue(t, r.first.Addr(), totals))
				if opts.Native {
					require.Equal(t, want, queryValue(t, r.second.Addr(), totals))
				}
				r.requireAttached(t)
			})
		}
	}
}

// Pgpool-II prepares a read on one server. Once that read has failed, it binds it on both.
func TestFailedReadIsUsedAgain(t *testing.T) {
	parallel(t)
	const read = "select fail_with($1)"
	ways := map[string]func(ctx context.Context, conn *cluster.Conn, code string) error{
		"autocommit": func(ctx context.Context, conn *cluster.Conn, code string) error {
			return conn.QueryRow(ctx, read, code).Scan(nil)
		},
		"transaction": func(ctx context.Context, conn *cluster.Conn, code string) error {
			return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return tx.QueryRow(ctx, read, code).Scan(nil) })
		},
		"batch": func(ctx context.Context, conn *cluster.Conn, code string) error {
			var batch pgx.Batch
			batch.Queue(read, code)
			return pgx.BeginFunc(ctx, conn, func(tx pgx.Tx) error { return tx.SendBatch(ctx, &batch).Close() })
		},
	}
	for mode, opts := range map[string]pgtest.PgpoolOptions{"native": native, "snapshot": snapshot} {
		r := startRig(t, opts)
		for _, server := range []*pgtest.Server{r.first, r.second} {
			queryValue(t, server.Addr(), `create function fail_with(code text) returns int stable language plpgsql as
				$$ begin if code <> '' then raise using errcode = code; end if; return 1; end $$`)
		}
		for way, run := range ways {
			t.Run(mode+"/"+way, func(t *testing.T) {
				pool, err := driver.FromDB(open(t, r.Addr()))
				require.NoError(t, err)
				conn, err := pool.Acquire(t.Context())
				require.NoError(t, err)
				defer conn.Release()
				require.NoError(t, run(t.Context(), conn, ""))
				for _, code := range []string{"22012", "23514"} {
					require.ErrorContains(t, run(t.Context(), conn, code), code)
					require.NoError(t, run(t.Context(), conn, ""))
				}
			})
		}
		r.requireAttached(t)
	}
}

// request inserts the row id and raises its n to 2. On the way it reads, fails and rolls back.
func request(ctx context.Context, db *sql.DB, id int) error {
	const insert = "insert into t (id) values ($1)"
	if _, err := db.ExecContext(ctx, insert, id); err != nil {
		return fmt.Errorf("insert: %w", err)
	}
	var duplicate *pgconn.PgError
	if _, err := db.ExecContext(ctx, insert, id); !errors.As(err, &duplicate) || duplicate.Code != "23505" {
		return fmt.Errorf("second insert: %v", err)
	}
	for _, end := range []func(*sql.Tx) error{(*sql.Tx).Commit, (*sql.Tx).Rollback, (*sql.Tx).Commit} {
		if err := increment(ctx, db, id, end); err != nil {
			return fmt.Errorf("increment: %w", err)
		}
	}
	var n int
	return db.QueryRowContext(ctx, "select count(*) from t where id = $1", id).Scan(&n)
}

func increment(ctx context.Context, db *sql.DB, id int, end func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	var n int
	if err := tx.QueryRowContext(ctx, "select count(*) from t where id = $1", id).Scan(&n); err != nil {
		return err
	}
	if err := tx.QueryRowContext(ctx, "select n from t where id = $1 for update", id).Scan(&n); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, "update t set n = $2 where id = $1", id, n+1); err != nil {
		return err
	}
	return end(tx)
}

func BenchmarkOrdinaryProgram(b *testing.B) {
	for mode, opts := range modes {
		r, id := startRig(b, opts), 0
		for _, name := range []string{"pgx", "anywriter"} {
			b.Run(mode+"/"+name, func(b *testing.B) {
				db, err := sql.Open(name, r.DSN())
				require.NoError(b, err)
				defer db.Close()
				b.ReportAllocs()
				for b.Loop() {
					id++
					require.NoError(b, request(b.Context(), db, id))
				}
			})
		}
	}
}
