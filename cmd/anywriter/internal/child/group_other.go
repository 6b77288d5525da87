//go:build !unix

package child

import (
	"os"
	"syscall"
)

func newSession(bool) *syscall.SysProcAttr { return nil }

// signalGroup reaches the program alone. The console sends Ctrl-C to all its processes.
func signalGroup(p *os.Process, s os.Signal) error {
	if s == os.Interrupt {
		return nil
	}
	return p.Kill()
}

func groupExists(*os.Process) bool { return false }

func isFatalSignal(syscall.Signal) bool { return false }
