package simtest_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/fstest"
	"testing/synctest"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/simtest"
)

var notes = simtest.Files(fstest.MapFS{"notes.sql": {Data: []byte("create table notes (id int primary key); insert into notes values (1)")}})

func TestOnDSQL(t *testing.T) {
	t.Setenv("ANYWRITER_POSTGRES", "postgres://127.0.0.1:1/ignored")
	check := func(t *testing.T, options ...simtest.Option) *simtest.DB {
		db, attempts := simtest.New(t, notes, append(options, simtest.FailFirstAttempts(true))...), 0
		require.NoError(t, driver.RunTx(t.Context(), db.SQL(), nil, func(ctx context.Context, tx *sql.Tx) error {
			attempts++
			_, err := tx.ExecContext(ctx, "insert into notes values (2)")
			return err
		}))
		require.Equal(t, 2, attempts)
		var got string
		require.NoError(t, db.Pool().QueryRow(t.Context(), "select current_user || count(*) from notes").Scan(&got))
		require.Equal(t, "admin2", got)
		return db
	}
	synctest.Test(t, func(t *testing.T) { check(t, simtest.OnDSQL()) })
	check(t, simtest.Cluster(simnode.Config{DSQL: true}))
	simtest.New(t, notes, simtest.OnPostgres("")) // the same schema has a build of each kind
	db := check(t, simtest.OnDSQL(), simtest.Cluster(simnode.Config{Nodes: 1}))
	t.Setenv("PGSSLROOTCERT", "system") // the user's own authorities don't matter
	conn, err := pgx.Connect(t.Context(), db.DSN())
	require.NoError(t, err)
	require.NoError(t, conn.Close(t.Context()))

	test := runInner(t, func(t testing.TB) { simtest.New(t, notes, simtest.OnDSQL(), simtest.OnPostgres("host=127.0.0.1")) })
	require.Contains(t, test.log.String(), "OnPostgres: DSQL needs the simulated storage")
}
