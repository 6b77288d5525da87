package client_test

import (
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

func prepareRunClose(t *testing.T, on execer, text string, args ...any) {
	t.Helper()
	stmt, err := on.Prepare(text)
	require.NoError(t, err)
	defer stmt.Close()
	require.NoError(t, errorOnly(stmt.Exec(args...)))
}

func TestNewStmtHasThePresentTypes(t *testing.T) {
	const insert = "insert into stmt_days values ($1)"
	noon := time.Date(2024, time.May, 6, 12, 0, 0, 0, time.UTC)
	byStmt := func(t *testing.T, db *sql.DB) { prepareRunClose(t, db, insert, noon) }
	inTx := func(t *testing.T, db *sql.DB) {
		inCommittedTx(t, db, func(tx execer) { prepareRunClose(t, tx, insert, noon) })
	}
	byExec := func(t *testing.T, db *sql.DB) { execOK(t, db, insert, noon) }
	byBatch := func(t *testing.T, db *sql.DB) {
		require.NoError(t, drivertest.ClusterOf(t, db).SendBatch(t.Context(), batchOf(insert, noon)).Close())
	}
	byName := func(t *testing.T, db *sql.DB) {
		tx := begin(t, drivertest.ClusterOf(t, db))
		require.NoError(t, errorOnly(tx.Prepare(t.Context(), "add", insert)))
		mustExec(t, tx, "add", noon)
		require.NoError(t, tx.Commit(t.Context()))
	}
	for name, c := range map[string]struct {
		params        string
		noIdleHandles bool
		before, after func(*testing.T, *sql.DB)
	}{
		"on the DB":                  {before: byStmt, after: byStmt},
		"in transactions":            {before: inTx, after: inTx},
		"cache_describe":             {params: "default_query_exec_mode=cache_describe", before: byStmt, after: byStmt},
		"lazy":                       {params: "prepare=lazy", before: byStmt, after: byStmt},
		"after an Exec":              {before: byExec, after: byStmt},
		"an Exec after it":           {before: byStmt, after: byExec},
		"a batch after it":           {before: byStmt, after: byBatch},
		"Tx.Prepare after an Exec":   {before: byExec, after: byName},
		"no idle handles":            {noIdleHandles: true, before: byStmt, after: byStmt},
		"no idle handles, then a Tx": {noIdleHandles: true, before: byStmt, after: inTx},
		"no idle handles, then Exec": {noIdleHandles: true, before: byStmt, after: byExec},
	} {
		t.Run(name, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				db, control := drivertest.OpenShared(t, oneQuietConn, c.params), drivertest.OpenPgx(t)
				if c.noIdleHandles {
					db.SetMaxIdleConns(0)
				}
				execOK(t, control, "drop table if exists stmt_days; create table stmt_days (at date)")
				c.before(t, db)
				execOK(t, control, "truncate stmt_days; alter table stmt_days alter at type timestamp")
				c.after(t, db)
				require.Equal(t, "2024-05-06 12:00:00", valueIn[string](t, control, "select at::text from stmt_days"))
			})
		})
	}
}

func TestStmtsOfTenantsHaveTheirOwnTypes(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, "max_conns_per_node=2")
		const tenants, each = 3, 10
		var wg sync.WaitGroup
		for i := range tenants {
			execOK(t, db, fmt.Sprintf(`drop schema if exists stmt_tenant%[1]d cascade; create schema stmt_tenant%[1]d;
				create type stmt_tenant%[1]d.mood as enum ('glad'); create table stmt_tenant%[1]d.moods (m stmt_tenant%[1]d.mood)`, i))
		}
		store := func(tenant int) error {
			tx, err := db.Begin()
			if err != nil {
				return err
			}
			defer func() { _ = tx.Rollback() }() // after an error
			if _, err := tx.Exec(fmt.Sprintf("set local search_path = stmt_tenant%d", tenant)); err != nil {
				return err
			}
			stmt, err := tx.Prepare("insert into moods values ($1)")
			if err != nil {
				return err
			}
			if _, err := stmt.Exec("glad"); err != nil {
				return err
			}
			return tx.Commit()
		}
		for i := range tenants {
			wg.Go(func() { // ends after its transactions
				for n := range each {
					assert.NoError(t, store((i+n)%tenants))
				}
			})
		}
		wg.Wait()
	})
}

