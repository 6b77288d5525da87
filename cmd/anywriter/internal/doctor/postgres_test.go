package doctor

import (
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestPostgreSQLProblems(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	conn, err := pgx.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	for _, sql := range []string{
		"create role plain login; create role crowded login connection limit 0; create role few login connection limit 7",
		"create database small connection limit 9",
	} {
		_, err = conn.Exec(t.Context(), sql)
		require.NoError(t, err)
	}
	require.NoError(t, conn.Close(t.Context()))
	waiting := pgtest.Start(t, pgtest.Options{Settings: map[string]string{"synchronous_standby_names": "absent"}})
	standby, bouncer := server.Standby(t), server.Bouncer(t, pgtest.BouncerOptions{})
	with := func(old, new string) []string { return []string{strings.Replace(server.DSN(), old, new, 1)} }
	for want, dsns := range map[string][]string{
		"Problems: 0":                  with("postgres@", "plain@"),
		"doesn't let this user log in": with("postgres@", "absent@"),
		"no free connection":           with("postgres@", "crowded@"),
		"or database allows 7":         with("postgres@", "few@"),
		"one for each handle":          with("postgres@", "few@"),
		"Call SetMaxOpenConns":         with("postgres@", "few@"),
		"or database allows 9":         with("/postgres?", "/small?user=plain&"),
		"database doesn't exist":       with("/postgres?", "/absent?"),
		"accepts no connections":       with("/postgres?", "/template0?"),
		"has no TLS":                   with("disable", "require"),
		"refuses a run-time parameter": with("?", "?work_mem=much&"),
		"synchronous standby":          {waiting.DSN()},
		"data will diverge":            {server.DSN(), waiting.DSN()},
		"No node takes writes":         {standby.DSN()},
		"target_session_attrs=standby": {standby.DSN()},
		"all work goes to 1 of 2":      {server.DSN() + "&target_session_attrs=standby", standby.DSN()},
		"No usable node matches":       {server.DSN() + "&target_session_attrs=read-only"},
		"Writes can go to 1 of 2":      {server.DSN(), standby.DSN()},
		"(pooler) answers":             {bouncer.DSN()},
		"pooler_statements=named":      {bouncer.DSN()},
		"on the DB or Pool fails":      {bouncer.DSN()},
		"ignore_startup_parameters":    {bouncer.DSN() + "&work_mem=8MB"},
	} {
		t.Run(want, func(t *testing.T) {
			dsns[0] += "&acquire_timeout=60s&dial_timeout=60s&probe_interval=30s"
			require.Contains(t, diagnose(t, nil, dsns...), want)
		})
	}
}
