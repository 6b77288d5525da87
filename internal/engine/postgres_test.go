package engine

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// start starts PostgreSQL, or skips the test where there is none.
func start(t *testing.T) *pgtest.Server {
	t.Helper()
	return pgtest.Start(t, pgtest.Options{})
}

func connect(t *testing.T, s *pgtest.Server, user string) *pgx.Conn {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), fmt.Sprintf("host=%s port=%d user=%s dbname=postgres", s.SocketDir(), s.Port(), user))
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close(t.Context()) }) // the server goes anyway
	return conn
}

// shown returns the one value of a query.
func shown(t *testing.T, conn *pgx.Conn, query string) (value string) {
	t.Helper()
	require.NoError(t, conn.QueryRow(t.Context(), query).Scan(&value))
	return value
}

// simple sends a text by the simple protocol.
func simple(t *testing.T, conn *pgx.Conn, text string) error {
	t.Helper()
	_, err := conn.PgConn().Exec(t.Context(), text).ReadAll()
	return err
}

// TestSpockProbe asks PostgreSQL, with the parameter that Spock would have, as a
// superuser and as an ordinary user.
func TestSpockProbe(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := start(t)
	admin := connect(t, server, "postgres")
	_, err := admin.Exec(t.Context(), "create role spock_app login")
	require.NoError(t, err)
	const closed = "read-only by spock.readonly"
	for mode, want := range map[string][2]string{ // for the superuser, and for the other
		"":      {"writer", "writer"},
		"off":   {"writer", "writer"},
		"user":  {closed, closed},
		"local": {"writer", closed},
		"all":   {closed, closed},
	} {
		for i, user := range []string{"postgres", "spock_app"} {
			conn := connect(t, server, user)
			if mode != "" {
				_, err := conn.Exec(t.Context(), "select set_config('spock.readonly', $1, false)", mode)
				require.NoError(t, err)
			}
			require.Equal(t, want[i], shown(t, conn, spock().Probe), "%q, %s", mode, user)
			require.Equal(t, want[i], shown(t, conn, spock().ProbeFallback), "%q, %s", mode, user)
			require.Equal(t, "writer", shown(t, conn, postgres().Probe))
		}
	}
}

// Behind a pooler, the queries run with the settings of the program's session.
func TestProbesUnderAProgramsSettings(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := start(t)
	conn := connect(t, server, "postgres")
	firstRow := func(query string) [][]byte {
		result := conn.PgConn().ExecParams(t.Context(), query, nil, nil, nil, nil).Read()
		require.NoError(t, result.Err, query)
		return result.Rows[0]
	}
	// Instances of different releases must order the writers alike, so this form of the text is fixed.
	run := string(firstRow("select timestamptz_send(pg_postmaster_start_time())")[0])
	identity := fmt.Sprintf("%s/%d/%s", firstRow("select system_identifier from pg_control_system()")[0], server.Port(), run)
	require.NoError(t, simple(t, conn, "set bytea_output = escape; set standard_conforming_strings = off; set extra_float_digits = -15; "+
		"set enable_seqscan = off; set enable_nestloop = off; set jit = off"))

	assert.Equal(t, identity, string(firstRow(postgres().Identity)[1]))
	progress := firstRow(postgres().Progress)
	assert.Equal(t, run, string(progress[0]))
	assert.Regexp(t, `\.\d\d`, string(progress[4]), "the seconds aren't rounded")

	const jitAboveCost = 100_000 // the server's default
	for _, p := range []Profile{postgres(), citus(), multimaster(), pgd(), spock(), pglogical(), pgactive(), synchronous()} {
		for _, query := range []string{p.Probe, p.ProbeFallback, p.Identity, p.IdentityFallback, p.Timeline, p.History, p.Progress, p.ProgressFallback} {
			if query == "" {
				continue
			}
			var plans []struct {
				Plan struct {
					Cost float64 `json:"Total Cost"`
				}
			}
			require.NoError(t, json.Unmarshal(firstRow("explain (format json) " + query)[0], &plans))
			assert.Less(t, plans[0].Plan.Cost, float64(jitAboveCost), "%s: %s", p.Name, query)
		}
	}
}
