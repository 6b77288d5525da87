package apps_test

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/golang-migrate/migrate/v4"
	migratepgx "github.com/golang-migrate/migrate/v4/database/pgx/v5"
	"github.com/golang-migrate/migrate/v4/source/iofs"
	"github.com/jackc/pgx/v5"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverdatabasesql"
	"github.com/riverqueue/river/rivermigrate"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/pgxpool"
	"github.com/anywriter/anywriter/driver"
)

// openPool opens a pool on a PostgreSQL of the test's own.
func openPool(t *testing.T) *pgxpool.Pool {
	t.Helper()
	pool, err := pgxpool.New(t.Context(), start(t))
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

func requireOnePerson(t *testing.T, pool *pgxpool.Pool) {
	t.Helper()
	var found int
	require.NoError(t, pool.QueryRow(t.Context(), "select count(*) from people").Scan(&found))
	require.Equal(t, 1, found)
}

func TestGooseOnPool(t *testing.T) {
	pool := openPool(t)
	db := driver.OpenDBFromPool(pool)
	require.NoError(t, migrateByProvider(t.Context(), db, files(".sql", "-- +goose Up\n", "-- +goose NO TRANSACTION\n")))
	require.NoError(t, db.Close())
	requireOnePerson(t, pool)
}

func TestGooseFindsThePoolsSetting(t *testing.T) {
	pool := openPool(t)
	for _, text := range []string{"create schema app", "set search_path = app"} {
		_, err := pool.Exec(t.Context(), text)
		require.NoError(t, err)
	}
	db := driver.OpenDBFromPool(pool)
	require.NoError(t, migrateByProvider(t.Context(), db, files(".sql", "-- +goose Up\n", "-- +goose NO TRANSACTION\n")))
	require.NoError(t, db.Close())
	requireOnePerson(t, pool)
	require.NoError(t, pool.QueryRow(t.Context(), "select count(*) from app.people").Scan(new(int)))
}

func TestMigrateOnPool(t *testing.T) {
	pool := openPool(t)
	source, err := iofs.New(files(".up.sql", "", ""), ".")
	require.NoError(t, err)
	target, err := migratepgx.WithInstance(driver.OpenDBFromPool(pool), &migratepgx.Config{})
	require.NoError(t, err)
	m, err := migrate.NewWithInstance("iofs", source, "anywriter", target)
	require.NoError(t, err)
	upErr := m.Up()
	_, closeErr := m.Close() // it closes the DB
	require.NoError(t, upErr)
	require.NoError(t, closeErr)
	requireOnePerson(t, pool)
}

type personArgs struct{}

func (personArgs) Kind() string { return "person" }

// River's driver for pgx demands pgx's own pool. The other one migrates, inserts a job and completes it.
func TestRiverOnPool(t *testing.T) {
	pool, logger := openPool(t), slog.New(slog.DiscardHandler)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	db := driver.OpenDBFromPool(pool)
	defer db.Close()
	riverDriver := riverdatabasesql.New(db)
	migrator, err := rivermigrate.New(riverDriver, &rivermigrate.Config{Logger: logger})
	require.NoError(t, err)
	_, err = migrator.Migrate(ctx, rivermigrate.DirectionUp, nil)
	require.NoError(t, err)

	workers := river.NewWorkers()
	river.AddWorker(workers, river.WorkFunc(func(ctx context.Context, _ *river.Job[personArgs]) error {
		_, err := pool.Exec(ctx, "create table people as select 1 as id")
		return err
	}))
	client, err := river.NewClient(riverDriver, &river.Config{
		Workers: workers, Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 2}}, Logger: logger,
	})
	require.NoError(t, err)
	completed, unsubscribe := client.Subscribe(river.EventKindJobCompleted)
	defer unsubscribe()
	require.NoError(t, client.Start(ctx))
	defer func() { require.NoError(t, client.Stop(context.Background())) }()
	_, err = client.Insert(ctx, personArgs{}, nil)
	require.NoError(t, err)
	select {
	case <-completed:
	case <-ctx.Done():
		t.Fatal("the job wasn't completed")
	}
	requireOnePerson(t, pool)
}

// The guide's substitute for BeforeAcquire.
func TestTenantOfTransactionOnPool(t *testing.T) {
	pool := openPool(t)
	const query = "select coalesce(current_setting('app.tenant', true), '')"
	var tenant string
	require.NoError(t, pool.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "select set_config('app.tenant', $1, true)", "acme"); err != nil {
			return err
		}
		return tx.QueryRow(ctx, query).Scan(&tenant)
	}))
	require.Equal(t, "acme", tenant)
	require.NoError(t, pool.QueryRow(t.Context(), query).Scan(&tenant))
	require.Empty(t, tenant)
}
