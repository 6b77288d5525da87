package apps_test

import (
	"context"
	"database/sql"
	"errors"
	"io/fs"
	"testing/fstest"

	"github.com/golang-migrate/migrate/v4"
	migratepgx "github.com/golang-migrate/migrate/v4/database/pgx/v5"
	"github.com/golang-migrate/migrate/v4/source/iofs"
	"github.com/jackc/pgx/v5"
	tern "github.com/jackc/tern/v2/migrate"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"

	"github.com/anywriter/anywriter/simnode/simtest"
)

// migrator applies the migrations of a folder to a database.
type migrator func(ctx context.Context, dsn string, folder fs.FS) error

// prices returns a folder with the first n of two migrations. The second must not run twice.
func prices(n int, suffix, up string) fs.FS {
	folder := fstest.MapFS{"1_prices" + suffix: {Data: []byte(up + "create table prices (id int primary key, cents int);\ninsert into prices values (1, 5);\n")}}
	if n > 1 {
		folder["2_cents"+suffix] = &fstest.MapFile{Data: []byte(up + "update prices set cents = cents * 100;\n")}
	}
	return folder
}

func withGoose(options ...goose.ProviderOption) migrator {
	return func(ctx context.Context, dsn string, folder fs.FS) error {
		db, err := sql.Open("pgx", dsn)
		if err != nil {
			return err
		}
		defer db.Close()
		provider, err := goose.NewProvider(goose.DialectPostgres, db, folder, options...)
		if err != nil {
			return err
		}
		_, err = provider.Up(ctx)
		return err
	}
}

// withLockedGoose tries the lock every second, which is goose's shortest period.
func withLockedGoose(ctx context.Context, dsn string, folder fs.FS) error {
	locker, err := lock.NewPostgresSessionLocker(lock.WithLockTimeout(1, 60), lock.WithUnlockTimeout(1, 1))
	if err != nil {
		return err
	}
	return withGoose(goose.WithSessionLocker(locker))(ctx, dsn, folder)
}

func withMigrate(_ context.Context, dsn string, folder fs.FS) error {
	source, err := iofs.New(folder, ".")
	if err != nil {
		return err
	}
	db, err := sql.Open("pgx", dsn)
	if err != nil {
		return err
	}
	defer db.Close()
	target, err := migratepgx.WithInstance(db, &migratepgx.Config{})
	if err != nil {
		return err
	}
	defer target.Close()
	m, err := migrate.NewWithInstance("iofs", source, "pgx", target)
	if err != nil {
		return err
	}
	if err := m.Up(); !errors.Is(err, migrate.ErrNoChange) {
		return err
	}
	return nil
}

func withTern(ctx context.Context, dsn string, folder fs.FS) error {
	conn, err := pgx.Connect(ctx, dsn)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	m, err := tern.NewMigrator(ctx, conn, "public.schema_version")
	if err != nil {
		return err
	}
	if err := m.LoadMigrations(folder); err != nil {
		return err
	}
	return m.Migrate(ctx)
}

// tool is a migration tool with the form of its files.
type tool struct {
	name       string
	apply      migrator
	suffix, up string
}

var (
	unlockedGoose = tool{"goose", withGoose(), ".sql", "-- +goose Up\n"}
	lockingTools  = []tool{
		{"goose", withLockedGoose, ".sql", "-- +goose Up\n"},
		{"golang-migrate", withMigrate, ".up.sql", ""},
		{"tern", withTern, ".sql", ""},
	}
)

// schema is a database after the first n migrations.
func (m tool) schema(n int) *simtest.Schema {
	return simtest.Migrate(func(ctx context.Context, dsn string) error { return m.apply(ctx, dsn, prices(n, m.suffix, m.up)) })
}
