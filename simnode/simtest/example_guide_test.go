package simtest_test

import (
	"context"
	"database/sql"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// The examples of docs/guides/test-databases.md. They are tests, because each needs a *testing.T.

var migrations = simtest.Files(os.DirFS("testdata/migrations"))

func TestOrder(t *testing.T) {
	t.Parallel()
	db := simtest.New(t, migrations, simtest.ServerVersion(18)).SQL()

	var id int
	err := db.QueryRow("insert into orders(total) values (25) returning id").Scan(&id)
	require.NoError(t, err)
	require.Equal(t, 1, id)
}

var migrated = simtest.Migrate(func(ctx context.Context, dsn string) error {
	db, err := sql.Open("pgx", dsn)
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.ExecContext(ctx, "create table orders(id serial, total int)") // or goose.Up(db, "migrations")
	return err
})

func TestDiskFull(t *testing.T) {
	db := simtest.New(t, migrated)
	_, err := db.Sim.Fail(simnode.Tables("orders"), "53100", 1)
	require.NoError(t, err)

	_, err = db.SQL().Exec("insert into orders(total) values (25)")
	require.ErrorContains(t, err, "53100")
}

func TestSlowReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := simtest.New(t, migrations)
		cfg, err := pgx.ParseConfig(db.DSN())
		require.NoError(t, err)
		cfg.DialFunc = db.Dial // SQL and Pool do this themselves
		other := stdlib.OpenDB(*cfg)
		defer other.Close()

		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		_, err = other.ExecContext(ctx, "select pg_sleep(60)")
		require.ErrorIs(t, err, context.DeadlineExceeded)
	})
}

func TestMailIsSentTwice(t *testing.T) {
	db := simtest.New(t, migrations, simtest.FailFirstAttempts(true))
	mails := 0
	err := driver.RunTx(t.Context(), db.SQL(), nil, func(ctx context.Context, tx *sql.Tx) error {
		mails++ // the bug: this belongs behind RunTx
		_, err := tx.ExecContext(ctx, "insert into orders(total) values (25)")
		return err
	})
	require.NoError(t, err)
	require.Equal(t, 2, mails)
}

func TestImageWithoutSimtest(t *testing.T) {
	ctx, sim := t.Context(), simtest.New(t, migrations).Sim
	image, err := sim.Image(ctx)
	require.NoError(t, err)
	clone, err := simnode.Start(ctx, simnode.Config{Nodes: 5, Image: image})
	require.NoError(t, err)
	defer clone.Close()
	require.NoError(t, execOn(ctx, clone.DSN(), "table orders"))
}
