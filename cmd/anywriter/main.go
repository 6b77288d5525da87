package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/child"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/spelling"
)

const usage = `usage: anywriter <command> [flags]

commands:
  status  show each node of a cluster, and where the driver would send work
  doctor  explain why a data source name or a cluster doesn't work
  verify  check the driver's promises on your cluster, in a schema of its own;
          exit status 1 if one is broken, and 2 if it couldn't judge
  demo    run a bank on a simulated cluster while its nodes are killed, frozen
          and partitioned; exit status 0 only if nothing was lost. With
          --compare, measure a single writer beside it
  sim     keep a simulated cluster on loopback ports, for psql and programs,
          or run one command against a fresh cluster
  explore run a program with database faults and in different orders of its
          statements, and report what goes wrong
  drain   keep new work off a server, wait for its transactions, and then run a
          program that switches over or restarts it
  fence   install, inspect or purge the table of the commit fence
  mesh    install the table in which the servers of a mesh record their writer,
          hand the writes over, or check that the servers have the same rows
  version print the version

Run "anywriter help <command>" for the flags of a command.
`

// commandNames returns the commands that run knows, for suggestions.
func commandNames() []string {
	return []string{"status", "doctor", "verify", "demo", "sim", "explore", "drain", "fence", "mesh", "version", "help"}
}

// The exit statuses, as the flag package and most Unix commands have them.
const (
	exitOK     = 0
	exitFailed = 1 // the command ran and found something wrong
	exitUsage  = 2 // the command line made no sense
)

// errUsage marks errors of the command line. What was wrong has been printed.
var errUsage = errors.New("usage")

// errVerdict marks a run whose verdict, already printed, is not clean.
var errVerdict = errors.New("the verdict is not clean")

// helpRequest is the result of parsing -h. Its text goes to standard output.
type helpRequest string

func (h helpRequest) Error() string { return string(h) }

// exitStatus ends the command with a status. What there was to say has been printed.
type exitStatus int

func (s exitStatus) Error() string { return fmt.Sprint("exit status ", int(s)) }

func main() {
	child.Adopt()
	if len(os.Args) > 1 && slices.Contains([]string{"sim", "explore", "demo"}, os.Args[1]) {
		keepHeapFloor()
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// run is main with its surroundings as parameters. It returns the exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	if len(args) == 0 {
		_, _ = io.WriteString(stderr, usage)
		return exitUsage
	}
	rawStderr := stderr
	stderr = newRedactor(stderr, args)
	var err error
	switch args[0] {
	case "status":
		err = runStatus(ctx, args[1:], stdout, stderr)
	case "doctor":
		err = runDoctor(ctx, args[1:], stdout, stderr)
	case "verify":
		err = runVerify(ctx, args[1:], stdout, stderr)
	case "version", "-version", "--version":
		err = runVersion(args[1:], stdout, stderr)
	case "demo":
		err = runDemo(ctx, args[1:], stdout, stderr)
	case "sim":
		err = runSim(ctx, args[1:], stdout, stderr, rawStderr)
	case "explore":
		err = runExplore(ctx, args[1:], stdout, stderr, rawStderr)
	case "drain":
		err = runDrain(ctx, args[1:], stdout, stderr, rawStderr)
	case "fence":
		err = runFence(ctx, args[1:], stdout, stderr)
	case "mesh":
		err = runMesh(ctx, args[1:], stdout, stderr)
	case "help", "-h", "-help", "--help":
		if len(args) > 1 && args[1] != "help" && !strings.HasPrefix(args[1], "-") {
			return run(ctx, helpArgs(args[1:]), stdout, stderr)
		}
		_, _ = io.WriteString(stdout, usage)
	default:
		if name, ok := spelling.Suggest(args[0], commandNames()); ok {
			_, _ = fmt.Fprintf(stderr, "anywriter: unknown command %q; did you mean %s?\n", args[0], name)
			return exitUsage
		}
		_, _ = fmt.Fprintf(stderr, "anywriter: unknown command %q\n\n%s", args[0], usage)
		return exitUsage
	}
	var passed exitStatus
	var help helpRequest
	switch {
	case errors.As(err, &help):
		_, _ = io.WriteString(stdout, string(help))
		return exitOK
	case errors.As(err, &passed):
		return int(passed)
	case err == nil, errors.Is(err, flag.ErrHelp):
		return exitOK
	case errors.Is(err, errUsage):
		return exitUsage
	case errors.Is(err, errVerdict):
		return exitFailed
	default:
		_, _ = fmt.Fprintln(stderr, "anywriter:", textOf(err))
		return exitFailed
	}
}

// helpArgs returns the command line that prints the help of a command. The commands below mesh have their own.
func helpArgs(words []string) []string {
	if words[0] == "mesh" && len(words) > 1 {
		return []string{words[0], words[1], "-h"}
	}
	return []string{words[0], "-h"}
}

// interruptible calls a function that takes no context and may block, as a read from a pipe does. If ctx
// ends first, it returns errInterrupted and abandons the call, so the caller must end the command.
func interruptible[T any](ctx context.Context, f func() (T, error)) (T, error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() { // ends with f, or with the process
		value, err := f()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
		return *new(T), errInterrupted
	}
}

// textOf returns an error's text without the module's name, which stands before it already.
func textOf(err error) string { return strings.ReplaceAll(err.Error(), "anywriter: ", "") }

// printLine prints one line that may quote a server.
func printLine(w io.Writer, format string, args ...any) {
	_, _ = fmt.Fprintln(w, status.Printable(fmt.Sprintf(format, args...)))
}

// splitCommand cuts a command line at its first "--". The command is nil if there is no "--".
func splitCommand(args []string) (own, command []string) {
	if i := slices.Index(args, "--"); i >= 0 {
		return args[:i], args[i+1:]
	}
	return args, nil
}

// badUsage prints what is wrong with the command line.
func badUsage(stderr io.Writer, format string, args ...any) error {
	_, _ = fmt.Fprintf(stderr, "anywriter: "+format+"\n", args...)
	return errUsage
}
