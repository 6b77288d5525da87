package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// serveShop is a service on $PORT. It runs the statement in the query parameter sql.
func serveShop() (status int) {
	fmt.Println("shop: starting")
	err := http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/private" {
			w.WriteHeader(http.StatusUnauthorized)
		} else if client([]string{r.FormValue("sql")}) != 0 {
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	fmt.Fprintln(os.Stderr, err)
	return 1
}

func requireCurl(t *testing.T) {
	if _, err := exec.LookPath("curl"); err != nil {
		pgtest.Missing(t, "curl is not in PATH")
	}
}

func (w workplace) read(name string) string {
	w.t.Helper()
	text, err := os.ReadFile(filepath.Join(w.dir, name))
	require.NoError(w.t, err)
	return string(text)
}

func TestExploreReportsACrash(t *testing.T) {
	t.Parallel()
	w := bank(t)
	status, r := w.explore(`--init s.sql -- sh -c 'sh once.sh || panic out of luck'`)
	require.Equal(t, exitFailed, status, r.Error)
	require.Equal(t, report.Crash, r.Finding.Kind)
	require.Contains(t, r.String(), "exit status 2: panic: out of luck")

	status, r = w.explore(`--init s.sql -- sh -c 'sh once.sh || exit 2'`)
	require.Equal(t, exitOK, status, r.Error)
}

func TestSetupRunsOnceAfterInit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w := bank(t)
	status, r := w.explore(`--setup "echo first >> ran; client 'create table b (n int)' 'insert into b select n from a'" --init s.sql ` +
		`--setup "echo second >> ran; yes | head -c 20000000; client 'update b set n = n + 1'" ` +
		`-- sh -c 'test "$(client "select n from b")" = 101'`)
	require.Equal(t, exitOK, status, r.Error)
	require.Equal(t, "first\nsecond\n", w.read("ran"))
}

func TestSetupGetsTheStubs(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	requireCurl(t)
	w := newWorkplace(t, map[string]string{"s.sql": "create table a (n int)", "paid.json": `{"paid": true}`})
	status, r := w.explore(`--stub PAY=paid.json --stub MAIL --setup 'curl -fsS -d a=b $PAY/charges $MAIL > responses' --init s.sql -- client 'table a'`)
	require.Equal(t, exitOK, status, r.Error)
	require.Equal(t, `{"paid": true}{}`, w.read("responses"))
}

func TestSetupOnPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	postgres := "--postgres " + shellWord(pgtest.Start(t, pgtest.Options{Password: "secret"}).DSN())
	w := bank(t)
	status, r := w.explore(postgres + ` --setup 'client "$(cat s.sql)"' -- sh retry.sh`)
	require.Equal(t, exitFailed, status, r.Error)
	require.Equal(t, report.WrittenTwice, r.Finding.Kind)
	_, r = w.explore(postgres + ` --setup 'echo $DATABASE_URL; false' -- sh retry.sh`)
	require.Contains(t, r.Error, "postgres://")
	require.NotContains(t, r.Error, "secret")
}

func TestExploreRejectsBadFlagsAndSetup(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w := bank(t)
	for args, want := range map[string]string{
		`--setup ' '`: "-setup: want a command",
		`--setup 'echo no such migration; exit 3'`:       `--setup .* failed: exit status 3: no such migration`,
		`--setup 'ADMIN_PASSWORD=secret absent migrate'`: `--setup ADMIN_PASSWORD="\$PASSWORD"' absent migrate' failed: exit status 127: .*not found`,
		`--serve ''`:            "-serve: want a command",
		`--serve a --serve b`:   "only one service",
		`--serve a --worker`:    "--worker and --serve",
		`--retry`:               "needs --serve",
		`--once`:                "needs the token",
		`--jobs 0`:              "--jobs must be between 1 and",
		`--stub pay-url`:        "name of an environment variable",
		`--stub =s.sql`:         "name of an environment variable",
		`--stub DATABASE_URL`:   "uses the variable DATABASE_URL itself",
		`--stub PORT`:           "uses the variable PORT itself",
		`--stub PAY=`:           "want the file",
		`--stub PAY=absent`:     "absent: no such file",
		`--stub PAY=.`:          "is a directory",
		`--stub PAY=/dev/zero`:  "larger than 8 MiB",
		`--stub PAY --stub PAY`: `two stubs have the name "PAY"`,
	} {
		status, r := w.explore(args + " -- true")
		require.Equal(t, exitNoVerdict, status, args)
		require.Regexp(t, want, r.Error, args)
	}
}

func TestExploreSaysWhyAServiceIsUnusable(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for script, want := range map[string]string{
		`echo waiting for redis; wait`:          `(?s)never listens.*waiting for redis`,
		`echo starting; echo no config; exit 3`: `exit status 3: no config`,
		`echo GET /old; printf 'Traceback (most recent call last):\n  File "a.py"\nOSError: full\n'; exit 1`: `exit status 1: OSError: full\nTraceback`,
		`true`:   `exit status 0`,
		`absent`: `can't be started.*absent.*not found`,
		`yes`:    `service prints without end`,
	} {
		timeout := "1m"
		if strings.Contains(want, "never listens") {
			timeout = "100ms"
		}
		w := newWorkplace(t, map[string]string{"serve.sh": descendants + script})
		status, r := w.explore("--timeout " + timeout + " --serve 'sh serve.sh' -- true")
		require.Equal(t, exitNoVerdict, status, script)
		require.Regexp(t, want, r.Error, script)
		w.requireNoDescendants()
	}
}

