package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// sampleService is one of the programs in testdata/services.
type sampleService struct {
	dir    string // below testdata/services
	probe  string // a command that succeeds if the service's libraries are installed
	schema string // the flag that builds the schema
	serve  string // the value of --serve
	script string // a command that calls one endpoint's function without a server
}

var (
	expressService = sampleService{
		dir: "express", probe: `node -e 'require("express"); require("pg")'`,
		schema: "--init ../schema.sql", serve: "node server.js", script: "node script.js",
	}
	djangoService = sampleService{
		dir: "django", probe: `"$PYTHON" -c 'import django, psycopg2'`,
		schema: `--setup '"$PYTHON" manage.py migrate'`,
		serve:  `"$PYTHON" manage.py runserver --noreload 127.0.0.1:$PORT`, script: `"$PYTHON" script.py`,
	}
	netHTTPService = sampleService{
		dir: "nethttp", probe: `go build -o "$BIN/nethttp" .`,
		schema: "--init ../schema.sql", serve: "nethttp",
	}
)

// serviceShell runs command lines in the directory of a service.
type serviceShell struct {
	dir string
	env []string
}

// shell skips the test if the service's libraries are missing, or fails it if
// ANYWRITER_SERVICES_REQUIRE is set. Node finds its libraries through NODE_PATH, and PYTHON names
// the interpreter that has Django.
func (s sampleService) shell(t testing.TB) serviceShell {
	self, err := os.Executable()
	require.NoError(t, err)
	bin := t.TempDir()
	require.NoError(t, os.Symlink(self, filepath.Join(bin, "anywriter")))
	env := append([]string{"PYTHON=python3"}, os.Environ()...)
	env = append(env, "BIN="+bin, "PATH="+bin+":"+os.Getenv("PATH"), "PYTHONDONTWRITEBYTECODE=1", "no_proxy=*", "GORACE=atexit_sleep_ms=0")
	sh := serviceShell{dir: filepath.Join("testdata", "services", s.dir), env: env}
	if out, err := sh.command(t, "curl --version >/dev/null && "+s.probe).CombinedOutput(); err != nil {
		require.Empty(t, os.Getenv("ANYWRITER_SERVICES_REQUIRE"), "%s: %v\n%s", s.probe, err, out)
		t.Skipf("the %s service needs curl, and this command must succeed: %s", s.dir, s.probe)
	}
	return sh
}

func (sh serviceShell) command(t testing.TB, line string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
	cmd.Dir, cmd.Env = sh.dir, sh.env
	return cmd
}

// explore requires a verdict.
func (sh serviceShell) explore(t testing.TB, args string) *report.Report {
	t.Helper()
	out, err := sh.command(t, "exec anywriter explore --json "+args).Output()
	var r report.Report
	require.NoError(t, json.Unmarshal(out, &r), "%s", out)
	if r.Finding == nil {
		require.NoError(t, err, "%s", out)
	} else {
		require.EqualError(t, err, "exit status 1", "%s", out)
	}
	return &r
}

// request returns the arguments of explore that post to an endpoint.
func (s sampleService) request(flags, endpoint string) string {
	return s.schema + " " + flags + " --serve " + shellWord(s.serve) + ` -- sh -c 'curl -fsS -d key=order-17 $SERVICE_URL/` + endpoint + `'`
}

// endpointCase is an endpoint and the expected finding, which is empty for a correct endpoint.
type endpointCase struct {
	flags, endpoint string
	kind            report.Kind
}

func (c endpointCase) check(t *testing.T, s sampleService, sh serviceShell) {
	r := sh.explore(t, s.request(c.flags, c.endpoint))
	t.Log(r)
	if c.kind == "" {
		require.Nil(t, r.Finding, "a false alarm")
		require.Positive(t, r.Faults)
		return
	}
	require.NotNil(t, r.Finding, "a miss")
	require.Equal(t, c.kind, r.Finding.Kind)
	out, err := sh.command(t, r.Finding.Replay).CombinedOutput()
	require.EqualError(t, err, "exit status 1", "%s", out)
	require.Contains(t, string(out), c.kind)
}

func TestServeFindsARaceInExpress(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	endpointCase{"--copies 2", "racy", report.LostUpdate}.check(t, expressService, expressService.shell(t))
}

func TestServeJudgesEveryEndpoint(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	common := []endpointCase{
		{"--copies 2", "atomic", ""},
		{"--copies 2 --budget 200", "transaction", ""},
		{"--copies 2 --budget 50", "mutex", ""},
		{"--retry", "keyed", ""},
		{"--copies 2", "racy", report.LostUpdate},
		{"--copies 2 --jobs 2", "racy", report.LostUpdate},
		{"", "retrying", report.WrittenTwice},
		{"--retry", "transaction", report.WrittenTwice},
	}
	for s, own := range map[sampleService][]endpointCase{
		expressService: {
			{"--copies 2 --budget 200", "parallel", ""},
			{"", "detached", report.LostWrite},
			{"", "unhandled", report.Crash},
			{"", "poisoned", report.Outage},
		},
		djangoService:  {{"", "swallowing", report.LostWrite}},
		netHTTPService: {{"", "fatal", report.Crash}},
	} {
		t.Run(s.dir, func(t *testing.T) {
			sh := s.shell(t)
			for _, c := range append(own, common...) {
				t.Run(c.endpoint+" "+c.flags, func(t *testing.T) { c.check(t, s, sh) })
			}
			t.Run("on PostgreSQL", func(t *testing.T) {
				postgres := "--postgres " + shellWord(pgtest.Start(t, pgtest.Options{}).DSN())
				endpointCase{postgres + " --copies 2", "racy", report.LostUpdate}.check(t, s, sh)
				endpointCase{postgres, "transaction", ""}.check(t, s, sh)
			})
		})
	}
}

// BenchmarkServe searches one or two copies of a transaction: as requests to a service, and as a script
// that starts in each run. The time includes the schema's setup and the service's start.
// Each request starts curl, which takes a large part of a run. NODE_PATH must have express and pg, and
// PYTHON must name a Python with Django and psycopg2.
//
//	go test ./cmd/anywriter -run '^$' -bench BenchmarkServe -benchtime 1x -count 3
func BenchmarkServe(b *testing.B) {
	const flags, endpoint = "--copies 2 --budget 20s", "transaction"
	for _, s := range []sampleService{expressService, djangoService} {
		for _, mode := range []struct{ name, args string }{
			{"service_with_1_copy", s.request("--budget 20s", endpoint)},
			{"service", s.request(flags, endpoint)},
			{"service_with_2_jobs", s.request(flags+" --jobs 2", endpoint)},
			{"script", s.schema + " " + flags + " -- " + s.script + " " + endpoint},
		} {
			b.Run(s.dir+"/"+mode.name, func(b *testing.B) {
				sh, runs := s.shell(b), 0
				for b.Loop() {
					r := sh.explore(b, mode.args)
					require.Nil(b, r.Finding, "%s", r)
					runs += r.Runs
				}
				b.ReportMetric(float64(runs)/b.Elapsed().Seconds(), "runs/s")
				b.ReportMetric(float64(runs)/float64(b.N), "runs/op")
			})
		}
	}
}
