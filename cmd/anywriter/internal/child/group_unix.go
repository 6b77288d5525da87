//go:build unix

package child

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
)

// group is a program with its descendants. If the program is detached, they are a process group.
type group struct {
	cmd *exec.Cmd
	// lasting is set if the processes may outlive the program and this process.
	lasting bool
}

// start starts the program. Unless it fails, the caller must close the group.
func (g *group) start(detached bool) error {
	g.cmd.SysProcAttr = newSession(detached)
	if !g.lasting {
		g.cmd.SysProcAttr = dieWithParent(g.cmd.SysProcAttr)
	}
	return g.cmd.Start()
}

// signal signals all processes of a detached program.
func (g *group) signal(s os.Signal) error {
	err := syscall.Kill(-g.cmd.Process.Pid, s.(syscall.Signal))
	if errors.Is(err, syscall.ESRCH) {
		return os.ErrProcessDone
	}
	return err
}

// exists reports whether a process of a detached program is left.
func (g *group) exists() bool { return syscall.Kill(-g.cmd.Process.Pid, 0) == nil }

func (*group) close() {}

// newSession gives a detached program a session of its own. A mere process group would be
// stopped when it asks the terminal for a password.
func newSession(detached bool) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setsid: detached}
}

func shellCommand(ctx context.Context, line string) *exec.Cmd {
	return exec.CommandContext(ctx, "sh", "-c", line)
}

// isFatalSignal reports whether s is a signal that ends a process by default. The first fifteen all do.
func isFatalSignal(s syscall.Signal) bool {
	return s >= syscall.SIGHUP && s <= syscall.SIGTERM || s == syscall.SIGXCPU || s == syscall.SIGXFSZ || s == syscall.SIGSYS
}
