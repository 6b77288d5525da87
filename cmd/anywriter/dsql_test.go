package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestSimGivesTheCommandItsCertificateAuthority(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	w := newWorkplace(t, map[string]string{"schema.sql": "create table t (v text primary key)", "own.pem": "the user's own\n"})
	status, stdout, stderr := w.run(`mkdir 'a b+&c'; export TMPDIR="$PWD/a b+&c" NODE_EXTRA_CA_CERTS=own.pem
		anywriter sim --dsql --init schema.sql -- sh -c '
			client "select current_user, count(*) from t"; echo $PGSSLMODE $DATABASE_URL
			head -1 "$PGSSLROOTCERT"; tail -1 "$NODE_EXTRA_CA_CERTS"; anywriter status >&2' && ls "$TMPDIR"`)
	require.Zero(t, status, stderr)
	require.Regexp(t, `^admin.0\nverify-full postgres://admin:\S+/postgres\?sslmode=verify-full&sslrootcert=/\S+\.pem\n-----BEGIN CERTIFICATE-----\nthe user's own\n$`, stdout)
}

func TestDSQLRefusesFlagsThatDoNotFitIt(t *testing.T) {
	w := newWorkplace(t, nil)
	for _, flags := range []string{"sim --postgres host=a", "sim --single-writer", "sim --aurora", "sim --eventual", "sim --sequence-blocks", "explore --postgres host=a", "explore --lag"} {
		status, _, stderr := w.run("anywriter " + flags + " --dsql -- true")
		require.Equal(t, exitUsage, status, flags)
		require.Contains(t, stderr, "--dsql can't be used with", flags)
		require.Contains(t, stderr, strings.Fields(flags)[1], flags)
	}
}

func TestExploreOnDSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w := newWorkplace(t, map[string]string{"schema.sql": "create table t (id int primary key, n int)"})
	status, stdout, stderr := w.run(`anywriter explore --dsql --init schema.sql --setup 'client "insert into t values (1, 0)"' --invariant 'select n < 2 from t' \
		-- sh -c 'test -s "$PGSSLROOTCERT" && client begin "update t set n = n + 1" commit'`)
	require.Equal(t, 1, status, stderr)
	require.Contains(t, stdout, "no retry after a conflict (40001)")
	replay := regexp.MustCompile(`anywriter explore --dsql .* --replay .*`).FindString(stdout)
	status, stdout, stderr = w.run(replay)
	require.Equal(t, 1, status, stderr)
	require.Contains(t, stdout, "no retry after a conflict (40001)")

	_, _, stderr = w.run("anywriter explore --replay v4.a-XX000-334bd0fc-1 -- true")
	require.Contains(t, stderr, "needs --dsql")
}
