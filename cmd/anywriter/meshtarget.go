package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
)

// parseMeshTarget parses the command line of handover, check or accept. timeout is the value of its --timeout.
func parseMeshTarget(flags *flag.FlagSet, args []string, timeout *time.Duration, stderr io.Writer) (config cluster.Config, err error) {
	dsns, err := parseDSNs(flags, args, stderr)
	switch {
	case err != nil:
		return config, err
	case dsns == nil:
		return config, lacksDSN(stderr, flags.Name())
	case *timeout <= 0:
		return config, badUsage(stderr, "--timeout must be positive, got %v", *timeout)
	}
	config, err = cluster.ParseConfig(dsns...)
	if engine := config.Settings.Engine; err == nil && engine != "" && engine != "auto" && engine != "mesh" {
		err = fmt.Errorf("with engine=%s the servers are no mesh, and the driver elects no writer", engine)
	}
	return config, err
}

func addressesOf(config cluster.Config) (addresses []mesh.Address) {
	for _, n := range config.Nodes {
		addresses = append(addresses, mesh.Address{Name: n.Name, Conn: n.Conn})
	}
	return addresses
}

func progressTo(w io.Writer) mesh.Progress {
	return func(format string, args ...any) { printLine(w, format, args...) }
}

// withGrants prints the statements for the privileges that an error names, and returns the error, which may be nil.
func withGrants(err error, stderr io.Writer) error {
	if missing, lacksPrivileges := errors.AsType[*mesh.PrivilegeError](err); lacksPrivileges {
		for _, line := range missing.Script {
			printLine(stderr, "%s", line)
		}
	}
	return err
}
