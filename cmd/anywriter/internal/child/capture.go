package child

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/term"
)

const (
	// lingerTimeout is how long the program's other processes, such as a tee, may go on writing.
	lingerTimeout = 200 * time.Millisecond
	// drainTimeout bounds the wait for the rest of the output when a process that can't be found keeps
	// the pipe open.
	drainTimeout = time.Second
)

var (
	// ErrStart is wrapped by the error of a program that can't be started.
	ErrStart = errors.New("can't be started")
	// ErrFlood is wrapped by the error of a program that was stopped for the size of its output.
	ErrFlood = errors.New("prints without end")
)

// Command describes a program for Capture.
type Command struct {
	// Name is the subject of an error's sentence, such as "the service".
	Name      string
	Argv, Env []string
	// Line is a command line that runs if Argv is empty. Its shell is sh, or cmd.exe on Windows without sh.
	Line string
	// Limit applies to each output stream.
	Limit Limit
	// CombineOutput treats the standard output as a part of the standard error.
	CombineOutput bool
	// NeverExits makes exit status 0 a Failure too.
	NeverExits bool
	// StopGrace, if not 0, is how long the program has between SIGTERM and SIGKILL after the end of the
	// context, so that it can remove a PID file or a lock. Windows has no such signal.
	StopGrace time.Duration
	// Console, if not nil, attaches the program's standard streams. Limit and CombineOutput don't apply then.
	Console *Console
}

// Capture runs a program until it ends or ctx does, and returns its standard output. The program's
// descendants have ended by then. The error wraps ErrStart or ErrFlood, or is a *Failure.
func (f *Family) Capture(ctx context.Context, c Command) (string, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	cmd := c.command(ctx)
	g := &group{cmd: cmd}
	cmd.Env = c.Env
	stdout, stderr, err := c.connect(cmd, func(err error) { stop(fmt.Errorf("%s %w", c.Name, err)) })
	if err != nil {
		return "", fmt.Errorf("%s %w: %w", c.Name, ErrStart, err)
	}
	defer stdout.close()
	defer stderr.close()
	killed := false // cmd.Wait returns after cmd.Cancel
	cmd.Cancel = func() error {
		if c.StopGrace > 0 && !errors.Is(context.Cause(ctx), ErrFlood) && g.signal(syscall.SIGTERM) == nil {
			killed = !await(c.StopGrace, stdout, stderr) // the pipes outlast a shell that ends before its command
		}
		return g.signal(os.Kill)
	}

	runtime.LockOSThread() // on Linux the program dies with the thread that has started it
	defer runtime.UnlockOSThread()
	err = f.start(g)
	_, _ = stdout.w.Close(), stderr.w.Close()
	if err != nil && ctx.Err() != nil {
		return "", &Failure{Status: "stopped before its start", Stopped: true}
	} else if err != nil {
		return "", fmt.Errorf("%s %w: %w", c.Name, ErrStart, err)
	}
	err = cmd.Wait()
	stopped := ctx.Err() != nil
	if !stopped {
		await(lingerTimeout, stdout, stderr)
	}
	f.finish(g, stopped)
	await(drainTimeout, stdout, stderr)
	stdout.close()
	stderr.close()

	if cause := context.Cause(ctx); errors.Is(cause, ErrFlood) {
		return "", cause
	}
	switch state := cmd.ProcessState; {
	case state == nil:
		return "", &Failure{Status: err.Error(), Stopped: stopped}
	case state.Success() && !c.NeverExits:
		return stdout.text(), nil
	case stopped:
		return stdout.text(), &Failure{
			Status: state.String(), Stderr: tail(stderr.text()), Stopped: true, Killed: killed,
			Printing: stdout.printing() || stderr.printing(), Flooding: stderr.printing() && len(stderr.kept) > 1<<20,
		}
	default:
		return stdout.text(), newFailure(exitOf(state), stdout.text(), stderr.text())
	}
}

func (c Command) command(ctx context.Context) *exec.Cmd {
	if len(c.Argv) == 0 {
		return shellCommand(ctx, c.Line)
	}
	return exec.CommandContext(ctx, c.Argv[0], c.Argv[1:]...)
}

// connect sets the standard streams of cmd, and starts to read its output.
func (c Command) connect(cmd *exec.Cmd, flooded func(error)) (stdout, stderr *stream, err error) {
	stdout = &stream{name: "standard output", keepBytes: ResultLimitBytes, limit: c.Limit, echo: io.Discard}
	stderr = &stream{name: "standard error", keepBytes: logBytes, limit: c.Limit, echo: io.Discard}
	if c.Console != nil {
		stdout.limit, stdout.echo = Limit{}, c.Console.Stdout
		stderr.limit, stderr.echo = Limit{}, c.Console.Stderr
	} else if c.CombineOutput {
		stderr.name = "standard output and error"
	}
	if err := stdout.open(flooded); err != nil {
		return nil, nil, err
	}
	if err := stderr.open(flooded); err != nil {
		stdout.close()
		return nil, nil, err
	}
	cmd.Stdout, cmd.Stderr = stdout.w, stderr.w
	if c.Console != nil {
		cmd.Stdin = c.Console.Stdin
		if file, ok := c.Console.Stdout.(*os.File); ok && term.IsTerminal(int(file.Fd())) {
			cmd.Stdout = file
		}
	} else if c.CombineOutput {
		cmd.Stdout = stderr.w
	}
	return stdout, stderr, nil
}
