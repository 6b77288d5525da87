//go:build unix

package cluster_test

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// startBouncer starts a PgBouncer with few server sessions in front of the shared
// server.
func startBouncer(t *testing.T, mode string) *pgtest.Bouncer {
	t.Helper()
	return startBouncerOf(t, mode, 4)
}

// startBouncerOf is startBouncer with another number of server sessions than four.
func startBouncerOf(t *testing.T, mode string, sessions int) *pgtest.Bouncer {
	t.Helper()
	return drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": mode, "default_pool_size": strconv.Itoa(sessions)}})
}

// Two programs with default settings behind a pooler that mixes server sessions each
// write to a table of their own, and find there what they have written and nothing else.
func TestProgramsBehindBouncer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	pools := []string{"transaction"}
	if longtest.AtLeast(t, longtest.Long) {
		pools = append(pools, "statement")
	}
	for _, pool := range pools {
		b := startBouncer(t, pool)
		for _, mode := range drivertest.ExecModes {
			t.Run(pool+", "+mode, func(t *testing.T) {
				dsn := drivertest.WithParams(b.DSN(), "default_query_exec_mode="+mode)
				programs := []*pooledProgram{newPooledProgram(t, dsn, "a", pool), newPooledProgram(t, dsn, "b", pool)}
				var running sync.WaitGroup
				for _, p := range programs {
					for worker := range 4 {
						running.Go(func() { p.work(t.Context(), worker) }) // ends after its rounds
					}
				}
				running.Wait()
				for _, p := range programs {
					p.check(t)
				}
			})
		}
	}
}

// pooledProgram is one program of the test: its handle, its table, and what it was
// told.
type pooledProgram struct {
	db     *sql.DB
	name   string
	blocks bool // transactions of several statements are allowed

	mu     sync.Mutex
	stored []int
	errs   []error
}

func newPooledProgram(t *testing.T, dsn, name, pool string) *pooledProgram {
	p := &pooledProgram{db: drivertest.OpenDSN(t, dsn), name: name, blocks: pool == "transaction"}
	plain := drivertest.OpenPgx(t)
	_, err := plain.Exec(fmt.Sprintf("drop table if exists pooled_%s; create table pooled_%[1]s (id int, owner text, at timestamptz)", name))
	require.NoError(t, err)
	return p
}

// pooledRounds is enough for hundreds of changes of the session in each mode.
const pooledRounds = 60

func (p *pooledProgram) work(ctx context.Context, worker int) {
	for i := range pooledRounds {
		id := worker*pooledRounds + i
		err := p.store(ctx, id)
		p.mu.Lock()
		if err == nil {
			p.stored = append(p.stored, id)
		} else {
			p.errs = append(p.errs, err)
		}
		p.mu.Unlock()
	}
}

// store writes a row, by itself or in a transaction, and reads it.
func (p *pooledProgram) store(ctx context.Context, id int) error {
	insert := fmt.Sprintf("insert into pooled_%s values ($1, $2, $3)", p.name)
	now := time.Unix(int64(id), 0)
	if id%3 != 0 || !p.blocks {
		if _, err := p.db.ExecContext(ctx, insert, id, p.name, now); err != nil {
			return err
		}
		return p.read(ctx, p.db, id)
	}
	tx, err := p.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if id%2 == 0 {
		if _, err := tx.ExecContext(ctx, "set local work_mem = '1MB'"); err != nil {
			return err
		}
	}
	if _, err := tx.ExecContext(ctx, insert, id, p.name, now); err != nil {
		return err
	}
	if err := p.read(ctx, tx, id); err != nil {
		return err
	}
	return tx.Commit()
}

func (p *pooledProgram) read(ctx context.Context, from interface {
	QueryRowContext(context.Context, string, ...any) *sql.Row
}, id int,
) error {
	var owner string
	var at time.Time
	err := from.QueryRowContext(ctx, fmt.Sprintf("select owner, at from pooled_%s where id = $1", p.name), id).Scan(&owner, &at)
	if err == nil && (owner != p.name || at.Unix() != int64(id)) {
		return fmt.Errorf("row %d of %s is of %s at %v", id, p.name, owner, at)
	}
	return err
}

func (p *pooledProgram) check(t *testing.T) {
	t.Helper()
	require.Empty(t, p.errs, p.name)
	require.Len(t, p.stored, 4*pooledRounds)
	var rows, ids int
	count := fmt.Sprintf("select count(*), count(distinct id) from pooled_%s where owner = $1", p.name)
	require.NoError(t, drivertest.OpenPgx(t).QueryRow(count, p.name).Scan(&rows, &ids))
	require.Equal(t, len(p.stored), rows, "rows of %s", p.name)
	require.Equal(t, len(p.stored), ids, "different rows of %s", p.name)
}

// Behind a pooler that mixes server sessions texts are checked, too.
func TestPrepareBehindBouncer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, mode := range []string{"transaction", "statement"} {
		db := drivertest.OpenDSN(t, startBouncer(t, mode).DSN())
		for i := range 20 {
			stmt, err := db.Prepare(fmt.Sprintf("select $1::int + %d", i))
			require.NoError(t, err)
			var got int
			require.NoError(t, stmt.QueryRow(1).Scan(&got))
			require.Equal(t, i+1, got)
			_, err = db.Prepare(fmt.Sprintf("select wrong%d", i))
			drivertest.RequireState(t, err, "42703")
		}
		drivertest.CheckIdle(t, db)
	}
}

