package child

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"sync"
	"syscall"

	"golang.org/x/term"
)

// The exit statuses that shells give.
const (
	statusCannotRun = 126
	statusNotFound  = 127
	statusSignal    = 128 // plus the signal's number
)

// Attach runs a program on this process's standard input, passes signals on to it, and returns its
// exit status as a shell would. It doesn't start the program if ctx has ended; later, the program
// decides whether a signal ends it. With an error the status is 126, 127 or that of Ctrl-C.
func Attach(ctx context.Context, argv, env []string, stdout, stderr io.Writer) (status int, err error) {
	g := &group{cmd: exec.Command(argv[0], argv[1:]...)}
	g.cmd.Env = env
	return attach(ctx, g, stdout, stderr)
}

// AttachLasting is Attach for a program whose processes must stay, such as pg_ctl with the server that it
// starts. The program inherits the environment, and goes on if this process is killed.
func AttachLasting(ctx context.Context, argv []string, stdout, stderr io.Writer) (status int, err error) {
	return attach(ctx, &group{cmd: exec.Command(argv[0], argv[1:]...), lasting: true}, stdout, stderr)
}

// Find checks that a program exists and is executable. With an error the status is 126 or 127.
func Find(name string) (status int, err error) {
	if _, err := exec.LookPath(name); err != nil {
		return startFailure(err)
	}
	return 0, nil
}

// startFailure returns the exit status and the error for a program that can't be started.
func startFailure(cause error) (status int, err error) {
	status = statusCannotRun
	if errors.Is(cause, exec.ErrNotFound) || errors.Is(cause, fs.ErrNotExist) {
		status = statusNotFound
	}
	return status, fmt.Errorf("the program %w: %w", ErrStart, cause)
}

func attach(ctx context.Context, g *group, stdout, stderr io.Writer) (status int, err error) {
	signals := make(chan os.Signal, 8)
	signal.Notify(signals, Signals()...)
	defer signal.Stop(signals)
	if ctx.Err() != nil {
		return statusSignal + int(syscall.SIGINT), errors.New("interrupted before the command started")
	}
	// To read from the terminal, the program must stay in the terminal's process group.
	detached := !term.IsTerminal(int(os.Stdin.Fd()))
	cmd := g.cmd
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, stdout, stderr
	cmd.WaitDelay = drainTimeout
	runtime.LockOSThread() // on Linux the program dies with the thread that has started it
	defer runtime.UnlockOSThread()
	if err := g.start(detached); err != nil {
		return startFailure(err)
	}
	defer g.close()
	running, ended := context.WithCancel(context.WithoutCancel(ctx))
	var joined sync.WaitGroup
	joined.Go(func() { forward(running, signals, g, detached) }) // ends with the program
	joined.Go(func() { reapOrphans(running, cmd.Process.Pid) })  // ends with the program
	err = cmd.Wait()
	ended()
	joined.Wait()
	if !g.lasting {
		if detached {
			_ = g.signal(os.Kill) // mostly it is empty
		}
		killOrphans(nil, 0, 0)
	}
	if cmd.ProcessState == nil {
		return statusCannotRun, err
	}
	if wait, ok := cmd.ProcessState.Sys().(syscall.WaitStatus); ok && wait.Signaled() {
		return statusSignal + int(wait.Signal()), nil
	}
	return cmd.ProcessState.ExitCode(), nil
}

// Signals returns those that ask a process to end, but for SIGHUP under nohup.
func Signals() []os.Signal {
	signals := []os.Signal{os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT}
	if !signal.Ignored(syscall.SIGHUP) {
		signals = append(signals, syscall.SIGHUP)
	}
	return signals
}

// forward passes signals on until ctx ends.
func forward(ctx context.Context, signals <-chan os.Signal, g *group, detached bool) {
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-signals:
			if detached {
				_ = g.signal(s)
			} else if s != os.Interrupt && s != syscall.SIGQUIT { // the terminal has sent those to the program too
				_ = g.cmd.Process.Signal(s)
			}
		}
	}
}
