package engine

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestLagOfAuroraInstanceThatIsListedTwice(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	conn := connect(t, start(t), "postgres")
	require.NoError(t, simple(t, conn, `
		create table status (server_id text, replica_lag_in_msec real, age interval);
		create function pg_catalog.aurora_db_instance_identifier() returns text language sql return 'db-2';
		create function pg_catalog.aurora_replica_status()
			returns table (server_id text, replica_lag_in_msec real, last_update_timestamp timestamptz) language sql
			as $$ select server_id, replica_lag_in_msec, now() - age from public.status $$`))
	onReplica := strings.Replace(aurora().Progress, "pg_catalog.pg_is_in_recovery()", "pg_catalog.bool(1)", 1)
	for name, c := range map[string]struct{ rows, want string }{
		"once":                      {"('db-2', 12, null), ('db-3', 5000, '0')", "12"},
		"only an old row":           {"('db-2', 5000, '1 h')", "5000"},
		"not at all":                {"('db-3', 12, '0')", ""},
		"equal rows":                {"('db-2', 5000, null), ('db-2', 5000, null)", "5000"},
		"old row without lag":       {"('db-2', 12, '1 min'), ('db-2', 5000, '0')", "5000"},
		"old row with lag":          {"('db-2', 900000, '1 min'), ('db-2', 12, '0')", "12"},
		"own row has no time":       {"('db-2', 900000, '1 min'), ('db-2', 12, null)", "12"},
		"both rows are current":     {"('db-2', 12, '0'), ('db-2', 5000, '1 s'), ('db-2', 13, null)", "5000"},
		"both rows are old":         {"('db-2', 900000, '1 h'), ('db-2', 12, '1 min')", "12"},
		"row of its time as writer": {"('db-2', null, null), ('db-2', 5000, '1 min')", "5000"},
	} {
		require.NoError(t, simple(t, conn, "truncate status; insert into status values "+c.rows))
		result := conn.PgConn().ExecParams(t.Context(), onReplica, nil, nil, nil, nil).Read()
		require.NoError(t, result.Err, name)
		require.Equal(t, c.want, string(result.Rows[0][1]), name)
	}
}
