package cluster_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
)

// openAsYugabyte returns a PostgreSQL server under YugabyteDB's profile, with an empty schema.
// The first call of the schema's function conflict_once raises 40001.
func openAsYugabyte(t *testing.T, schema string) *sql.DB {
	t.Helper()
	require.NoError(t, errorOnly(drivertest.OpenShared(t).Exec(`drop schema if exists `+schema+` cascade; create schema `+schema+`;
		set search_path = `+schema+`; create table t (id int primary key); create sequence calls;
		create function conflict_once() returns int language plpgsql as $$ begin
			if nextval('calls') = 1 then raise serialization_failure; end if; return 1; end $$`)))
	return drivertest.OpenShared(t, "engine=yugabyte", "search_path="+schema)
}

// YugabyteDB commits a COPY in batches, unless it runs in a transaction.
func TestFailedCopyOnYugabyte(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		db := openAsYugabyte(t, "ybcopy")
		pool, table, columns := drivertest.ClusterOf(t, db), pgx.Identifier{"t"}, []string{"id"}
		duplicate := [][]any{{1}, {2}, {1}}

		_, err := pool.CopyFrom(t.Context(), table, columns, pgx.CopyFromRows(duplicate))
		drivertest.RequireState(t, err, "23505")
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "a row is refused: %v", err)

		broken := errors.New("the source has failed")
		_, err = pool.CopyFrom(t.Context(), table, columns, pgx.CopyFromSlice(3, func(i int) ([]any, error) {
			if i == 2 {
				return nil, broken
			}
			return []any{i}, nil
		}))
		require.ErrorIs(t, err, broken)
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%v", err)

		_, err = db.Exec("copy t from program 'echo 1; echo 1'")
		assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "COPY as a statement: %v", err)

		_, err = pool.CopyFrom(t.Context(), pgx.Identifier{"missing"}, columns, pgx.CopyFromRows(duplicate))
		assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "no row was sent: %v", err)

		err = pool.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
			return errorOnly(tx.CopyFrom(ctx, table, columns, pgx.CopyFromRows(duplicate)))
		})
		assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), "in a transaction: %v", err)
	})
}

// YugabyteDB commits a schema change in a transaction of its own, which no rollback undoes.
func TestSchemaChangeOnYugabyte(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		texts    []string
		attempts int
		outcome  driver.Outcome
	}{
		"a conflict after DDL":      {[]string{"create table u ()", "select conflict_once()"}, 1, driver.CommitSent},
		"a conflict after TRUNCATE": {[]string{"truncate t", "select conflict_once()"}, 1, driver.CommitSent},
		"a conflict in DDL":         {[]string{"create table u as select conflict_once()"}, 1, driver.CommitSent},
		"a conflict after INTO":     {[]string{"select 1 into u", "select conflict_once()"}, 1, driver.CommitSent},
		"a conflict in INTO":        {[]string{"select conflict_once() into u"}, 1, driver.CommitSent},
		"a conflict in EXPLAIN":     {[]string{"explain analyze create table u as select conflict_once()"}, 1, driver.CommitSent},
		"a conflict before DDL":     {[]string{"select conflict_once()", "create table u ()"}, 2, driver.Committed},
		"a conflict after a lock":   {[]string{"lock t", "select conflict_once()"}, 2, driver.Committed},
		"DDL that is refused":       {[]string{"create table t ()"}, 1, driver.DefinitelyAborted},
	} {
		attempts, err := runTexts(t, openAsYugabyte(t, "ybddl"), c.texts...)
		assert.Equal(t, c.attempts, attempts, name)
		assert.Equal(t, c.outcome, driver.OutcomeOf(err), "%s: %v", name, err)
	}

	db := openAsYugabyte(t, "ybddl")
	_, err := db.Exec("create table u (); select conflict_once()")
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "several commands: %v", err)

	tx, err := db.Begin()
	require.NoError(t, err)
	require.NoError(t, errorOnly(tx.Exec("create table v ()")))
	assert.Equal(t, driver.CommitSent, driver.OutcomeOf(tx.Rollback()), "the table may stay")

	_, err = openAsYugabyte(t, "ybddl").Exec("insert into t values (2); select conflict_once()")
	assert.NoError(t, err, "several commands without DDL are one transaction")
}

// Retry mustn't run a function again whose transaction a statement has committed.
func TestRetryAfterCommitAsText(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		for _, commit := range []string{"commit", "commit and chain"} {
			openAsYugabyte(t, "chained")
			db, attempts := drivertest.OpenShared(t, "search_path=chained"), 0
			err := driver.Retry(t.Context(), nil, func(ctx context.Context) error {
				attempts++
				tx, err := db.BeginTx(ctx, nil)
				require.NoError(t, err)
				defer tx.Rollback()
				require.NoError(t, errorOnly(tx.Exec("insert into t values ($1)", attempts)))
				require.NoError(t, errorOnly(tx.Exec(commit)))
				return errorOnly(tx.Exec("select conflict_once()"))
			})
			assert.Equal(t, 1, attempts, commit)
			assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), "%s: %v", commit, err)
		}
	})
}

// A transaction that a statement has rolled back is repeated, unless a later write was committed.
func TestRetryAfterRollbackAsText(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const insert = "insert into t values (1)"
	for _, c := range []struct {
		texts    []string
		attempts int
	}{
		{[]string{insert, "rollback; begin", insert}, 2},
		{[]string{"rollback and chain; " + insert}, 2},
		{[]string{"commit and chain", insert}, 2},
		{[]string{"rollback", insert, "begin"}, 1},
		{[]string{"rollback; " + insert, "begin"}, 1},
		{[]string{"rollback and chain", insert + "; commit; begin"}, 1},
	} {
		openAsYugabyte(t, "rolledback")
		db, attempts := drivertest.OpenShared(t, "search_path=rolledback"), 0
		err := driver.Retry(t.Context(), nil, func(ctx context.Context) error {
			attempts++
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			defer tx.Rollback()
			for _, text := range c.texts {
				require.NoError(t, errorOnly(tx.Exec(text)))
			}
			return errorOnly(tx.Exec("select conflict_once()"))
		})
		assert.Equal(t, c.attempts, attempts, "%q: %v", c.texts, err)
	}
}

// A function that raises 25006 on every node isn't a failover, so RunTx doesn't wait for its end.
func TestFunctionRefusesWrites(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		attempts, err := runTexts(t, drivertest.OpenShared(t), "select 1", "do 'begin raise read_only_sql_transaction; end'")
		drivertest.RequireState(t, err, "25006")
		assert.Equal(t, 1, attempts)
	})
}