func TestClosedStmtsLeaveTheServer(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := drivertest.OpenShared(t, oneQuietConn)
		for i := range 20 {
			prepareRunClose(t, db, fmt.Sprintf("select 'closed %d'", i))
		}
		require.Zero(t, namedStatements(t, db, "select 'closed%"))
	})
}

func TestRoundTripsOfStmts(t *testing.T) {
	withCountedTrips(t, "prepare=eager", func(t *testing.T, db *sql.DB, trips func(func()) int) {
		for range 3 {
			require.Equal(t, 2, trips(func() { prepareRunClose(t, db, "select $1::int + 1", 1) }))
		}
		texts := []string{"select $1::int + 2", "select $1::int + 3"}
		var lasting []*sql.Stmt
		for _, text := range texts {
			stmt, err := db.Prepare(text)
			require.NoError(t, err)
			defer stmt.Close()
			lasting = append(lasting, stmt)
		}
		for _, idleHandles := range []int{2, 0, 2} {
			db.SetMaxIdleConns(idleHandles)
			for i := range 3 {
				for _, stmt := range lasting {
					require.Equal(t, 1, trips(func() { require.NoError(t, errorOnly(stmt.Exec(1))) }), "%d idle handles", idleHandles)
				}
				require.Equal(t, 2, trips(func() {
					inCommittedTx(t, db, func(tx execer) { require.NoError(t, errorOnly(tx.(*sql.Tx).Stmt(lasting[0]).Exec(1))) })
				}))
				prepareRunClose(t, db, fmt.Sprintf("select %d", i)) // it drops the closed statements
			}
		}
		require.Equal(t, 1, trips(func() { prepareRunClose(t, db, texts[0], 1) }), "as in pgx, it shares the open Stmt")
		require.Equal(t, 1, trips(func() { require.NoError(t, errorOnly(lasting[0].Exec(1))) }))
	})
}

// A Stmt goes on after another with the same text is closed, also on handles that it hasn't used before.
func TestStmtOutlastsAnotherOfItsText(t *testing.T) {
	withCountedTrips(t, "prepare=eager", func(t *testing.T, db *sql.DB, trips func(func()) int) {
		const text = "select $1::int + 4"
		lasting, err := db.Prepare(text)
		require.NoError(t, err)
		defer lasting.Close()
		run := func() { require.NoError(t, errorOnly(lasting.Exec(1))) }
		brief, err := db.Prepare(text)
		require.NoError(t, err)
		db.SetMaxIdleConns(0)
		db.SetMaxIdleConns(1)
		run()
		require.NoError(t, errorOnly(brief.Exec(1)))
		require.NoError(t, brief.Close())
		run()
		require.Equal(t, 1, trips(run))
	})
}

// pgx would encode by the parameter's type, and store other values than released programs do.
func TestStmtWithoutDescriptionEncodesByGoTypes(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		noonInTokyo := time.Date(2024, time.May, 6, 12, 0, 0, 0, time.FixedZone("", 9*60*60))
		for _, mode := range []string{"exec", "simple_protocol"} {
			db := drivertest.OpenShared(t, oneQuietConn, "default_query_exec_mode="+mode)
			execOK(t, db, "drop table if exists stmt_values; create table stmt_values (s text, at timestamp)")
			prepareRunClose(t, db, "insert into stmt_values values ($1, $2)", []byte("hi"), noonInTokyo)
			const take = "delete from stmt_values returning s || ' ' || at"
			require.Equal(t, `\x6869 2024-05-06 03:00:00`, valueIn[string](t, db, take), mode)

			control, err := sql.Open("pgx", drivertest.WithParams(drivertest.SharedDSN(t), "default_query_exec_mode="+mode))
			require.NoError(t, err)
			defer control.Close()
			prepareRunClose(t, control, "insert into stmt_values values ($1, $2)", []byte("hi"), noonInTokyo)
			require.Equal(t, "hi 2024-05-06 12:00:00", valueIn[string](t, db, take), "migrating.md has the difference")
		}
	})
}

// As in pgx, an Exec without arguments uses a statement that the program has prepared.
func TestExecUsesAnOpenStmt(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		const text = "select 'of an open Stmt'"
		db := drivertest.OpenShared(t, oneQuietConn)
		stmt, err := db.Prepare(text)
		require.NoError(t, err)
		execOK(t, db, text)
		require.Equal(t, 1, valueIn[int](t, db, runsByName, text))
		require.NoError(t, stmt.Close())
		execOK(t, db, text)
		require.Zero(t, namedStatements(t, db, text))
	})
}

