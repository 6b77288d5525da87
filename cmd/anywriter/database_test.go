package main

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestAFlagNamesTheDatabase(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	w := newWorkplace(t, map[string]string{"schema.sql": "create role app; grant connect on database shop to app; create table t (n int)"})
	status, _, stderr := w.run("anywriter sim --init schema.sql -- true")
	require.Equal(t, exitFailed, status)
	require.Contains(t, stderr, "--database")

	status, stdout, stderr := w.run(`anywriter sim --database shop --init schema.sql -- sh -c 'client "select current_database(), count(*) from t"; echo $PGDATABASE'`)
	require.Zero(t, status, stderr)
	require.Regexp(t, `^shop.0\nshop\n$`, stdout)

	status, stdout, stderr = w.run(`anywriter explore --database shop --init schema.sql -- sh -c 'client "insert into t values (1)" || client "insert into t values (1)"'`)
	require.Equal(t, exitFailed, status, stderr)
	status, _, stderr = w.run(regexp.MustCompile(`anywriter explore .* --replay .*`).FindString(stdout))
	require.Equal(t, exitFailed, status, stderr)

	for _, flags := range []string{"sim --dsql", "sim --postgres host=/nowhere", "explore --dsql", "explore --postgres host=/nowhere"} {
		status, _, stderr := w.run("anywriter " + flags + " --database shop -- true")
		require.Equal(t, exitUsage, status, flags)
		require.Contains(t, stderr, "--database", flags)
	}
}
