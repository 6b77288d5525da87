package apps_test

import (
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
