package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheMigrationToolIsNamedAndReported(t *testing.T) {
	w := newWorkplace(t, map[string]string{"m/1_a.sql": "create table t (v text); lock table t", "m/notes.sql": "not SQL"})
	const summary = `^schema: sqlx, 1 file applied, 1 skipped \(m/notes.sql\)\n$`
	for _, c := range []struct {
		line   string
		status int
		stderr string
	}{
		{`anywriter sim --init m --migration-tool sqlx -- client 'table t'`, exitOK, summary},
		{`anywriter explore --init m --migration-tool SQLx --budget 8 -- client 'table t'`, exitOK, summary},
		{`anywriter sim --init m --migration-tool sqlz -- true`, exitUsage, "want one of atlas, "},
		{`anywriter explore --migration-tool sqlx -- true`, exitNoVerdict, "add --init"},
		{`anywriter sim --init n -- true`, exitFailed, `no such file or folder; did you mean "m"\?`},
		{`mkdir empty; anywriter sim --init empty/ -- true`, exitFailed, "the folder is empty"},
	} {
		status, _, stderr := w.run(c.line)
		require.Equal(t, c.status, status, "%s\n%s", c.line, stderr)
		require.Regexp(t, c.stderr, stderr, c.line)
	}
}