// What a checkout has left in a server session isn't silently missing when the pooler
// goes on with another one: nothing runs there.
func TestSessionMovesBehindBouncer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	b := startBouncer(t, "transaction")
	plain := drivertest.OpenPgx(t)
	_, err := plain.Exec("drop schema if exists moved cascade; create schema moved; create table moved.t (a int); drop table if exists t; create table t (a int)")
	require.NoError(t, err)
	texts := []string{
		"set search_path = moved", "set search_path = moved; select 1", "select pg_advisory_lock_shared(7)", "listen moved",
		"select set_config('search_path', $1, false)",
	}
	for _, mode := range drivertest.ExecModes {
		for _, text := range texts {
			t.Run(mode+", "+text, func(t *testing.T) { moveSession(t, b, mode, text) })
		}
	}
	var n int
	require.NoError(t, plain.QueryRow("select count(*) from t where a = 2").Scan(&n))
	require.Zero(t, n, "rows where the search path didn't lead")
}

// moveSession has a checkout leave something in its server session, and the pooler give
// it another one.
func moveSession(t *testing.T, b *pgtest.Bouncer, mode, text string) {
	ctx := t.Context()
	// A probe, or the check of a second connection, could take the server session before the test does.
	db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), "default_query_exec_mode="+mode, "probe_interval=1m", "min_idle=0", "max_conns_per_node=1"))
	conn, err := db.Conn(ctx)
	require.NoError(t, err)
	var args []any
	if strings.Contains(text, "$1") {
		args = []any{"moved"}
	}
	_, err = conn.ExecContext(ctx, text, args...)
	require.NoError(t, err)
	_, err = conn.ExecContext(ctx, "insert into t values ($1)", 1)
	require.NoError(t, err, "the session is the same")
	release := occupy(t, b, conn)
	_, err = conn.ExecContext(ctx, "insert into t values ($1)", 2)
	require.ErrorIs(t, err, driver.ErrSessionLost)
	require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
	require.ErrorContains(t, err, "pooler")
	_, err = conn.BeginTx(ctx, nil)
	require.ErrorIs(t, err, driver.ErrSessionLost)
	release()
	require.NoError(t, conn.Close())
	drivertest.CheckIdle(t, db)
}

// occupy keeps the server session that a connection has met last busy, until the
// function that it returns is called.
func occupy(t *testing.T, b *pgtest.Bouncer, conn *sql.Conn) (release func()) {
	t.Helper()
	const question = "select pg_backend_pid()"
	var last int
	require.NoError(t, conn.QueryRowContext(t.Context(), question).Scan(&last))
	other, err := sql.Open("pgx", drivertest.WithParams(b.DSN(), "default_query_exec_mode=exec"))
	require.NoError(t, err)
	for {
		tx, err := other.Begin()
		require.NoError(t, err)
		var pid int
		require.NoError(t, tx.QueryRow(question).Scan(&pid))
		if pid == last {
			return func() {
				require.NoError(t, tx.Rollback())
				require.NoError(t, other.Close())
			}
		}
		defer tx.Rollback()
	}
}

// Behind a pooler that leaves a client its session everything of it works.
func TestSessionStaysBehindBouncer(t *testing.T) {
	b := drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "session"}})
	virtualtime.Test(t, func(t *testing.T) {
		for _, mode := range drivertest.ExecModes {
			db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), "max_conns_per_node=2", "default_query_exec_mode="+mode))
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			for _, text := range []string{
				"set work_mem = '1MB'", "create temp table stays (a int)", "reset all", "insert into stays values (1)",
				"vacuum stays", "do 'begin commit; end'", "select 1; select 2", "discard all", "select pg_advisory_lock(8)", "select 1",
			} {
				_, err := conn.ExecContext(t.Context(), text)
				require.NoError(t, err, "%s: %s", mode, text)
			}
			tx, err := conn.BeginTx(t.Context(), &sql.TxOptions{Isolation: sql.LevelSerializable})
			require.NoError(t, err)
			_, err = tx.Exec("select 1")
			require.NoError(t, err)
			require.NoError(t, tx.Commit())
			require.NoError(t, conn.Close())
			drivertest.CheckIdle(t, db)
		}
	})
}

// The statements that another program has prepared in a server session stay there,
// whatever ours prepares by hand and in whatever mode it works.
func TestNeighboursNamesStay(t *testing.T) {
	b := drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction", "default_pool_size": "1"}})
	drivertest.WithShared(t, func(t *testing.T) {
		neighbour, err := sql.Open("pgx", b.DSN())
		require.NoError(t, err)
		defer neighbour.Close()
		neighbour.SetMaxOpenConns(1)
		check := func() {
			t.Helper()
			var got int
			require.NoError(t, neighbour.QueryRow("select $1::int + 5", 1).Scan(&got))
			require.Equal(t, 6, got)
		}
		check()
		for _, mode := range drivertest.ExecModes {
			db := drivertest.OpenDSN(t, drivertest.WithParams(b.DSN(), "default_query_exec_mode="+mode))
			for _, text := range []string{"prepare by_hand as select 1", "deallocate by_hand", "set work_mem = '1MB'"} {
				_, err := db.Exec(text)
				require.NoError(t, err, "%s: %s", mode, text)
				drivertest.CheckIdle(t, db) // after the session's reset
				check()
			}
		}
	})
}
