//go:build unix

package child

import (
	"errors"
	"os"
	"syscall"
)

// attributes gives a program that runs apart a session of its own. A mere process group would be
// stopped when it asks the terminal for a password.
func attributes(apart bool) *syscall.SysProcAttr {
	return dieWithParent(&syscall.SysProcAttr{Setsid: apart})
}

// signalGroup signals the process group of a program that runs apart.
func signalGroup(p *os.Process, s os.Signal) error {
	err := syscall.Kill(-p.Pid, s.(syscall.Signal))
	if errors.Is(err, syscall.ESRCH) {
		return os.ErrProcessDone
	}
	return err
}
