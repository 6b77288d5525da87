package main

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/simsupport/shellword"
)

// runAsProgram lets the test binary be the command or a program under test, if it is called by that name.
func runAsProgram() {
	switch filepath.Base(os.Args[0]) {
	case "anywriter":
		main()
	case "client":
		os.Exit(client(os.Args[1:]))
	case "panic":
		panic(strings.Join(os.Args[1:], " "))
	case "shop":
		os.Exit(serveShop())
	}
}

// workplace is a folder in which shell commands find the programs of runAsProgram.
type workplace struct {
	t   *testing.T
	dir string
}

func newWorkplace(t *testing.T, files map[string]string) workplace {
	if runtime.GOOS == "windows" {
		t.Skip("the test needs a Unix shell")
	}
	self, err := os.Executable()
	require.NoError(t, err)
	w := workplace{t, t.TempDir()}
	for _, role := range []string{"anywriter", "client", "panic", "shop"} {
		require.NoError(t, os.Symlink(self, filepath.Join(w.dir, role)))
	}
	for name, text := range files {
		require.NoError(t, os.MkdirAll(filepath.Dir(filepath.Join(w.dir, name)), 0o755))
		require.NoError(t, os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o644))
	}
	return w
}

func (w workplace) shell(line string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(w.t.Context(), 2*time.Minute)
	w.t.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, "sh", "-c", line)
	// The race detector would let each process sleep for a second at its end.
	cmd.Env = append(os.Environ(), "PATH="+w.dir+":"+os.Getenv("PATH"), "GORACE=atexit_sleep_ms=0")
	cmd.Dir, cmd.WaitDelay = w.dir, time.Minute
	return cmd
}

func (w workplace) run(line string) (status int, stdout, stderr string) {
	var out, errs bytes.Buffer
	cmd := w.shell(line)
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		require.ErrorAs(w.t, err, new(*exec.ExitError))
	}
	return cmd.ProcessState.ExitCode(), out.String(), errs.String()
}

func shellWord(word string) string { return shellword.Quote(word) }

// descendants is a script that starts processes, and lists them and itself in the file pids. On
// Linux one of them leaves the process group.
const descendants = `sleep 300 & echo $! >> pids
	if [ "$(uname)" = Linux ]; then setsid sleep 300 & echo $! >> pids; fi
	echo $$ >> pids
`

// requireNoDescendants checks that the processes in the file pids have ended.
func (w workplace) requireNoDescendants() {
	w.t.Helper()
	pids, err := os.ReadFile(filepath.Join(w.dir, "pids"))
	require.NoError(w.t, err)
	require.NotEmpty(w.t, pids)
	for pid := range strings.FieldsSeq(string(pids)) {
		gone := func() bool { status, _, _ := w.run("kill -0 " + pid); return status != 0 }
		if !gone() { // where init inherits a process, it needs a moment
			require.Eventually(w.t, gone, 10*time.Second, 10*time.Millisecond, "process %s is left", pid)
		}
	}
}
