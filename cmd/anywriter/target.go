package main

import (
	"flag"
	"io"
	"os"
	"slices"
	"time"
)

// targetUsage ends the usage of a command that calls parseTarget.
const targetUsage = "\nWithout a DSN it takes " + dsnVariable + ".\n"

// answerPatience is several times a login across the world, and short enough to wait for.
const answerPatience = 5 * time.Second

// target is the part of the command line that status, doctor and verify share.
type target struct {
	dsns    []string
	timeout time.Duration
}

// parseTarget parses flags and data source names, in any order.
func parseTarget(flags *flag.FlagSet, args []string, stderr io.Writer) (target, error) {
	var t target
	flags.DurationVar(&t.timeout, "timeout", answerPatience, "how long to wait for a node's answer")
	var err error
	if t.dsns, err = parseDSNs(flags, args, stderr); err != nil {
		return t, err
	}
	switch {
	case slices.Contains(t.dsns, ""):
		return t, badUsage(stderr, "%s needs a data source name that isn't empty: give it as an argument or in %s", flags.Name(), dsnVariable)
	case t.timeout <= 0:
		return t, badUsage(stderr, "--timeout must be positive, got %v", t.timeout)
	}
	return t, nil
}

// parseDSNs parses flags, and returns the data source names among the arguments.
// If there are none, it returns the value of dsnVariable, which may be empty.
func parseDSNs(flags *flag.FlagSet, args []string, stderr io.Writer) (dsns []string, err error) {
	for len(args) > 0 {
		if err := parseLeadingFlags(flags, args, stderr); err != nil {
			return nil, err
		}
		if args = flags.Args(); len(args) > 0 {
			dsns, args = append(dsns, args[0]), args[1:]
		}
	}
	if len(dsns) == 0 {
		dsns = []string{os.Getenv(dsnVariable)}
	}
	return dsns, nil
}
