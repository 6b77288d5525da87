package simtest_test

import (
	"context"
	"database/sql"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// The example of docs/guides/dsql.md.

var accounts = simtest.Files(os.DirFS("testdata"), "accounts.sql")

func deposit(ctx context.Context, db *sql.DB, id, cents int) error {
	return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "update accounts set cents = cents + $2 where id = $1", id, cents)
		return err
	})
}

func TestDepositIsRetried(t *testing.T) {
	db := simtest.New(t, accounts, simtest.OnDSQL())
	_, err := db.Sim.RejectCommits(1)
	require.NoError(t, err)

	require.NoError(t, deposit(t.Context(), db.SQL(), 1, 500))

	var cents int
	require.NoError(t, db.SQL().QueryRow("select cents from accounts where id = 1").Scan(&cents))
	require.Equal(t, 500, cents)
}

// The driver asks a server of version 16 whether it is DSQL. Those queries aren't the program's.
func TestSearchWithTheDriverOnDSQLIsComplete(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	explorer := simtest.Explorer{Schema: accounts, Options: []simtest.Option{simtest.OnDSQL()}}
	report := explorer.Report(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
		return nil, deposit(ctx, c.SQL(), 1, 500)
	})
	require.Contains(t, report.String(), "the search is complete")
}
