package simtest_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// readThenWrite loses updates. It uses each way in which the driver describes and sends a statement.
func readThenWrite(ctx context.Context, c *simtest.Copy) (any, error) {
	db := c.SQL()
	read, err := db.PrepareContext(ctx, "select n from counter where id = $1")
	if err != nil {
		return nil, err
	}
	defer read.Close()
	if _, err := db.ExecContext(ctx, "delete from log where n < 0"); err != nil {
		return nil, err
	}
	var n int
	if err := read.QueryRowContext(ctx, 1).Scan(&n); err != nil {
		return nil, err
	}
	return nil, inTransaction(ctx, db, func(tx *sql.Tx) error {
		for _, text := range []string{"select count(*) from counter", "insert into log (n) values (1) returning id"} {
			if _, err := tx.ExecContext(ctx, text); err != nil {
				return err
			}
		}
		write, err := tx.PrepareContext(ctx, "update counter set n = $1")
		if err == nil {
			_, err = write.ExecContext(ctx, n+1)
		}
		return err
	})
}

// writeTwice repeats a transaction whose outcome is unknown.
func writeTwice(ctx context.Context, c *simtest.Copy) (any, error) {
	db := c.SQL()
	write := func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "update counter set n = n + 1 returning n")
		return err
	}
	if inTransaction(ctx, db, write) == nil {
		return nil, nil
	}
	return nil, inTransaction(ctx, db, write)
}

func inTransaction(ctx context.Context, db *sql.DB, work func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }() // after an error
	if err := work(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// A token counts the statements that the driver sends. These were made with the release 263faac4.
func TestReleasedTokensOfProgramsOnTheDriverReplay(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, c := range []struct {
		programs     []simtest.Func
		token, title string
	}{
		{[]simtest.Func{readThenWrite, readThenWrite}, "v6.a6b1", "lost update: counter.n is 1 instead of 2 where id=1"},
		{[]simtest.Func{writeTwice}, "v6.a-after-334bd0fc-1", "written twice after a lost COMMIT: counter.n is 2 instead of 1 where id=1"},
	} {
		r := simtest.Explorer{Schema: counter, Replay: c.token}.Report(t, c.programs...)
		require.NotNil(t, r.Finding, "%v", r)
		require.Equal(t, c.title, r.Finding.Title)

		found := simtest.Explorer{Schema: counter}.Report(t, c.programs...).Finding
		require.NotNil(t, found)
		require.Equal(t, c.token+".pg18", found.Token, "the search has other steps than before")
	}
}
