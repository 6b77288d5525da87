package main

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestPrintedIgnoreFlagSilencesTheFinding(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w := newWorkplace(t, map[string]string{
		"s.sql":    `create table "Ann's" (n int, "seen,$last" int); insert into "Ann's" values (1, 0); create table log (v text)`,
		"visit.sh": `client "update \"Ann's\" set \"seen,\$last\" = 1; insert into log values ('x')" || true`,
	})
	status, stdout, _ := w.run("anywriter explore --init s.sql -- sh visit.sh")
	require.Equal(t, 1, status, stdout)
	flag := regexp.MustCompile(`\nReplay: .*\n.*: (--ignore .*)\n$`).FindStringSubmatch(stdout)
	require.NotNil(t, flag, stdout)

	status, stdout, stderr := w.run("anywriter explore --init s.sql " + flag[1] + " -- sh visit.sh")
	require.Equal(t, exitOK, status, "%s\n%s%s", flag[1], stdout, stderr)
}
