package browser

import (
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// scratch holds the built programs and the browser's profiles.
var scratch string

func TestMain(m *testing.M) {
	var err error
	if scratch, err = os.MkdirTemp("", "anywriter-browser"); err != nil {
		log.Fatal(err)
	}
	defer os.RemoveAll(scratch)
	if out, err := exec.Command("go", "build", "-C", "../../..", "-o", scratch, "./cmd/anywriter", "./cmd/anywriter/testdata/charge").CombinedOutput(); err != nil {
		log.Panicf("%v: %s", err, out)
	}
	m.Run()
}

// program returns the command of a program that TestMain has built.
func program(name string, args ...string) *exec.Cmd {
	return exec.Command(filepath.Join(scratch, name), args...)
}

// process is a running anywriter command.
type process struct {
	t         *testing.T
	output    string // the name of a file
	signal    func(os.Signal) error
	interrupt func() error // presses Ctrl-C, and returns how the process ended
}

func start(t *testing.T, args ...string) process {
	output, err := os.CreateTemp(scratch, "output")
	require.NoError(t, err)
	defer output.Close()
	cmd := program("anywriter", args...)
	cmd.Stdout, cmd.Stderr = output, output
	require.NoError(t, cmd.Start())
	p := process{t, output.Name(), cmd.Process.Signal, sync.OnceValue(func() error {
		_ = cmd.Process.Signal(os.Interrupt)
		defer time.AfterFunc(patience, func() { _ = cmd.Process.Kill() }).Stop()
		return cmd.Wait()
	})}
	t.Cleanup(func() { _ = p.interrupt() })
	return p
}

// printed waits for a line with a label, and returns its value.
func (p process) printed(label string) string {
	line := regexp.MustCompile(label + ` +(\S+)\n`)
	for began, poll := time.Now(), time.Tick(20*time.Millisecond); ; <-poll {
		text, err := os.ReadFile(p.output)
		require.NoError(p.t, err)
		if m := line.FindSubmatch(text); m != nil {
			return string(m[1])
		}
		require.Less(p.t, time.Since(began), patience, "%s", text)
	}
}