func TestAServiceAndItsRequestsGetTheirVariables(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	requireCurl(t)
	w := newWorkplace(t, map[string]string{
		"s.sql":      "create table a (n int)",
		"serve.sh":   descendants + `curl -fsS $PAY && test "$PGHOST" && exec shop`,
		"request.sh": descendants + `curl -fsS $PAY && curl -fsS -d 'sql=table a' $SERVICE_URL/`,
	})
	// The proxy is this test's own, and refuses every request.
	proxy := httptest.NewServer(http.NotFoundHandler())
	defer proxy.Close()
	status, stdout, stderr := w.run("no_proxy= NO_PROXY= http_proxy=" + proxy.URL + " anywriter explore --init s.sql --stub PAY --serve 'sh serve.sh' -- sh request.sh")
	require.Equal(t, exitOK, status, stdout+stderr)
	w.requireNoDescendants()
}

func TestAnInterruptEndsTheServiceAndTheSetup(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for flag, signal := range map[string]os.Signal{"--serve": os.Interrupt, "--setup": syscall.SIGTERM} {
		w := newWorkplace(t, map[string]string{"job.sh": "trap '' INT TERM; " + descendants + "touch ready; wait"})
		var stderr strings.Builder
		cmd := w.shell("exec anywriter explore --timeout 1m " + flag + " 'sh job.sh' -- true")
		cmd.Stderr = &stderr
		require.NoError(t, cmd.Start())
		require.Eventually(t, func() bool { _, err := os.Stat(filepath.Join(w.dir, "ready")); return err == nil }, time.Minute, 5*time.Millisecond)
		require.NoError(t, cmd.Process.Signal(signal))
		require.EqualError(t, cmd.Wait(), "exit status 2")
		require.Equal(t, "anywriter: interrupted, so there is no verdict\n", stderr.String())
		w.requireNoDescendants()
	}
}

func TestOnceAttachesTheStandardStreams(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	w := bank(t)
	_, r := w.explore("--init s.sql -- sh retry.sh")
	require.NotNil(t, r.Finding, r.Error)
	once := "echo typed | anywriter explore --init s.sql --once --replay " + r.Finding.Token
	const script = ` -- sh -c 'echo started >> starts; read line; echo "out $line"; echo "err $line" >&2; yes | head -c 9000000 >&2; sh retry.sh'`

	status, stdout, stderr := w.run(once + script)
	require.Equal(t, exitOK, status, stdout)
	require.True(t, strings.HasPrefix(stdout, "out typed\n"), stdout)
	require.True(t, strings.Contains(stderr, "err typed\n"))
	require.Equal(t, "started\n", w.read("starts"))

	_, stdout, stderr = w.run(once + " --json" + script)
	require.True(t, json.Valid([]byte(stdout)), stdout)
	require.True(t, strings.Contains(stderr, "out typed\n"))
}

func TestTheReplayLineHasTheFlagsOfTheRun(t *testing.T) {
	args := []string{
		"--setup", "ADMIN_PASSWORD=secret migrate --password=secret; seed --db-password secret", "--setup", `A_PASSWORD='secret' seed "$URL"`,
		"--worker", "--serve", "node server.js postgres://u:secret@h/d", "--retry", "--stub", "PAY=doc.go", "--stub", "MAIL", "--keep-going", "--replay", "token", "--", "true",
	}
	f, err := parseExplore(append([]string{"--jobs", "2", "--once"}, args...), io.Discard)
	require.NoError(t, err)
	line := f.replayLine("token")
	require.NotContains(t, line, "secret")
	_, stdout, stderr := newWorkplace(t, nil).run(`PASSWORD=secret; printf '%s\0' ` + line)
	require.Equal(t, args, strings.Split(strings.TrimSuffix(stdout, "\x00"), "\x00")[2:], stderr)
}

func TestAKilledExploreTakesTheServiceWithIt(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	// The orphans may stay zombies where init doesn't reap, so the test waits for the end of a pipe.
	w := newWorkplace(t, nil)
	ended, held, err := os.Pipe()
	require.NoError(t, err)
	defer ended.Close()
	cmd := w.shell(`exec anywriter explore --timeout 1m --serve 'sleep 60 & shop; :' -- sh -c 'echo >&3; exec sleep 60'`)
	cmd.ExtraFiles = []*os.File{held}
	require.NoError(t, errors.Join(cmd.Start(), held.Close(), ended.SetReadDeadline(time.Now().Add(40*time.Second))))
	_, err = ended.Read(make([]byte, 1))
	require.NoError(t, err)
	require.NoError(t, cmd.Process.Kill())
	require.EqualError(t, cmd.Wait(), "signal: killed")
	_, err = io.ReadAll(ended)
	require.NoError(t, err)
}
