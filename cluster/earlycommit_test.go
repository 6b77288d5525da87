package cluster_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// earlyCommits are statements that commit the open transaction on CockroachDB.
var earlyCommits = []string{
	"RELEASE SAVEPOINT cockroach_restart",
	"release COCKROACH_RESTART",
	`/* done */ release savepoint "cockroach_restart"`,
	"release savepoint cockroach_restart_2",
	"show commit timestamp",
}

// retryTexts runs statements in a transaction under Retry, and returns the number of calls.
func retryTexts(t *testing.T, db *sql.DB, texts ...string) (calls int, err error) {
	err = driver.Retry(t.Context(), nil, func(ctx context.Context) error {
		calls++
		tx, err := db.BeginTx(ctx, nil)
		require.NoError(t, err)
		defer tx.Rollback()
		for _, text := range texts {
			if _, err := tx.ExecContext(ctx, text); err != nil {
				return err
			}
		}
		return tx.Commit()
	})
	return calls, err
}

func TestEarlyCommitOnCockroachDB(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, commit := range earlyCommits {
		for name, c := range map[string]struct {
			texts   []string
			fail    func(string, int) string
			calls   int
			outcome driver.Outcome
		}{
			"success":                    {[]string{commit}, nil, 1, driver.Committed},
			"a conflict":                 {[]string{commit}, once(commit, "40001"), 2, driver.Committed},
			"a lost response":            {[]string{commit}, once(commit, "EOF"), 1, driver.CommitSent},
			"an ambiguous result":        {[]string{commit}, once(commit, "40003"), 1, driver.CommitSent},
			"lost among other commands":  {[]string{"insert b; " + commit}, once(commit, "EOF"), 1, driver.CommitSent},
			"the connection breaks next": {[]string{commit, "select 2"}, once("select 2", "EOF"), 1, driver.CommitSent},
		} {
			for _, run := range []func(*testing.T, *sql.DB, ...string) (int, error){retryTexts, runTexts} {
				server := &drivertest.Splitter{Fail: c.fail}
				calls, err := run(t, server.Open(t), append([]string{"savepoint cockroach_restart", "insert a"}, c.texts...)...)
				assert.Equal(t, c.calls, calls, "%s: %s", commit, name)
				assert.Equal(t, c.outcome, driver.OutcomeOf(err), "%s: %s: %v", commit, name, err)
			}
		}

		server := &drivertest.Splitter{Fail: once(commit, "EOF")}
		err := pgx.BeginFunc(t.Context(), drivertest.ClusterOf(t, server.Open(t)), func(tx pgx.Tx) error {
			var b pgx.Batch
			b.Queue("insert a")
			b.Queue(commit)
			return tx.SendBatch(t.Context(), &b).Close()
		})
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s in a batch: %v", commit, err)
	}
}

func TestRollbackAfterEarlyCommit(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		tx, err := new(drivertest.Splitter).Open(t).Begin()
		require.NoError(t, err)
		for _, text := range []string{"savepoint cockroach_restart", "insert a", earlyCommits[0]} {
			require.NoError(t, errorOnly(tx.Exec(text)))
		}
		err = tx.Rollback()
		require.Error(t, err)
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)
	})
}

// Which RELEASE commits depends on the engine and on the setting force_savepoint_restart.
func TestReleaseOfOtherSavepoints(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct {
			param, set, savepoint string
			calls                 int
		}{
			"an ordinary savepoint": {"", "select 2", "s", 2},
			"another engine":        {"&engine=postgres", "select 2", "cockroach_restart", 2},
			"forced by the DSN":     {"&options=-c%20force_savepoint_restart%3Don", "select 2", "s", 1},
			"forced by SET":         {"", "SET FORCE_SAVEPOINT_RESTART = true", "s", 1},
			"named in a comment":    {"", "set work_mem = '8MB' /* not force_savepoint_restart */", "s", 2},
		} {
			server := &drivertest.Splitter{Fail: func(sql string, times int) string {
				if strings.HasPrefix(sql, "release") && times == 1 {
					return "EOF"
				}
				return ""
			}}
			db := server.OpenAs(t, "postgres://u@one:1/db?sslmode=disable"+c.param, func(*driver.Config) {})
			calls, err := retryTexts(t, db, c.set, "savepoint "+c.savepoint, "insert a", "release "+c.savepoint)
			assert.Equal(t, c.calls, calls, "%s: %v", name, err)
		}
	})
}
