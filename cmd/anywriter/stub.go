package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/child"
	"github.com/anywriter/anywriter/internal/simsupport/stubserver"
	"github.com/anywriter/anywriter/simnode/explore"
)

// stubResponseLimitBytes is far more than an API's response, and stops at a file such as /dev/zero.
const stubResponseLimitBytes = 8 << 20

var (
	variableName = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	// reservedVariable matches the variables that explore sets or needs, besides those of the database.
	reservedVariable = regexp.MustCompile(`^(PORT|SERVICE_URL|PATH|ANYWRITER_\w*)$`)
)

// parseStub reads the value of --stub, which is NAME or NAME=FILE.
func parseStub(value string) (explore.Stub, error) {
	name, path, hasFile := strings.Cut(value, "=")
	stub := explore.Stub{Name: name}
	switch {
	case !variableName.MatchString(name):
		return stub, errors.New("want the name of an environment variable, such as PAYMENTS_URL or PAYMENTS_URL=response.json")
	case reservedVariable.MatchString(name) || child.SelectsDatabase(name):
		return stub, fmt.Errorf("explore uses the variable %s itself", name)
	case !hasFile:
		return stub, nil
	case path == "":
		return stub, errors.New("want the file with the response after =")
	}
	file, err := os.Open(path)
	if err != nil {
		return stub, fmt.Errorf("reading the response: %w", err)
	}
	defer func() { _ = file.Close() }()
	if stub.Response, err = io.ReadAll(io.LimitReader(file, stubResponseLimitBytes+1)); err != nil {
		return stub, fmt.Errorf("reading the response: %w", err)
	}
	if len(stub.Response) > stubResponseLimitBytes {
		return stub, fmt.Errorf("the response is larger than %d MiB", stubResponseLimitBytes>>20)
	}
	return stub, nil
}

// serveSetupStubs serves the stubs' responses on the loopback until stop is called.
func serveSetupStubs(stubs []explore.Stub) (urlOf func(name string) string, stop func(), err error) {
	servers := map[string]*stubserver.Server{}
	stop = func() {
		for _, server := range servers {
			server.Close()
		}
	}
	for _, stub := range stubs {
		server, err := stubserver.Start(stub.Name, stub.Response, nil)
		if err != nil {
			stop()
			return nil, nil, err
		}
		servers[stub.Name] = server
	}
	return func(name string) string { return servers[name].URL() }, stop, nil
}
