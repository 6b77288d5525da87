//go:build unix

package child

import (
	"errors"
	"os"
	"syscall"
)

// newSession gives a detached program a session of its own. A mere process group would be
// stopped when it asks the terminal for a password.
func newSession(detached bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: detached}
}

// signalGroup signals the process group of a detached program.
func signalGroup(p *os.Process, s os.Signal) error {
	err := syscall.Kill(-p.Pid, s.(syscall.Signal))
	if errors.Is(err, syscall.ESRCH) {
		return os.ErrProcessDone
	}
	return err
}

// groupExists reports whether a process is left in the group of a detached program.
func groupExists(p *os.Process) bool { return syscall.Kill(-p.Pid, 0) == nil }

// isFatalSignal reports whether s is a signal that ends a process by default. The first fifteen all do.
func isFatalSignal(s syscall.Signal) bool {
	return s >= syscall.SIGHUP && s <= syscall.SIGTERM || s == syscall.SIGXCPU || s == syscall.SIGXFSZ || s == syscall.SIGSYS
}
