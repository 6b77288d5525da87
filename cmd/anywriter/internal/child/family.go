package child

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"sync"
	"time"
)

// groupExitTimeout bounds the wait for killed processes that this process can't reap itself.
const groupExitTimeout = time.Second

// Family is the programs that one command runs. The end of one program ends its descendants and no
// others. The zero value is ready, and is safe for concurrent use. The caller must Close it. A process
// that has called Adopt must start no other programs until then.
type Family struct {
	unfinished sync.WaitGroup

	// mu is held while a program starts and while orphans are killed, so that a new program is never
	// taken for an orphan.
	mu       sync.Mutex
	running  map[int]string // the tag of each program, by its process ID
	watchdog watchdog
	started  int
	closed   bool
}

// tagPrefix begins a tag: an environment variable that tells which program a daemon descends from.
func tagPrefix() string { return "ANYWRITER_PROCESS=" + strconv.Itoa(os.Getpid()) + "." }

// start starts a program. Unless it fails, the caller must wait for the program and call finish.
func (f *Family) start(g *group) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed {
		return errors.New("the command is ending")
	}
	if f.started == 0 {
		f.running, f.watchdog = map[int]string{}, startWatchdog()
	}
	f.started++
	tag := tagPrefix() + strconv.Itoa(f.started)
	g.cmd.Env = append(slices.Clip(g.cmd.Env), tag)
	if err := g.start(true); err != nil {
		return err
	}
	f.running[g.cmd.Process.Pid] = tag
	f.watchdog.watch(f.running)
	f.unfinished.Add(1)
	return nil
}

// finish ends the descendants of a program that has ended. If the program was stopped, finish also waits
// until its group is empty, so that a successor finds its ports and locks free.
func (f *Family) finish(g *group, stopped bool) {
	defer f.unfinished.Done()
	defer g.close()
	_ = g.signal(os.Kill) // mostly it is empty
	f.killDescendants(g.cmd.Process)
	poll := time.NewTicker(time.Millisecond) // no event tells of the end of another process's child
	defer poll.Stop()
	for began := time.Now(); stopped && g.exists() && time.Since(began) < groupExitTimeout; {
		<-poll.C
		f.killDescendants(g.cmd.Process)
	}
}

func (f *Family) killDescendants(p *os.Process) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.running, p.Pid)
	f.watchdog.watch(f.running)
	killOrphans(f.running, p.Pid, f.watchdog.pid())
}

// Close lets no more programs start, and waits for the end of the running ones and their descendants.
// The caller must first end the contexts of their calls of Capture.
func (f *Family) Close() {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.unfinished.Wait()
	f.watchdog.stop()
}
