package main

import (
	"bytes"
	"context"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestMain(m *testing.M) {
	runAsProgram()
	goleak.VerifyTestMain(m)
}

func command(t *testing.T, args ...string) (status int, stdout, stderr string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	var out, errs bytes.Buffer
	status = run(ctx, args, &out, &errs)
	return status, out.String(), errs.String()
}

// fewOperations matches the verdict of a starved run, with fewer than 1,000 operations:
// none of them may have met the sabotage.
var fewOperations = regexp.MustCompile(`operations +\d{1,3}, of which`)

// TestDemo runs the shortest demo as it is, and sabotaged: then the verdict must
// name what is broken.
func TestDemo(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		sabotage string
		status   int
		broken   []string
	}{
		{"", exitOK, nil},
		{"lost-write", exitFailed, []string{"lost write"}},
		{"double-apply", exitFailed, []string{"double apply"}},
		{"stale-cache", exitFailed, []string{"stale read", "caches equal"}},
	} {
		t.Run("sabotage="+c.sabotage, func(t *testing.T) {
			if c.sabotage != "" {
				longtest.SkipBelow(t, longtest.Full)
				t.Parallel() // their timing does not matter, only that the oracle sees
			}
			var status int
			var duration, stdout, stderr string
			for _, duration = range []string{"5s", "40s"} {
				status, stdout, stderr = command(t, "demo", "--duration", duration, "--seed", "7", "--plain", "--sabotage", c.sabotage)
				missed := slices.ContainsFunc(c.broken, func(name string) bool { return !strings.Contains(stdout, "BROKEN  "+name) })
				if !missed || !fewOperations.MatchString(stdout) {
					break
				}
			}
			require.Equal(t, c.status, status, "%s%s", stdout, stderr)
			require.NotContains(t, stdout, "did not fire")
			for _, name := range c.broken {
				require.Contains(t, stdout, "BROKEN  "+name)
				require.Contains(t, strings.ReplaceAll(stdout, "\\\n  ", ""), "Replay:\n  go run ./cmd/anywriter demo --nodes 3 --seed 7 --duration "+duration+" --sabotage "+c.sabotage+"\n")
			}
			if c.broken == nil {
				require.NotContains(t, stdout, "BROKEN")
				require.Contains(t, stdout, "Everything holds.")
			}
		})
	}
}

// TestInterruptedDemo ends a run in its middle: no verdict, and one line that says
// why.
func TestInterruptedDemo(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	reader, writer := io.Pipe()
	var joined sync.WaitGroup
	var status int
	var stderr bytes.Buffer
	joined.Go(func() {
		status = run(ctx, []string{"demo", "--plain"}, writer, &stderr)
		_ = writer.Close()
	})
	require.Contains(t, nextLine(t, reader), "bank of 12 clients")
	interrupt()
	rest, err := io.ReadAll(reader)
	require.NoError(t, err)
	joined.Wait()
	require.Equal(t, exitFailed, status)
	require.Equal(t, "anywriter: interrupted, so there is no verdict\n", stderr.String())
	require.NotContains(t, string(rest), "Verdict")
}

func TestHelpOfACommand(t *testing.T) {
	for _, name := range []string{"status", "doctor", "verify", "demo", "sim", "explore", "drain", "fence", "version"} {
		status, want, stderr := command(t, name, "--help")
		require.Equal(t, exitOK, status)
		require.Empty(t, stderr)
		require.Regexp(t, "^usage: anywriter "+name+`(?s:.*)\n\n\s*\w+`, want)
		require.NotRegexp(t, `(?m)^  -\w`, want, "the manual writes flags with two dashes")
		status, stdout, stderr := command(t, "help", name)
		require.Equal(t, exitOK, status)
		require.Equal(t, want, stdout)
		require.Empty(t, stderr)
	}
}

func TestMistypedNamesGetASuggestion(t *testing.T) {
	for line, want := range map[string]string{
		"simm":                      `unknown command "simm"; did you mean sim?`,
		"help explor":               `unknown command "explor"; did you mean explore?`,
		"sim --inti x":              "unknown flag --inti; did you mean --init?",
		"explore -inti=x -- true":   "unknown flag --inti; did you mean --init?",
		"status --timeuot 1s":       "unknown flag --timeuot; did you mean --timeout?",
		"fence purge --olderthan=1": "unknown flag --olderthan; did you mean --older-than?",
	} {
		status, stdout, stderr := command(t, strings.Fields(line)...)
		require.Equal(t, exitUsage, status, line)
		require.Contains(t, stdout+stderr, want)
		require.Equal(t, 1, strings.Count(stdout+stderr, "\n"), "the usage would hide the suggestion")
	}
	for _, line := range []string{"frobnicate", "sim --frobnicate"} {
		_, _, stderr := command(t, strings.Fields(line)...)
		require.NotContains(t, stderr, "did you mean")
		require.Contains(t, stderr, "usage: ")
	}
}

