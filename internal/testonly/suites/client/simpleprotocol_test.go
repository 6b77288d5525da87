package client_test

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
)

const simpleProtocol = "&default_query_exec_mode=simple_protocol"

func TestSimpleExecReturnsTheLastTag(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		p := openOurPool(t, drivertest.SharedDSN(t)+simpleProtocol)
		defer p.close()
		mustExec(t, p, "drop table if exists simple_tags; create table simple_tags (n int)")
		tag := mustExec(t, p, "insert into simple_tags values ($1); insert into simple_tags values ($2), ($2)", 1, 2)
		assert.Equal(t, "INSERT 0 2", tag.String())

		_, err := p.Exec(t.Context(), "insert into simple_tags values ($1); insert into simple_tags values (1), (null + 1/0)", 1)
		requireSQLState(t, err, "22012")
		assert.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
		for _, failing := range []string{"select 1/0", "select 1/(n - n) from simple_tags", "insert into simple_tags values (1/0)"} {
			_, err = p.Exec(t.Context(), "insert into simple_tags values ($1); commit; "+failing, 1)
			requireSQLState(t, err, "22012")
			assert.Equal(t, cluster.CommitSent, cluster.OutcomeOf(err), failing)
		}
	})
}

func TestSimpleQueryReturnsTheTagOfItsRows(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.SharedDSN(t) + simpleProtocol
		ours, control := openOurPool(t, dsn), openPgxpool(t, dsn)
		defer ours.close()
		defer control.close()
		mustExec(t, ours, "drop table if exists simple_results; create table simple_results (n int)")
		tagOf := func(p *anyPool, text string) string {
			rows, err := p.Query(t.Context(), text)
			require.NoError(t, err)
			rows.Close()
			require.NoError(t, rows.Err())
			return rows.CommandTag().String()
		}
		const insert = "insert into simple_results values (1), (2)"
		for _, text := range []string{insert + "; delete from simple_results", "values (1); values (1), (2)", "values (1); " + insert} {
			assert.Equal(t, tagOf(control, text), tagOf(ours, text), text)
		}
		assert.Equal(t, "SELECT 1", tagOf(ours, insert+"; values (1); values (1), (2)"), "pgx returns no rows here")
	})
}

func TestSimpleExecWithoutArgumentsIsSentAsItIs(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		p := openOurPool(t, drivertest.SharedDSN(t)+simpleProtocol)
		defer p.close()
		mustExec(t, p, "create or replace function simple_next(int) returns int language sql return $1 + 1")
		mustExec(t, p, "create or replace function simple_same(int) returns int language sql as $body$ select $1 $body$")
		tx := begin(t, p)
		defer func() { require.NoError(t, tx.Rollback(t.Context())) }()
		mustExec(t, tx, "prepare simple_both (int) as select simple_next(simple_same($1))")
		require.Equal(t, 2, scanned[int](t, tx, "execute simple_both (1)"))
	})
}

func TestTracerGetsOnlyTheArgumentsWithSimpleProtocol(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		traces := func(p *anyPool, args ...any) []string {
			defer p.close()
			ctx := context.WithValue(t.Context(), p.traced, true)
			require.NoError(t, errorOnly(p.Exec(ctx, "select $1::int", args...)))
			require.NoError(t, p.QueryRow(ctx, "select $1::int", args...).Scan(nil))
			return p.traced.lines
		}
		dsn := drivertest.SharedDSN(t)
		require.Equal(t, traces(openPgxpool(t, dsn+simpleProtocol), 7), traces(openOurPool(t, dsn+simpleProtocol), 7))
		option := pgx.QueryExecModeSimpleProtocol
		require.Equal(t, traces(openPgxpool(t, dsn), option, 7), traces(openOurPool(t, dsn), option, 7))
	})
}
