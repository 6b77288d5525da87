package collection_test

import (
	"context"
	"database/sql"
	"os"
	"testing"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

var fencedShop = simtest.Migrate(func(ctx context.Context, dsn string) error {
	config, err := driver.ParseConfig(drivertest.WithParams(dsn, "commit_fence=table"))
	if err != nil {
		return err
	}
	if err := cluster.InstallFence(ctx, config); err != nil {
		return err
	}
	script, err := os.ReadFile("testdata/shop.sql")
	if err != nil {
		return err
	}
	db, err := sql.Open("anywriter", dsn)
	if err != nil {
		return err
	}
	defer db.Close()
	_, err = db.ExecContext(ctx, string(script))
	return err
})

// onDriver returns a program that runs work on the driver with the given commit_fence, and
// once more after an error that again accepts.
func onDriver(fence string, again func(error) bool, work func(context.Context, *sql.DB) error) simtest.Func {
	return func(ctx context.Context, c *simtest.Copy) (any, error) {
		db, err := sql.Open("anywriter", drivertest.WithParams(c.DSN(), "commit_fence="+fence))
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, func() { _ = db.Close() })
		return nil, retryIf(again, func() error { return work(ctx, db) })
	}
}

func runTx(ctx context.Context, db *sql.DB) error {
	return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		var balance int
		if err := tx.QueryRowContext(ctx, getBalance+" for update").Scan(&balance); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, setBalance, balance+10)
		return err
	})
}

func autocommit(ctx context.Context, db *sql.DB) error {
	_, err := db.ExecContext(ctx, debit)
	return err
}

// noEffect takes the driver at its word, so a wrong outcome shows as a second write.
func noEffect(err error) bool {
	outcome := driver.OutcomeOf(err)
	return outcome == driver.NotSent || outcome == driver.DefinitelyAborted
}

func unknown(err error) bool { return driver.OutcomeOf(err) == driver.CommitSent }

// TestDriver explores this project's driver. The program retries whatever had no effect by the driver's
// outcome, so a wrong outcome would show as a second write. With a commit fence it also retries unknown
// outcomes, of which there must be none. The search with the fence's table stops before it is complete.
//
//	ANYWRITER_TEST_DEPTH=long go test ./simnode/explore/internal/collection -run TestDriver -v
func TestDriver(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	plain := simtest.Explorer{Schema: shop, AllOrNothing: true}
	// The table's own statements fail too, and the driver waits before it repeats them.
	fenced := simtest.Explorer{Schema: fencedShop, AllOrNothing: true, Ignore: []string{"anywriter.fence"}, Budget: explore.Budget{Runs: 100}}
	// With a fence no outcome stays unknown, so a retry of unknown outcomes writes nothing twice.
	decided := func(err error) bool { return noEffect(err) || unknown(err) }

	t.Run("a retry of an unknown outcome needs the fence", func(t *testing.T) {
		finds(t, plain, report.WrittenTwice, onDriver("off", decided, runTx))
	})
	for _, p := range []struct {
		name   string
		with   simtest.Explorer
		run    simtest.Func
		copies int
	}{
		{"RunTx", plain, onDriver("off", noEffect, runTx), 1},
		{"autocommit", plain, onDriver("off", noEffect, autocommit), 1},
		{"RunTx, xid", plain, onDriver("xid", decided, runTx), 1},
		{"RunTx, table", fenced, onDriver("table", decided, runTx), 1},
		{"autocommit, table", fenced, onDriver("table", decided, autocommit), 1},
		{"two RunTx", plain, onDriver("off", noEffect, runTx), 2},
		{"two RunTx, xid", plain, onDriver("xid", decided, runTx), 2},
		{"two RunTx, table", fenced, onDriver("table", decided, runTx), 2},
	} {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			findsNothing(t, p.with, copies(p.copies, p.run)...)
		})
	}
}
