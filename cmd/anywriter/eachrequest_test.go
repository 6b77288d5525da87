package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

func TestEachRequestOfASmallService(t *testing.T) {
	t.Parallel()
	requireCurl(t)
	w := newWorkplace(t, map[string]string{
		"s.sql":    "create table log (v text)",
		"tests.sh": `curl -s "$SERVICE_URL/log" --data-urlencode "sql=insert into log values ('a')"`,
	})
	_, stdout, stderr := w.run("anywriter explore --init s.sql --serve shop --each-request --budget 12 -- sh tests.sh")
	require.Regexp(t, `POST /log +1 `, stdout, stderr)
}

func TestEachRequestOfAnExpressAPI(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const args = "--serve 'BUG=1 node api.js' --each-request --budget 150 -- sh api-tests.sh books"
	sh := expressService.shell(t)
	r := sh.explore(t, `--html "$BIN/page.html" `+args)
	require.Len(t, r.Findings, 1, r.String())
	require.Equal(t, report.LostUpdate, r.Finding.Kind)
	require.Equal(t, []string{"PUT /books/1"}, r.Finding.Requests)

	files, err := sh.command(t, `cat "$BIN/sid" "$BIN/page.html"`).Output()
	require.NoError(t, err)
	cookie, page, _ := strings.Cut(string(files), "\n")
	require.Contains(t, page, "DELETE /books/{id}")
	require.Contains(t, page, "&lt;i&gt;new")
	text, err := json.Marshal(r)
	require.NoError(t, err)
	require.NotContains(t, page+string(text), cookie)

	out, err := sh.command(t, r.Finding.Replay).CombinedOutput()
	require.EqualError(t, err, "exit status 1", "%s", out)
	out, err = sh.command(t, strings.Replace(r.Finding.Replay, "BUG=1", "", 1)).CombinedOutput()
	require.NoError(t, err, "after the fix: %s", out)

	baseline := filepath.Join(t.TempDir(), "baseline.json")
	require.NoError(t, os.WriteFile(baseline, text, 0o600))
	accepted := sh.explore(t, "--baseline "+shellWord(baseline)+" "+args)
	require.Empty(t, accepted.Findings)
	require.Len(t, accepted.Accepted, 1)
}

// BenchmarkEachRequest sweeps an API of 30 write routes with the default budget. It reports the time from
// the command's start to the end of the shallow pass.
//
//	go test ./cmd/anywriter -run '^$' -bench EachRequest/jobs_1 -benchtime 1x
func BenchmarkEachRequest(b *testing.B) {
	const client = "sh api-tests.sh books carts events files groups issues notes orders pages tasks"
	for _, jobs := range []int{1, 2} {
		b.Run(fmt.Sprint("jobs_", jobs), func(b *testing.B) {
			sh := expressService.shell(b)
			for b.Loop() {
				r := sh.explore(b, fmt.Sprint("--serve 'node api.js' --each-request --jobs ", jobs, " -- ", client))
				require.Empty(b, r.Findings, r.String())
				require.Len(b, r.Routes, 31)
				b.ReportMetric(r.ShallowSeconds, "shallow-s")
				b.ReportMetric(float64(r.Runs), "runs")
				b.ReportMetric(100*float64(r.PointsTried)/float64(r.Points), "%faults")
			}
		})
	}
}