// pgx has two statements for a text that is run both by itself and by a name of Tx.Prepare.
func TestNamedStatementSharesNothingWithItsText(t *testing.T) {
	const insert = "insert into stmt_zones values ('2024-03-01 12:30') returning to_char(at at time zone 'UTC', 'HH24:MI')"
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.SharedDSN(t)
		for driverName, p := range map[string]*anyPool{"pgxpool": openPgxpool(t, dsn), "cluster": openOurPool(t, dsn)} {
			defer p.close()
			mustExec(t, p, "drop table if exists stmt_zones; create table stmt_zones (at timestamptz)")
			stored := func(zone, call string, inBatch bool) (at string) {
				tx := begin(t, p)
				defer func() { require.NoError(t, tx.Rollback(t.Context())) }()
				mustExec(t, tx, "set local time zone '"+zone+"'")
				if call != insert {
					require.NoError(t, errorOnly(tx.Prepare(t.Context(), call, insert)))
				}
				if !inBatch {
					return scanned[string](t, tx, call)
				}
				var b pgx.Batch
				b.Queue(call).QueryRow(func(row pgx.Row) error { return row.Scan(&at) })
				require.NoError(t, tx.SendBatch(t.Context(), &b).Close())
				return at
			}
			for _, inBatch := range []bool{false, true} {
				name := fmt.Sprint("in batch ", inBatch)
				assert.Equal(t, "03:30", stored("Asia/Tokyo", insert, inBatch), driverName)
				assert.Equal(t, "12:30", stored("UTC", name, inBatch), driverName)
				assert.Equal(t, "12:30", stored("Asia/Tokyo", name, inBatch), "%s: the name keeps its statement", driverName)
				assert.Equal(t, "03:30", stored("Asia/Tokyo", insert, inBatch), driverName)
			}
		}
	})
}

func TestTxPrepareBeforeEachRow(t *testing.T) {
	const rows, insert = 20, "insert into stmt_rows values ($1)"
	for _, mode := range []string{"cache_statement", "cache_describe", "exec"} {
		t.Run(mode, func(t *testing.T) {
			withCountedTrips(t, "default_query_exec_mode="+mode, func(t *testing.T, db *sql.DB, trips func(func()) int) {
				execOK(t, db, "drop table if exists stmt_rows; create table stmt_rows (n int)")
				load := func() {
					tx := begin(t, drivertest.ClusterOf(t, db))
					for i := range rows {
						desc, err := tx.Prepare(t.Context(), "add", insert)
						require.NoError(t, err)
						require.Len(t, desc.ParamOIDs, 1)
						mustExec(t, tx, "add", i)
					}
					require.NoError(t, tx.Commit(t.Context()))
				}
				load()
				require.Equal(t, rows+2, trips(load), "BEGIN goes with the first Prepare")
			})
		})
	}
}

func TestTxPrepareOfAKnownNameWithAnotherText(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		tx := begin(t, drivertest.ClusterOf(t, drivertest.OpenShared(t, oneQuietConn)))
		defer func() { require.NoError(t, tx.Rollback(t.Context())) }()
		for _, want := range []int{1, 2, 2, 1} {
			require.NoError(t, errorOnly(tx.Prepare(t.Context(), "number", fmt.Sprint("select ", want))))
			require.Equal(t, want, scanned[int](t, tx, "number"))
		}
	})
}

// The cache keeps only the hash of a large text.
func TestLargeTextKeepsItsStatement(t *testing.T) {
	withCountedTrips(t, "", func(t *testing.T, db *sql.DB, trips func(func()) int) {
		comment := "/*" + strings.Repeat(" ", 600<<10) + "*/"
		run := func() {
			for i := range 2 {
				text := fmt.Sprint(comment, "select $1::int + ", i)
				require.Equal(t, 5+i, valueIn[int](t, db, text, 5))
				require.NoError(t, drivertest.ClusterOf(t, db).SendBatch(t.Context(), batchOf(text, 5)).Close())
			}
		}
		run()
		require.Equal(t, 4, trips(run))
	})
}
