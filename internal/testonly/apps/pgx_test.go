package apps_test

import (
	"database/sql"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
)

func TestCopy(t *testing.T) {
	db, ctx := open(t), t.Context()
	_, err := db.Exec("create table people (id int primary key, name text)")
	require.NoError(t, err)
	conn, err := db.Conn(ctx)
	require.NoError(t, err)
	defer conn.Close()

	people := [][]any{{1, "Ada"}, {2, "Grace"}}
	err = driver.WithPgx(ctx, conn, func(pc *pgx.Conn) error {
		_, err := pc.CopyFrom(ctx, pgx.Identifier{"people"}, []string{"id", "name"}, pgx.CopyFromRows(people))
		return err
	})
	require.NoError(t, err)

	var found int
	require.NoError(t, db.QueryRow("select count(*) from people").Scan(&found))
	require.Equal(t, 2, found)
}

// A statement that the server has stopped has had no effect, and isn't run again.
func TestStatementTimeout(t *testing.T) {
	db, err := sql.Open("anywriter", start(t)+"&statement_timeout=1000")
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec("select pg_sleep(60)")
	var pgErr *pgconn.PgError
	require.True(t, errors.As(err, &pgErr))
	require.Equal(t, "57014", pgErr.Code)
	require.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err))
}

// An error of the server has its SQLSTATE.
func TestDuplicateKey(t *testing.T) {
	db, ctx := open(t), t.Context()
	_, err := db.Exec("create table people (id int primary key, name text)")
	require.NoError(t, err)
	exists := false
	for range 2 {
		_, err := db.ExecContext(ctx, "insert into people (id, name) values ($1, $2)", 1, "Ada")
		if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok && pgErr.Code == "23505" { // unique_violation
			exists = true
		}
	}
	require.True(t, exists)
}
