package child

import (
	"fmt"
	"io"
	"os/exec"
	"runtime"
)

// watchdogScript reads lines of process group IDs. When its input ends, it kills the groups of the last line.
const watchdogScript = `while read -r line; do groups=$line; done; for group in $groups; do kill -s KILL -- "-$group"; done`

// watchdog is a shell that kills the running programs' process groups if this process dies without
// doing so, as after SIGKILL. The parent-death signal reaches only a program's own process, which
// often is a shell with the server as its child. The zero value does nothing.
type watchdog struct {
	cmd   *exec.Cmd
	input io.WriteCloser
}

// startWatchdog returns the zero value where there is no shell, and on Windows, whose jobs need none.
func startWatchdog() watchdog {
	if runtime.GOOS == "windows" {
		return watchdog{}
	}
	cmd := exec.Command("sh", "-c", watchdogScript)
	cmd.SysProcAttr = newSession(true)
	input, err := cmd.StdinPipe()
	if err != nil || cmd.Start() != nil {
		return watchdog{}
	}
	return watchdog{cmd, input}
}

// pid returns the watchdog's process ID, or 0.
func (w watchdog) pid() int {
	if w.cmd == nil {
		return 0
	}
	return w.cmd.Process.Pid
}

// watch replaces the list of groups.
func (w watchdog) watch(running map[int]string) {
	if w.cmd == nil {
		return
	}
	var line []byte
	for group := range running {
		line = fmt.Append(line, group, " ")
	}
	_, _ = w.input.Write(append(line, '\n')) // the programs run on without a watchdog
}

func (w watchdog) stop() {
	if w.cmd != nil {
		_ = w.input.Close()
		_ = w.cmd.Wait()
	}
}
