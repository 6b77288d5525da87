package main

import (
	"cmp"
	"flag"
	"io"
	"os"
	"regexp"
	"slices"
	"time"

	"github.com/anywriter/anywriter/internal/dsn"
)

// targetUsage ends the usage of a command that calls parseTarget.
const targetUsage = "\nWithout a DSN it takes " + dsnVariable + ", or else variables such as PGHOST and\n" +
	"PGSERVICE. Arguments such as host=n1 port=5433 user=app form one DSN.\n"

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
	case t.dsns == nil:
		return t, lacksDSN(stderr, flags.Name())
	case t.timeout <= 0:
		return t, badUsage(stderr, "--timeout must be positive, got %v", t.timeout)
	}
	return t, nil
}

// lacksDSN is the usage error of a command for which parseDSNs has found no name.
func lacksDSN(stderr io.Writer, command string) error {
	return badUsage(stderr, "%s needs a data source name: give it as an argument or in %s, or set PGHOST or PGSERVICE", command, dsnVariable)
}

// parseDSNs parses flags, and returns the data source names among the arguments, or else that of
// the environment. It returns nil if there is none.
func parseDSNs(flags *flag.FlagSet, args []string, stderr io.Writer) (dsns []string, err error) {
	for len(args) > 0 {
		if err := parseLeadingFlags(flags, args, stderr); err != nil {
			return nil, err
		}
		if args = flags.Args(); len(args) > 0 {
			dsns, args = append(dsns, args[0]), args[1:]
		}
	}
	switch name := os.Getenv(dsnVariable); {
	case slices.Contains(dsns, ""): // most likely an unset variable, which mustn't lead to another server
		return nil, badUsage(stderr, "%s needs a data source name that isn't empty", flags.Name())
	case len(dsns) > 0:
		return joinPairs(dsns), nil
	case name != "" || dsn.EnvironmentNamesServer():
		return []string{name}, nil
	default:
		return nil, nil
	}
}

var (
	// onePair matches key=value with libpq's quotes and escapes, and captures both parts.
	onePair = regexp.MustCompile(`(?s)^([A-Za-z_][\w.]*)=('(?:[^'\\]|\\.)*'|(?:[^'\s\\]|\\.)(?:[^\s\\]|\\.)*|)$`)
	// pairWithSpaces matches an argument such as application_name=a b, whose quotes the shell has taken.
	pairWithSpaces = regexp.MustCompile(`^(\w+)=([^\s='\\]+(?: +[^\s='\\]+)+)$`)
	// severalNames matches an argument such as host=a;host=b.
	severalNames = regexp.MustCompile(`^[^']*;.*=`)
)

// joinPairs undoes the shell's splitting of a name that wasn't quoted. The arguments of one key=value
// each become one name, unless a key is repeated, as in host=a host=b.
func joinPairs(args []string) (names []string) {
	keys, joined := map[string]bool{}, -1
	for _, arg := range args {
		pair := onePair.FindStringSubmatch(pairWithSpaces.ReplaceAllString(arg, "$1='$2'"))
		if pair == nil || severalNames.MatchString(arg) {
			names = append(names, arg)
			continue
		}
		key, value := pair[1], cmp.Or(pair[2], "''") // an empty value would take the next pair
		switch {
		case keys[key]:
			return args
		case joined < 0:
			joined, names = len(names), append(names, key+"="+value)
		default:
			names[joined] += " " + key + "=" + value
		}
		keys[key] = true
	}
	return names
}
