package child

import (
	"io"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/term"
)

// Console is the user's standard streams. The writers must be safe for concurrent use.
type Console struct {
	Stdin *os.File
	// Stdout gets a copy of the program's output. A terminal is handed to the program instead, because
	// debuggers ask for one, and Capture then returns no output.
	Stdout io.Writer
	// Stderr gets a copy of the program's standard error.
	Stderr io.Writer
}

// Open prepares this process for attached programs, and returns the function that undoes it. That
// function also restores the terminal's mode, which a killed debugger leaves changed.
func (c *Console) Open() (restore func()) {
	// A write to a closed standard stream would otherwise end this process before its programs.
	brokenPipe := make(chan os.Signal, 1)
	signal.Notify(brokenPipe, syscall.SIGPIPE)
	fd := int(c.Stdin.Fd())
	mode, err := term.GetState(fd)
	return func() {
		signal.Stop(brokenPipe)
		if err == nil {
			_ = term.Restore(fd, mode)
		}
	}
}
