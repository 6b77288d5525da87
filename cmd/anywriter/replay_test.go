package main

import (
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
)

func TestAShellReadsTheReplayLineBack(t *testing.T) {
	args := []string{
		"--init", "a b.sql", "--init", "m/*.sql", "--migration-tool", "sqlx", "--copies", "2", "--ignore", "t,u.c", "--invariant", "select v = 'it''s'\nfrom t",
		"--all-or-nothing", "--no-contention", "--lag", "--timeout", "3s", "--postgres", "host=a dbname=b", "--replay", "to;ken", "--",
		"sh", "", "~", "a=b", "#", `"$HOME" '!' \n`, "it's", "`id`", "\x1b[2J\t\\c'%s\xff\u202e1", "postgres://u:$PW@h/d", "where password='x'",
		"postgres://u:secret@h/d", "--password=secret", "PGPASSWORD=secret psql", "postgres://h?password=secret&a=b",
	}
	f, err := parseExplore(append([]string{"--json", "--html", "x", "--budget", "5"}, args...), io.Discard)
	require.NoError(t, err)
	line := f.replayLine("to;ken")
	require.Equal(t, line, status.Printable(line))
	require.NotContains(t, line, "secret")
	_, stdout, stderr := newWorkplace(t, nil).run(`PASSWORD=secret; printf '%s\0' ` + line)
	require.Equal(t, args, strings.Split(strings.TrimSuffix(stdout, "\x00"), "\x00")[2:], stderr)
}

func TestWithoutPassword(t *testing.T) {
	for dsn, want := range map[string]string{
		"postgres://u:se%40cret@h:5/d?sslmode=disable":     "postgres://u@h:5/d?sslmode=disable",
		"postgresql://u:se@cret@h/d":                       "postgresql://u@h/d",
		"postgres://h:5/d?user=a@b":                        "postgres://h:5/d?user=a@b",
		"postgres://h/d?password=s&a=b&sslpassword=secret": "postgres://h/d?a=b",
		`password = 'se \' cret' host=h`:                   "host=h",
		`host=h password=se\ cret user=u`:                  "host=h user=u",
	} {
		require.Equal(t, want, withoutPassword(dsn))
	}
}

func TestReplayLineHasAVariableForEachSecret(t *testing.T) {
	args := []string{
		"--setup", "STRIPE_KEY=xyzzy1 DB_PASSWORD=xyzzy2 seed --api-token 'xyzzy 3'", "--replay", "t", "--",
		"curl", "-u", "bob:xyzzy4", "-H", "Authorization: Bearer xyzzy5", "--password", "xyzzy2",
		`curl -H 'Cookie: a=xyzzy6; b=1' -H "Idempotency-Key: k-1" -d '{"secret": "xyzzy7"}' $SERVICE_URL`,
	}
	f, err := parseExplore(args, io.Discard)
	require.NoError(t, err)
	line := f.replayLine("t")
	require.NotContains(t, line, "xyzzy")
	const variables = `STRIPE_KEY=xyzzy1 PASSWORD=xyzzy2 API_TOKEN='xyzzy 3' PASSWORD_2=xyzzy4 AUTHORIZATION=xyzzy5 COOKIE='a=xyzzy6; b=1' SECRET=xyzzy7`
	_, stdout, stderr := newWorkplace(t, nil).run(variables + `; printf '%s\0' ` + line)
	require.Equal(t, args, strings.Split(strings.TrimSuffix(stdout, "\x00"), "\x00")[2:], stderr)
}

func TestReplayLineLeavesTheShellsVariablesAlone(t *testing.T) {
	t.Setenv("API_TOKEN", "another")
	t.Setenv("SECRET", "xyzzy4")
	args := []string{"--replay", "t", "--", "app", "--pwd=xyzzy1", "--oldpwd", "xyzzy2", "--api-token=xyzzy3", "--secret=xyzzy4", "line\n", "a\nsk_live_xyzzy5678"}
	f, err := parseExplore(args, io.Discard)
	require.NoError(t, err)
	line := f.replayLine("t")
	require.NotContains(t, line, "xyzzy")
	const variables = `PASSWORD=xyzzy1 PASSWORD_2=xyzzy2 API_TOKEN_2=xyzzy3 TOKEN=sk_live_xyzzy5678`
	_, stdout, stderr := newWorkplace(t, nil).run(variables + `; printf '%s\0' ` + line)
	require.Equal(t, args, strings.Split(strings.TrimSuffix(stdout, "\x00"), "\x00")[2:], stderr)
}
