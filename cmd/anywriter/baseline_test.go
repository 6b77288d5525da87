package main

import (
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestABaselineThatIsTooLargeIsRefused(t *testing.T) {
	name := filepath.Join(t.TempDir(), "baseline.json")
	require.NoError(t, os.WriteFile(name, []byte(`{"version": 1}`), 0o600))
	args := []string{"--serve", "true", "--each-request", "--baseline", name, "--", "true"}
	_, err := parseExplore(args, io.Discard)
	require.NoError(t, err)

	require.NoError(t, os.Truncate(name, maxBaselineMiB<<20+1))
	_, err = parseExplore(args, io.Discard)
	require.ErrorContains(t, err, "larger than 64 MiB")
}

func TestAReportOfMostlyRefusedRoutesServesAsABaseline(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	requireCurl(t)
	w := newWorkplace(t, map[string]string{
		"s.sql": "create table log (v text)",
		"tests.sh": `curl -s "$SERVICE_URL/log" --data-urlencode "sql=insert into log values ('a')"
			curl -fs "$SERVICE_URL/private"; curl -fs -X PUT "$SERVICE_URL/private"`,
	})
	const command = "anywriter explore --init s.sql --serve shop --each-request --budget 12 "
	status, _, stderr := w.run(command + "--json -- sh tests.sh > accepted.json")
	require.Equal(t, exitNoVerdict, status, stderr)
	require.Contains(t, stderr, "most routes were only refused")
	status, _, stderr = w.run(command + "--baseline accepted.json -- sh tests.sh")
	require.Equal(t, exitOK, status, stderr)
}
