package system_test

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// inMode runs a test in virtual time, with connections of admin to nodes 1 and 2.
func inMode(t *testing.T, run func(t *testing.T, sim *simnode.Sim, a, b *pgx.Conn)) {
	t.Helper()
	virtualtime.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{DSQL: true, InMemory: true})
		run(t, sim, simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2))
	})
}

// execAll runs each statement in a transaction of its own.
func execAll(t *testing.T, conn *pgx.Conn, statements ...string) {
	t.Helper()
	for _, sql := range statements {
		simbed.Exec(t, conn, sql)
	}
}

// rows returns a result as text, with spaces between values and commas between rows.
func rows(t *testing.T, conn *pgx.Conn, sql string) string {
	t.Helper()
	results, err := conn.PgConn().Exec(t.Context(), sql).ReadAll()
	require.NoError(t, err, sql)
	var lines []string
	for _, row := range results[0].Rows {
		var values []string
		for _, v := range row {
			values = append(values, string(v))
		}
		lines = append(lines, strings.Join(values, " "))
	}
	return strings.Join(lines, ",")
}

func TestIdentity(t *testing.T) {
	inMode(t, func(t *testing.T, _ *simnode.Sim, a, _ *pgx.Conn) {
		for sql, want := range map[string]string{
			"select version(), sys.dsql_major_version()":              "PostgreSQL 16 1",
			"show server_version_num":                                 "160015",
			"show default_transaction_isolation":                      "repeatable read",
			"show transaction_isolation":                              "repeatable read",
			"show timezone":                                           "UTC",
			"show dsql.enable_batched_nestloop":                       "on",
			"select count(*) from pg_namespace where nspname = 'sys'": "1",
		} {
			require.Equal(t, want, rows(t, a, sql), sql)
		}
		require.Equal(t, "16.15", a.PgConn().ParameterStatus("server_version"))
		require.Empty(t, a.PgConn().ParameterStatus("simnode.cluster_id"))
		simbed.Fails(t, a, "42704", "show lc_collate")

		plain := simbed.Connect(t, simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true}), 1)
		require.Equal(t, "150000 read committed 0", rows(t, plain, `select current_setting('server_version_num'),
			current_setting('transaction_isolation'), count(*) from pg_namespace where nspname = 'sys'`))
	})
}

func TestDumpLeavesOutTheSystem(t *testing.T) {
	inMode(t, func(t *testing.T, sim *simnode.Sim, a, _ *pgx.Conn) {
		d, err := sim.Dump(t.Context(), "postgres")
		require.NoError(t, err)
		require.Empty(t, d.Schema)
		execAll(t, a, "create table t (n int)", "create index async on t (n)")
		d, err = sim.Dump(t.Context(), "postgres")
		require.NoError(t, err)
		require.Len(t, d.Tables, 1)
		require.Len(t, d.Schema, 3)
	})
}
