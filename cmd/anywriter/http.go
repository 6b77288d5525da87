package main

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/page"
)

// httpFlag is --http, whose address is optional.
type httpFlag struct{ addr string }

func (f *httpFlag) on() bool { return f.addr != "" }

// define adds the flag. It returns args with a port for a --http that has no address,
// because package flag knows no optional values.
func (f *httpFlag) define(flags *flag.FlagSet, args []string) []string {
	flags.Func("http", "serve a live page; the `address` is PORT or HOST:PORT, and without one a\nfree loopback port", f.set)
	args = slices.Clone(args)
	for i, arg := range args {
		// What follows may be another flag, or a data source name.
		bare := i+1 == len(args) || strings.HasPrefix(args[i+1], "-") || strings.ContainsAny(args[i+1], "/=@")
		if bare && (arg == "--http" || arg == "-http") {
			args[i] += "=0"
		}
	}
	return args
}

// set reads the flag's value. An address without a host means loopback.
func (f *httpFlag) set(value string) error {
	if !strings.Contains(value, ":") {
		value = ":" + value
	}
	host, port, _ := net.SplitHostPort(value)
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return errors.New("want PORT or HOST:PORT, with a port from 0 to 65535")
	}
	f.addr = net.JoinHostPort(cmp.Or(host, "127.0.0.1"), port)
	return nil
}

// serve starts the page, with a warning if other machines can reach it.
func (f *httpFlag) serve(config page.Config, stderr io.Writer) (*page.Server, error) {
	server, err := page.Start(f.addr, config)
	if err != nil {
		return nil, fmt.Errorf("--http: %w", err)
	}
	if !server.Loopback() {
		_, _ = io.WriteString(stderr, "anywriter: warning: other machines can reach the page, and its token is sent unencrypted\n")
	}
	return server, nil
}

func pageLine(server *page.Server) string { return "  page   " + server.URL() + "\n" }
