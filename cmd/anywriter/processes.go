package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/child"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/simnode/explore"
)

const (
	// serviceBytesPerSecond lets a service log 40 KiB for each of 100 requests a second, for any length of time.
	serviceBytesPerSecond = 4 << 20
	// setupLimitBytes is more than a verbose migration prints, and still ends a command such as yes.
	setupLimitBytes = 1 << 30
	// serviceStopGrace lets an idle server remove its PID file. Explore waits 2 s for the end of a service.
	serviceStopGrace = time.Second
	// maxSlowStops tells a service that ignores SIGTERM from a busy machine. Later restarts don't wait for it.
	maxSlowStops = 3
)

// processes runs the user's commands: those of --setup, and the copies and the service of an exploration.
type processes struct {
	argv        []string // of a copy
	serviceLine string
	stubs       []explore.Stub
	console     *child.Console // for the copies and the service; nil without --once
	roots       rootFile

	family   child.Family
	printing atomic.Bool // a copy was still printing when it was stopped
	// slowStops counts how often in a row the service has outlasted serviceStopGrace.
	slowStops atomic.Int32
}

// runCopy is an explore.Program.
func (p *processes) runCopy(ctx context.Context, c explore.Copy) (string, error) {
	result, err := p.family.Capture(ctx, child.Command{
		Name: "the program", Argv: p.argv, Limit: child.Limit{Bytes: child.ResultLimitBytes}, Console: p.console,
		Env: append(p.environment(c.URL, c.StubURL), copyVariables(c)...),
	})
	if failure := redactedFailure(err, c.URL); failure != nil {
		p.printing.CompareAndSwap(false, failure.Printing)
		if failure.Crashed {
			err = explore.Crash(err)
		}
	} else if err != nil {
		return "", explore.Abort(err)
	}
	return dsn.HidePassword(c.URL, result), err
}

// runClient is the explore.Program of --each-request. Its output is a log, and may have any secret, so
// the error's first line, which reports show, has only the exit status.
func (p *processes) runClient(ctx context.Context, c explore.Copy) (string, error) {
	_, err := p.family.Capture(ctx, child.Command{
		Name: "the client", Argv: p.argv, Limit: child.Limit{Bytes: setupLimitBytes}, CombineOutput: true,
		Env: append(p.environment(c.URL, c.StubURL), copyVariables(c)...),
	})
	if failure := redactedFailure(err, c.URL); failure != nil {
		return "", errors.New(failure.Status + "\n" + failure.Stderr)
	} else if err != nil {
		return "", explore.Abort(err)
	}
	return "", nil
}

func copyVariables(c explore.Copy) []string {
	variables := []string{"ANYWRITER_COPY=" + strconv.Itoa(c.Number)}
	if c.ServiceURL != "" {
		variables = append(variables, "SERVICE_URL="+c.ServiceURL)
	}
	return variables
}

// runService is an explore.Service. After ctx has ended, its error has the end of the service's output,
// which may say why the service never listened.
func (p *processes) runService(ctx context.Context, c explore.Copy) error {
	address, err := url.Parse(c.ServiceURL)
	if err != nil {
		return explore.Abort(err)
	}
	command := shellCommand("the service", p.serviceLine, append(p.environment(c.URL, c.StubURL), "PORT="+address.Port(), "SERVICE_URL="+c.PublicURL))
	command.Limit, command.Console = child.Limit{Bytes: child.ResultLimitBytes, BytesPerSecond: serviceBytesPerSecond}, p.console
	command.NeverExits = true
	if p.slowStops.Load() < maxSlowStops {
		command.StopGrace = serviceStopGrace
	}
	_, err = p.family.Capture(ctx, command)
	failure := redactedFailure(err, c.URL)
	if failure != nil && failure.Killed {
		p.slowStops.Add(1)
	} else if command.StopGrace > 0 {
		p.slowStops.Store(0)
	}
	switch {
	case failure == nil:
		return explore.Abort(err)
	case failure.Stopped && failure.Stderr == "":
		return ctx.Err()
	case failure.Flooding:
		return fmt.Errorf("it %w: %s", child.ErrFlood, lastLine(failure.Stderr))
	case failure.Stopped:
		return errors.New("its output ends with: " + failure.Stderr)
	case failure.NotRunnable:
		return explore.Abort(fmt.Errorf("%s %w: %w", command.Name, child.ErrStart, failure))
	default:
		// The output begins with the log of earlier requests.
		failure.Message, failure.Stderr = cmp.Or(failure.Message, lastLine(failure.Stderr)), cmp.Or(failure.Trace, failure.Stderr)
		return failure
	}
}

func lastLine(text string) string { return text[strings.LastIndexByte(text, '\n')+1:] }

// runSetup runs a command line of --setup on a database. An application may need its stubs' variables
// to load, so they point to servers that record nothing.
func (p *processes) runSetup(ctx context.Context, databaseURL, line string) error {
	stubURL, closeStubs, err := serveSetupStubs(p.stubs)
	if err != nil {
		return err
	}
	defer closeStubs()
	command := shellCommand("it", line, p.environment(databaseURL, stubURL))
	command.Limit = child.Limit{Bytes: setupLimitBytes}
	if _, err := p.family.Capture(ctx, command); err != nil {
		return fmt.Errorf("--setup %s failed: %s", secretVariables{byValue: map[string]string{}}.quote("", line), dsn.HidePassword(databaseURL, err.Error()))
	}
	return nil
}

// shellCommand describes a command line whose output is a log, not a result.
func shellCommand(name, line string, env []string) child.Command {
	return child.Command{Name: name, Line: line, Env: env, CombineOutput: true}
}

// environment returns the variables that every process gets.
func (p *processes) environment(databaseURL string, stubURL func(name string) string) []string {
	databaseURL = p.roots.verified(databaseURL)
	env := append(child.Environment(os.Environ(), databaseURL), dsnVariable+"="+databaseURL)
	for _, stub := range p.stubs {
		env = append(env, stub.Name+"="+stubURL(stub.Name))
	}
	if p.serviceLine != "" || len(p.stubs) > 0 {
		env = child.WithoutLoopbackProxy(env)
	}
	return env
}

// redactedFailure returns the Failure in err, or nil. It removes the database's password from it.
func redactedFailure(err error, databaseURL string) *child.Failure {
	failure, ok := errors.AsType[*child.Failure](err)
	if ok {
		for _, text := range []*string{&failure.Message, &failure.Stderr, &failure.Trace} {
			*text = dsn.HidePassword(databaseURL, *text)
		}
	}
	return failure
}
