package child

import (
	"context"
	"io"
	"os"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

// startDaemons starts a program with descendants, and returns once they have been adopted. Each prefix
// makes a descendant leave the program in some way. stop ends the program.
func startDaemons(t *testing.T, f *Family, prefixes ...string) (pids []int, stop func()) {
	var script strings.Builder
	for _, prefix := range prefixes {
		// The substitution ends when the daemon has started and closed its output, and its parent has ended.
		script.WriteString(`pids="$pids $(` + prefix + ` sh -c 'echo $$; exec >&-; sleep 300; :' 2>&- &)"` + "\n")
	}
	printed := make(chan string, 1)
	command := shell(script.String() + `echo $$ $pids; sleep 300`)
	command.Console = &Console{Stdin: os.Stdin, Stdout: writerFunc(func(p []byte) { printed <- string(p) }), Stderr: io.Discard}
	ctx, cancel := context.WithCancel(t.Context())
	var joined sync.WaitGroup
	joined.Go(func() { _, _ = f.Capture(ctx, command) })
	stop = func() {
		cancel()
		joined.Wait()
	}
	t.Cleanup(stop)
	for field := range strings.FieldsSeq(<-printed) {
		pid, err := strconv.Atoi(field)
		require.NoError(t, err)
		pids = append(pids, pid)
	}
	require.Len(t, pids, 1+len(prefixes))
	return pids, stop
}

func alive(pids []int) (found []int) {
	for _, pid := range pids {
		if syscall.Kill(pid, 0) == nil {
			found = append(found, pid)
		}
	}
	return found
}

func TestAProgramEndsWithItsOwnDescendantsOnly(t *testing.T) {
	f := newFamily(t)
	traceable := []string{"", "setsid", "env -i", "env -i bash -m -c '\"$@\" & exec >&-; wait' bash"}
	service, stopService := startDaemons(t, f, append(traceable, "env -i setsid")...)
	worker, stopWorker := startDaemons(t, f, traceable...)

	_, err := f.Capture(t.Context(), shell("true"))
	require.NoError(t, err)
	require.Equal(t, service, alive(service))
	require.Equal(t, worker, alive(worker))

	stopWorker()
	require.Empty(t, alive(worker))
	require.Equal(t, service, alive(service))

	stopService()
	require.Empty(t, alive(service))
	f.Close()
	require.False(t, hasChildren())
}

func TestParallelProgramsKeepTheirExitStatus(t *testing.T) {
	f := newFamily(t)
	var joined sync.WaitGroup
	for job := 1; job <= 4; job++ {
		joined.Go(func() {
			for range 25 {
				want := "exit status " + strconv.Itoa(job)
				if _, err := f.Capture(t.Context(), shell("setsid sleep 300 >&- 2>&- & exit "+strconv.Itoa(job))); err == nil || err.Error() != want {
					t.Errorf("got %v, want %s", err, want)
				}
			}
		})
	}
	joined.Wait()
	f.Close()
	require.False(t, hasChildren())
}

func TestBothListsOfChildrenAgree(t *testing.T) {
	f := newFamily(t)
	pids, _ := startDaemons(t, f, "setsid")
	pids = append(pids, f.watchdog.pid())
	require.ElementsMatch(t, pids, children())
	require.ElementsMatch(t, pids, scanForChildren())
}

// BenchmarkCapture starts a shell while another program runs, as a request to a service does.
func BenchmarkCapture(b *testing.B) {
	f := newFamily(b)
	ctx, stop := context.WithCancel(b.Context())
	var joined sync.WaitGroup
	joined.Go(func() { _, _ = f.Capture(ctx, shell("sleep 300")) })
	b.ReportAllocs()
	for b.Loop() {
		_, err := f.Capture(ctx, shell("true"))
		require.NoError(b, err)
	}
	stop()
	joined.Wait()
}
