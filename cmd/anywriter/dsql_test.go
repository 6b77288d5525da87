package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSimGivesTheCommandItsCertificateAuthority(t *testing.T) {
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
	for _, flags := range []string{"sim --postgres host=a", "sim --single-writer", "sim --aurora", "sim --eventual", "sim --sequence-blocks"} {
		status, _, stderr := w.run("anywriter " + flags + " --dsql -- true")
		require.Equal(t, exitUsage, status, flags)
		require.Contains(t, stderr, "--dsql can't be used with", flags)
		require.Contains(t, stderr, strings.Fields(flags)[1], flags)
	}
}
