package apps_test

import (
	"context"
	"database/sql"
	"io/fs"
	"testing"
	"testing/fstest"

	"github.com/golang-migrate/migrate/v4"
	"github.com/golang-migrate/migrate/v4/database/pgx/v5"
	"github.com/golang-migrate/migrate/v4/source/iofs"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"
	"github.com/stretchr/testify/require"
)

// files returns a folder with migrations of two commands, of which one can't run in a
// transaction.
func files(suffix, up, alone string) fs.FS {
	return fstest.MapFS{
		"1_people" + suffix: {Data: []byte(up + "create table people (id int primary key, name text);\ninsert into people values (1, 'a;b');\n")},
		"2_index" + suffix:  {Data: []byte(alone + up + "create index concurrently people_name on people (name);\n")},
	}
}

// goose runs its migrations on the *sql.DB, under a lock that keeps other programs out.
func TestGoose(t *testing.T) {
	db, migrations, ctx := open(t), files(".sql", "-- +goose Up\n", "-- +goose NO TRANSACTION\n"), t.Context()
	locker, err := lock.NewPostgresSessionLocker()
	require.NoError(t, err)

	provider, err := goose.NewProvider(goose.DialectPostgres, db, migrations, goose.WithSessionLocker(locker))
	require.NoError(t, err)
	_, err = provider.Up(ctx)
	require.NoError(t, err)

	var found int
	require.NoError(t, db.QueryRow("select count(*) from people").Scan(&found))
	require.Equal(t, 1, found)
}

// goose.Up sends each statement of a NO TRANSACTION file to the DB, which keeps the setting. The
// provider runs the file on one sql.Conn.
func TestGooseSettingWithoutTransaction(t *testing.T) {
	migrations := fstest.MapFS{"1_index.sql": {Data: []byte(`-- +goose NO TRANSACTION
-- +goose Up
set lock_timeout = '3s';
create table seen as select current_setting('lock_timeout') as lock_timeout;
create index concurrently on seen (lock_timeout);
`)}}
	seen := func(db *sql.DB) (lockTimeout string) {
		require.NoError(t, db.QueryRow("select lock_timeout from seen").Scan(&lockTimeout))
		return lockTimeout
	}
	db := open(t)
	goose.SetBaseFS(migrations)
	defer goose.SetBaseFS(nil)
	require.NoError(t, goose.Up(db, "."))
	require.Equal(t, "3s", seen(db))

	_, err := db.Exec("drop table seen, goose_db_version; reset lock_timeout")
	require.NoError(t, err)
	require.NoError(t, migrateByProvider(t.Context(), db, migrations))
	require.Equal(t, "3s", seen(db))
}

// migrateByProvider is the recipe of docs/guides/migrating.md.
func migrateByProvider(ctx context.Context, db *sql.DB, migrations fs.FS) error {
	locker, err := lock.NewPostgresSessionLocker()
	if err != nil {
		return err
	}
	provider, err := goose.NewProvider(goose.DialectPostgres, db, migrations, goose.WithSessionLocker(locker))
	if err != nil {
		return err
	}
	_, err = provider.Up(ctx)
	return err
}

// golang-migrate takes one connection of the *sql.DB, and sends each file as one text.
func TestMigrate(t *testing.T) {
	db, migrations := open(t), files(".up.sql", "", "")
	source, err := iofs.New(migrations, ".")
	require.NoError(t, err)

	target, err := pgx.WithInstance(db, &pgx.Config{})
	require.NoError(t, err)
	m, err := migrate.NewWithInstance("iofs", source, "anywriter", target)
	require.NoError(t, err)
	defer m.Close() // it holds a sql.Conn
	require.NoError(t, m.Up())

	var found int
	require.NoError(t, db.QueryRow("select count(*) from people").Scan(&found))
	require.Equal(t, 1, found)
}
