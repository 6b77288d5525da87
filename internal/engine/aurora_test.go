package engine

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// TestAuroraOnPostgreSQL runs the profile's queries on a server that imitates two of its functions.
func TestAuroraOnPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	conn := connect(t, start(t), "postgres")
	rows := func(query string) [][][]byte {
		result := conn.PgConn().ExecParams(t.Context(), query, nil, nil, nil, nil).Read()
		require.NoError(t, result.Err, query)
		return result.Rows
	}
	found := func() string { return postgres().Refine(string(rows(postgres().Identity)[0][2])).Name }
	require.Equal(t, "postgres", found())
	require.NoError(t, simple(t, conn, `
		create function pg_catalog.aurora_db_instance_identifier() returns text language sql return 'db-1';
		create function pg_catalog.aurora_replica_status()
			returns table (server_id text, session_id text, replica_lag_in_msec real, last_update_timestamp timestamptz) language sql
			as $$ values ('db-1', 'MASTER_SESSION_ID', null::real, now() - interval '1 day'), ('db-2', 'a', 12.5, now()),
				('db-3', 'b', 0, null), ('deleted', 'c', 0, now() - interval '6 minutes') $$;
		update pg_extension set extname = 'pglogical'`))
	require.Equal(t, "aurora", found(), "whatever extensions it has")
	require.Equal(t, "db-1", string(rows(aurora().Identity)[0][1]))
	require.Equal(t, [][][]byte{{[]byte("f"), nil, {}, {}, []byte("f")}}, rows(aurora().Progress))
	require.Equal(t, [][][]byte{{[]byte("f"), nil}}, rows(aurora().ProgressFallback))
	require.Equal(t, [][][]byte{{[]byte("db-1")}, {[]byte("db-2")}, {[]byte("db-3")}}, rows(aurora().Members().Query))
}
