package main

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"sync/atomic"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/child"
	"github.com/anywriter/anywriter/internal/dsn"
	"github.com/anywriter/anywriter/simnode/explore"
)

// processes runs the user's commands for an exploration: the copies, the service and the setup.
type processes struct {
	argv        []string // of a copy
	serviceLine string
	stubs       []explore.Stub

	family   child.Family
	printing atomic.Bool // a copy was still printing when it was stopped
}

// runCopy is an explore.Program.
func (p *processes) runCopy(ctx context.Context, c explore.Copy) (string, error) {
	result, err := p.family.Capture(ctx, p.argv, append(p.environment(c), "ANYWRITER_COPY="+strconv.Itoa(c.Number)))
	var failure *child.Failure
	if errors.As(err, &failure) {
		failure.Stderr = dsn.HidePassword(c.URL, failure.Stderr)
		p.printing.CompareAndSwap(false, failure.Printing)
	} else if err != nil {
		return "", explore.Abort(err)
	}
	return dsn.HidePassword(c.URL, result), err
}

// runService is an explore.Service.
func (p *processes) runService(ctx context.Context, c explore.Copy) error {
	address, err := url.Parse(c.ServiceURL)
	if err != nil {
		return explore.Abort(err)
	}
	_, err = p.family.Capture(ctx, []string{"sh", "-c", p.serviceLine}, append(p.environment(c), "PORT="+address.Port()))
	var failure *child.Failure
	switch {
	case err == nil:
		return errors.New("exit status 0")
	case errors.As(err, &failure):
		failure.Stderr = dsn.HidePassword(c.URL, failure.Stderr)
		return failure
	}
	return explore.Abort(err)
}

// runSetup runs the command lines of --setup on a database.
func (p *processes) runSetup(ctx context.Context, url string, lines []string) error {
	for _, line := range lines {
		if _, err := p.family.Capture(ctx, []string{"sh", "-c", line}, p.environment(explore.Copy{URL: url})); err != nil {
			return fmt.Errorf("--setup %s failed: %s", shellWordWithoutPassword(line), dsn.HidePassword(url, err.Error()))
		}
	}
	return nil
}

// environment returns the variables that every process gets.
func (p *processes) environment(c explore.Copy) []string {
	env := append(child.Environment(os.Environ(), c.URL), dsnVariable+"="+c.URL)
	if c.ServiceURL != "" {
		env = append(env, "SERVICE_URL="+c.ServiceURL)
	}
	for _, stub := range p.stubs {
		env = append(env, stub.Name+"="+c.StubURL(stub.Name))
	}
	return env
}
