package child

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"time"
)

const (
	// outputLimitBytes is far more than a result that can be compared, and little enough to keep.
	outputLimitBytes = 8 << 20
	// tailBytes of standard error hold a message with a short stack trace.
	tailBytes = 2 << 10
	// lingering is how long the program's other processes, such as a tee, may go on writing.
	lingering = 200 * time.Millisecond
	// draining bounds the wait for the rest of the output when a process that can't be found keeps
	// the pipe open.
	draining = time.Second
)

var (
	// ErrStart is wrapped by the error of a program that can't be started.
	ErrStart = errors.New("the program can't be started")
	// ErrFlood is wrapped by the error of a program that was stopped for the size of its output.
	ErrFlood = errors.New("the program prints without end")
)

// Failure is the error of a program that has ended without success.
type Failure struct {
	// Status is such as "exit status 3" or "signal: killed".
	Status string
	// Stderr is the end of its standard error.
	Stderr string
	// Printing is set if the context has ended a program that had been printing to the last.
	Printing bool
}

// Error returns the status and the end of the standard error.
func (f *Failure) Error() string { return strings.TrimSuffix(f.Status+": "+f.Stderr, ": ") }

// Family is the programs that one command runs. The zero value is ready, and is safe for concurrent
// use. A process that has called Adopt must start no other programs while it uses a Family.
type Family struct {
	mu      sync.Mutex
	running int
}

// Capture runs a program without input until it ends or ctx does, and returns its standard output.
// The error wraps ErrStart or ErrFlood, or is a *Failure.
func (f *Family) Capture(ctx context.Context, argv, env []string) (string, error) {
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	stdout, err := newStream("standard output", outputLimitBytes, stop)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrStart, err)
	}
	defer stdout.close()
	stderr, err := newStream("standard error", tailBytes, stop)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrStart, err)
	}
	defer stderr.close()

	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = env, stdout.w, stderr.w, attributes(true)
	cmd.Cancel = func() error { return signalGroup(cmd.Process, os.Kill) }
	f.count(+1)
	runtime.LockOSThread() // on Linux the program dies with the thread that has started it
	err = cmd.Run()
	runtime.UnlockOSThread()
	stopped := ctx.Err() != nil
	_, _ = stdout.w.Close(), stderr.w.Close()
	if cmd.Process != nil {
		await(lingering, stdout, stderr)
		_ = signalGroup(cmd.Process, os.Kill) // mostly it is empty
	}
	f.count(-1)
	await(draining, stdout, stderr)
	stdout.close()
	stderr.close()

	switch cause := context.Cause(ctx); {
	case errors.Is(cause, ErrFlood):
		return "", cause
	case cmd.Process == nil && stopped:
		return "", &Failure{Status: "stopped before its start"}
	case cmd.Process == nil:
		return "", fmt.Errorf("%w: %w", ErrStart, err)
	case cmd.ProcessState == nil || !cmd.ProcessState.Success():
		return string(stdout.kept), &Failure{Status: err.Error(), Stderr: stderr.tail(), Printing: stopped && (stdout.printing() || stderr.printing())}
	}
	return string(stdout.kept), nil
}

// count notes the start or the end of a program. When none runs, every process that is left is an
// orphan. The mutex keeps a new program from being taken for one.
func (f *Family) count(change int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.running += change; f.running == 0 {
		killOrphans()
	}
}

// stream is a pipe, and the end of what a program has written to it.
type stream struct {
	r, w *os.File
	done chan struct{} // closed when the reader has ended; the fields below may be read then

	kept        []byte
	totalBytes  int
	first, last time.Time // of the writes
}

// newStream starts to read. It keeps the last keepBytes at least, and calls stop past the limit.
func newStream(name string, keepBytes int, stop context.CancelCauseFunc) (*stream, error) {
	r, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	s := &stream{r: r, w: w, done: make(chan struct{})}
	go func() { // ends with the pipe's writers, at the limit, or with close
		defer close(s.done)
		if s.read(keepBytes); s.totalBytes > outputLimitBytes {
			stop(fmt.Errorf("%w: it was stopped after %d MiB on %s", ErrFlood, outputLimitBytes>>20, name))
		}
	}()
	return s, nil
}

func (s *stream) read(keepBytes int) {
	for buffer, r := make([]byte, 32<<10), io.LimitReader(s.r, outputLimitBytes+1); ; {
		n, err := r.Read(buffer)
		if err != nil {
			return
		}
		if s.last = time.Now(); s.totalBytes == 0 {
			s.first = s.last
		}
		s.totalBytes += n
		s.kept = append(s.kept[max(len(s.kept)-keepBytes, 0):], buffer[:n]...)
	}
}

func (s *stream) close() {
	_, _ = s.r.Close(), s.w.Close()
	<-s.done
}

// printing reports whether the time since the last write is shorter than that of the writes.
func (s *stream) printing() bool { return s.totalBytes > 0 && time.Since(s.last) < s.last.Sub(s.first) }

// tail returns the last whole lines.
func (s *stream) tail() string {
	text := strings.TrimSpace(string(s.kept[max(len(s.kept)-tailBytes, 0):]))
	if s.totalBytes <= tailBytes {
		return text
	}
	if _, rest, ok := strings.Cut(text, "\n"); ok {
		text = "\n" + rest
	}
	return "…" + strings.ToValidUTF8(text, "")
}

// await waits for the end of the streams, for limit at most.
func await(limit time.Duration, streams ...*stream) {
	timeout := time.After(limit)
	for _, s := range streams {
		select {
		case <-s.done:
		case <-timeout:
			return
		}
	}
}
