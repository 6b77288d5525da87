//go:build unix

package child

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"runtime/pprof"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestMain(m *testing.M) {
	if ending := os.Getenv("GO_ENDING"); ending != "" {
		endAs(ending)
	}
	Adopt()
	goleak.VerifyTestMain(m)
}

// endAs ends the test binary in one of the ways in which a Go program can fail.
func endAs(ending string) {
	switch ending {
	case "panic":
		fmt.Fprint(os.Stderr, "panic: only a log line\nworking...")
		panic(errors.New("lost\nconnection"))
	case "labels":
		pprof.SetGoroutineLabels(pprof.WithLabels(context.Background(), pprof.Labels("route", "/pay")))
		panic("labeled")
	case "nil":
		var p *int
		*p = 1
	case "nested":
		defer func() { panic("second") }()
		panic("first")
	case "fatal":
		for range 2000 {
			go func() { select {} }()
		}
		debug.SetTraceback("all")
		new(sync.Mutex).Unlock()
	case "overflow":
		debug.SetMaxStack(64 << 10)
		endAs(ending)
	case "log.Fatal":
		log.Fatal("panic: fatal error: lost connection")
	case "recovered":
		defer func() {
			fmt.Fprintf(os.Stderr, "panic: %v\n\n%s", recover(), debug.Stack())
			os.Exit(2)
		}()
		panic("handled")
	case "recovered with runtime.Stack":
		defer func() {
			stack := make([]byte, 4096)
			fmt.Fprintf(os.Stderr, "panic: %v\n\n%s", recover(), stack[:runtime.Stack(stack, false)])
			os.Exit(1)
		}()
		panic("handled")
	}
}

func newFamily(t testing.TB) *Family {
	f := new(Family)
	t.Cleanup(f.Close)
	return f
}

func shell(line string) Command {
	return Command{Name: "the program", Line: line, Env: append(os.Environ(), "GOTRACEBACK=single", "SELF="+os.Args[0])}
}

// ending is a command line, whether its end is a crash, and a pattern for the first line of its error.
type ending struct {
	line    string
	crashed bool
	want    string
}

func requireEndings(t *testing.T, endings []ending) {
	f := newFamily(t)
	for _, e := range endings {
		_, err := f.Capture(t.Context(), shell(e.line))
		var failure *Failure
		require.ErrorAs(t, err, &failure, e.line)
		require.Equal(t, e.crashed, failure.Crashed, "%s\n%v", e.line, err)
		require.Regexp(t, e.want, firstLine(err.Error()), e.line)
		require.Less(t, len(err.Error()), 3*excerptBytes, e.line)
	}
}

func TestCrashesOfGoAndSignals(t *testing.T) {
	requireEndings(t, []ending{
		{`GO_ENDING=panic "$SELF"`, true, `^exit status 2: panic: lost$`},
		{`GO_ENDING=panic "$SELF" 2>&1`, true, `^exit status 2: panic: lost$`},
		{`GO_ENDING=panic "$SELF" || { echo exit status 2 >&2; exit 1; }`, true, `^exit status 1: panic: lost$`}, // as go run does
		{`GO_ENDING=labels "$SELF"`, true, `panic: labeled$`},
		{`GO_ENDING=nil "$SELF"`, true, `panic: runtime error: invalid memory address`},
		{`GO_ENDING=nested "$SELF"`, true, `panic: first$`},
		{`GO_ENDING=fatal "$SELF"`, true, `fatal error: sync: unlock of unlocked mutex$`},
		{`GO_ENDING=overflow "$SELF"`, true, `fatal error: stack overflow$`},
		{`GO_ENDING=log.Fatal "$SELF"`, false, `^exit status 1: .*lost connection`},
		{`GO_ENDING=recovered "$SELF"`, false, `^exit status 2: panic: handled`},
		{`GO_ENDING='recovered with runtime.Stack' "$SELF"`, false, `^exit status 1: panic: handled`},
		{`echo 'fatal error: no database' >&2; exit 2`, false, `^exit status 2: fatal error: no database$`},
		{`kill -KILL $$`, true, `^signal: killed$`},
		{`sh -c 'kill -TERM $$'; exit $?`, true, `^exit status 143 \(signal: terminated\)`},
		{`exit 128`, false, `^exit status 128$`},
		{`exit 255`, false, `^exit status 255$`},
	})
}

func TestCrashesOfScripts(t *testing.T) {
	const longError = `Error.stackTraceLimit = 500; const deep = n => n ? deep(n - 1) : new Error("lost connection");`
	for interpreter, endings := range map[string][]ending{
		"node": {
			{`node -e '` + longError + `setImmediate(() => new events.EventEmitter().emit("error", deep(400)))'`, true, `^exit status 1: unhandled 'error' event: Error: lost connection$`},
			{`node -e 'new events.EventEmitter().emit("error", 7)'`, true, `unhandled 'error' event: .*ERR_UNHANDLED_ERROR`},
			{`node --input-type=module -e '` + longError + `await Promise.reject(deep(400))'`, false, `^exit status 1: Error: lost connection$`},
			{`node -e 'try { new events.EventEmitter().emit("error", new Error("lost")) } catch (e) { console.error(e); process.exit(1) }'`, false, `Error: lost$`},
		},
		"python3": {
			{`python3 -c 'import os; os.abort()'`, true, `signal: abort`},
			{`python3 -c 'raise OSError("lost connection\nLINE 1")'`, false, `^exit status 1: OSError: lost connection$`},
		},
		"ruby": {
			{`ruby -e 'def deep(n) = n > 0 ? deep(n - 1) : raise("lost connection\nLINE 1"); deep(400)'`, false, `^exit status 1: lost connection \(RuntimeError\)$`},
		},
	} {
		t.Run(interpreter, func(t *testing.T) {
			longtest.SkipBelow(t, longtest.Full)
			if _, err := exec.LookPath(interpreter); err != nil {
				t.Skip(interpreter + " is not in PATH")
			}
			requireEndings(t, endings)
		})
	}
}

func TestAStoppedProgramHasNotCrashed(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	command := shell(`echo ready >&2; sleep 300`)
	command.Console = &Console{Stdin: os.Stdin, Stdout: io.Discard, Stderr: writerFunc(func([]byte) { stop() })}
	_, err := newFamily(t).Capture(ctx, command)
	require.Equal(t, &Failure{Status: "signal: killed", Stderr: "ready", Stopped: true}, err)
}

func TestAStoppedProgramWasFlooding(t *testing.T) {
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	f := newFamily(t)
	command, printedBytes := shell(`while :; do head -c 100000 /dev/zero >&2; sleep 0.02; done`), 0
	command.Console = &Console{Stdin: os.Stdin, Stdout: io.Discard, Stderr: writerFunc(func(p []byte) {
		if printedBytes += len(p); printedBytes > 2<<20 {
			stop()
			f.Close() // so the time that the program takes to end doesn't count as silence
		}
	})}
	_, err := f.Capture(ctx, command)
	var failure *Failure
	require.ErrorAs(t, err, &failure)
	require.True(t, failure.Flooding)
}

type writerFunc func([]byte)

func (f writerFunc) Write(p []byte) (int, error) {
	f(p)
	return len(p), nil
}
