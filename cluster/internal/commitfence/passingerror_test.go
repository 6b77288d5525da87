package commitfence

import (
	"testing"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/catalog"
	"github.com/anywriter/anywriter/cluster/internal/commitfence/xid"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
	"github.com/anywriter/anywriter/cluster/internal/wire/syncrep"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/fence"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// failingFunctions replaces built-in functions by ones that raise the SQLSTATE in test.code.
const failingFunctions = `create function fail() returns int language plpgsql as $$ begin
		if current_setting('test.code') <> '' then raise 'not now' using errcode = current_setting('test.code'); end if;
		return 1;
	end $$;
	alter function pg_catalog.pg_control_system rename to real_control_system;
	create function pg_catalog.pg_control_system() returns table (system_identifier int8) language sql as 'select public.fail()::int8';
	alter function pg_catalog.pg_get_userbyid rename to real_get_userbyid;
	create function pg_catalog.pg_get_userbyid(oid) returns name language sql as 'select public.fail()::text::name';
	alter function pg_catalog.pg_backend_pid rename to real_backend_pid;
	create function pg_catalog.pg_backend_pid() returns int language sql as 'select public.fail()'`

// The queries that come before a commit or after a lost one conclude nothing from an error that
// may pass.
func TestPassingErrorsConcludeNothing(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	conn, err := pgconn.Connect(ctx, pgtest.Start(t, pgtest.Options{}).DSN())
	require.NoError(t, err)
	defer conn.Close(ctx)
	exec := func(sql string) { require.NoError(t, conn.Exec(ctx, sql).Close()) }
	exec(failingFunctions)
	postgres, _ := engine.ByName("postgres")

	for _, code := range []string{"57014", "53200", "55P03", "55000", "40001", "XX000", "57P01", "57P03", "08006", "25P02"} {
		exec("deallocate all; set test.code = '" + code + "'")
		_, err := xid.Examine(ctx, conn)
		assert.True(t, Interrupted(ctx, conn, err), "%s of the history for transaction IDs: %v", code, err)
		_, err = readTable(ctx, conn, &postgres, fence.Table{Schema: "public", Name: "fence"})
		assert.True(t, Interrupted(ctx, conn, err), "%s of the table's definition: %v", code, err)

		// The process ID 1 shows a pooler.
		preparer := prepared.New(conn, prepared.NewCache(8), nil)
		entry, err := preparer.Describe(ctx, prepared.Request{SQL: "select 1", Named: true})
		require.NoError(t, err)
		assert.Empty(t, entry.Desc.Name, "%s of the process ID", code)
		exec("set test.code = ''")
		_, err = preparer.Describe(ctx, prepared.Request{SQL: "select 2", Named: true})
		require.NoError(t, err)
		assert.True(t, preparer.SessionShowsPooler(), "%s of the process ID", code)
	}
	for _, code := range []string{"42501", "42883", "0A000"} {
		exec("set test.code = '" + code + "'")
		ids, err := xid.Examine(ctx, conn)
		require.NoError(t, err, code)
		assert.False(t, ids.Complete)
	}

	require.Error(t, conn.Exec(ctx, "begin; select 1/0").Close()) // the catalogs now answer with 25P02
	remote, _ := catalog.QueryRemoteTables(ctx, conn)
	assert.Equal(t, decision.Unavailable, remote)
	_, err = syncrep.HasImplicitCalls(ctx, conn)
	assert.Error(t, err)
}