func TestBadFlagValuesSayWhatIsWanted(t *testing.T) {
	const duration = "want a duration with a unit (ms, s, m or h), such as "
	for line, want := range map[string]string{
		"demo --duration 30":              `invalid value "30" for --duration: ` + duration + "30s",
		"verify -duration=1.5":            `invalid value "1.5" for --duration: ` + duration + "1.5s",
		"fence purge --older-than 7d":     `invalid value "7d" for --older-than: ` + duration + "30s",
		"explore --timeout 5 -- true":     `invalid value "5" for --timeout: ` + duration + "5s",
		"explore --jobs two -- true":      `invalid value "two" for --jobs: want a whole number`,
		"sim --statement-memory-mb 1GB":   `invalid value "1GB" for --statement-memory-mb: want a whole number`,
		"sim --seed -1":                   `invalid value "-1" for --seed: want a whole number that isn't negative`,
		"sim --port 99999999999999999999": "for --port: value out of range",
		"sim --server-version 9":          `invalid value "9" for --server-version: want 15, 16, 17 or 18`,
		"status --json=yes":               `invalid value "yes" for --json: want true or false`,
		"doctor --timeout":                "--timeout needs a value",
	} {
		status, stdout, stderr := command(t, strings.Fields(line)...)
		require.Equal(t, exitUsage, status, line)
		require.Contains(t, stdout+stderr, want)
		require.Equal(t, 1, strings.Count(stdout+stderr, "\n"), "the usage would hide the error")
	}
}

func TestBadCommandLines(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string
	}{
		{nil, "usage: anywriter <command>"},
		{[]string{"dmeo"}, `unknown command "dmeo"`},
		{[]string{"demo", "--duration", "4s"}, "must be at least 5s"},
		{[]string{"demo", "--nodes", "2"}, "between 3 and 16, got 2"},
		{[]string{"demo", "--nodes", "99"}, "and 16, got 99"},
		{[]string{"demo", "--sabotage", "arson"}, "lost-write, double-apply or stale-cache"},
		{[]string{"demo", "now"}, `takes no argument "now"`},
		{[]string{"demo", "--seed", "x"}, "invalid value"},
		{[]string{"sim", "--nodes", "0"}, "between 1 and 16, got 0"},
		{[]string{"sim", "--port", "65535"}, "between 0 and 65533 with 3 nodes, got 65535"},
		{[]string{"sim", "--http", "70000"}, "want PORT or HOST:PORT"},
		{[]string{"sim", "--"}, "a command must follow --"},
		{[]string{"sim", "npm", "test"}, `takes no argument "npm"; put -- before a command`},
		{[]string{"sim", "--faults", "kill,arson"}, `"arson" in --faults: want one of all, kill, freeze`},
		{[]string{"sim", "--faults", "slow", "--postgres", "host=a"}, "needs the simulated storage"},
		{[]string{"sim", "--init", ""}, "want a file or a folder"},
		{[]string{"status", ""}, "needs a data source name"},
		{[]string{"status", "host=a", "--interval", "1ms"}, "at least 100ms, got 1ms"},
		{[]string{"status", "--timeout", "postgres://u:secret@a"}, "invalid value (not shown)"},
		{[]string{"doctor", "host=a", "--timeout", "0"}, "must be positive"},
		{[]string{"version", "now"}, "takes no argument"},
		{[]string{"sim", "--bogus"}, "unknown flag --bogus"},
	} {
		status, _, stderr := command(t, c.args...)
		require.Equal(t, exitUsage, status, c.args)
		require.Contains(t, stderr, c.want)
	}
	status, stdout, _ := command(t, "help")
	require.Equal(t, exitOK, status)
	require.Contains(t, stdout, "demo")
	status, stdout, _ = command(t, "demo", "-h")
	require.Equal(t, exitOK, status)
	require.Contains(t, stdout, "--duration")
}

// TestSim starts a cluster, uses two of its nodes, and ends it as Ctrl-C does.
func TestSim(t *testing.T) {
	ctx, interrupt := context.WithCancel(context.Background())
	defer interrupt()
	reader, writer := io.Pipe()
	var joined sync.WaitGroup
	var status int
	joined.Go(func() {
		status = run(ctx, []string{"sim", "--port", "0"}, writer, io.Discard)
		_ = writer.Close()
	})
	var urls []string
	for len(urls) < 3 {
		if _, url, ok := strings.Cut(nextLine(t, reader), `psql "`); ok {
			urls = append(urls, strings.Trim(url, `"`))
		}
	}
	joined.Go(func() { _, _ = io.Copy(io.Discard, reader) })

	conn, err := pgx.Connect(ctx, urls[0]+"?sslmode=disable")
	require.NoError(t, err)
	_, err = conn.Exec(ctx, "create table t(id int primary key, v text); insert into t values (1, 'one')")
	require.NoError(t, err)
	require.NoError(t, conn.Close(ctx))
	conn, err = pgx.Connect(ctx, urls[2]+"?sslmode=disable")
	require.NoError(t, err)
	var v string
	require.NoError(t, conn.QueryRow(ctx, "select v from t where id = 1").Scan(&v))
	require.Equal(t, "one", v)
	require.NoError(t, conn.Close(ctx))

	interrupt()
	joined.Wait()
	require.Equal(t, exitOK, status)
}

// nextLine reads one line and not a byte more.
func nextLine(t *testing.T, r io.Reader) string {
	t.Helper()
	var line []byte
	one := make([]byte, 1)
	for {
		_, err := r.Read(one)
		require.NoError(t, err)
		if one[0] == '\n' {
			return string(line)
		}
		line = append(line, one[0])
	}
}
