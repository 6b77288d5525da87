package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"regexp"
	"strings"
	"time"

	"github.com/anywriter/anywriter/internal/spelling"
)

// newFlagSet returns the flags of a command. Its help is the usage, followed by the flags.
func newFlagSet(name, usage string) *flag.FlagSet {
	flags := flag.NewFlagSet(name, flag.ContinueOnError)
	flags.SetOutput(io.Discard) // explainFlagError replaces the messages of package flag
	flags.Usage = func() { _, _ = io.WriteString(flags.Output(), usage) }
	return flags
}

// helpOf returns a command's help. It writes the flags with two dashes, as the manual does.
func helpOf(flags *flag.FlagSet) string {
	var usage, list strings.Builder
	defer flags.SetOutput(flags.Output())
	flags.SetOutput(&usage)
	flags.Usage()
	flags.SetOutput(&list)
	flags.PrintDefaults()
	if list.Len() == 0 {
		return usage.String()
	}
	return usage.String() + strings.ReplaceAll("\nflags:\n"+list.String(), "\n  -", "\n  --")
}

// cutAction returns the word that follows a command, such as "install", or "" if a flag comes first.
func cutAction(args []string) (action string, rest []string) {
	if len(args) > 0 && args[0] != "" && args[0][0] != '-' {
		return args[0], args[1:]
	}
	return "", args
}

// parseFlags parses a command's flags and refuses what is left over.
func parseFlags(flags *flag.FlagSet, args []string, stderr io.Writer) error {
	if err := parseLeadingFlags(flags, args, stderr); err != nil {
		return err
	}
	if flags.NArg() > 0 {
		return badUsage(stderr, "%s takes no argument %q, only flags", flags.Name(), flags.Arg(0))
	}
	return nil
}

// parseLeadingFlags parses flags up to the first argument. It prints what is wrong, and returns
// errUsage or a helpRequest.
func parseLeadingFlags(flags *flag.FlagSet, args []string, stderr io.Writer) error {
	err := flags.Parse(args)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, flag.ErrHelp):
		return helpRequest(helpOf(flags))
	}
	message, needsHelp := explainFlagError(flags, err)
	if needsHelp {
		message += "\n\n" + strings.TrimSuffix(helpOf(flags), "\n")
	}
	return badUsage(stderr, "%s", message)
}

// invalidValue matches package flag's error for a value, and captures the value, the flag and the reason.
var invalidValue = regexp.MustCompile(`(?s)^invalid (?:boolean )?value ("(?:[^"\\]|\\.)*") for (?:flag )?-([\w-]+): (.*)`)

// explainFlagError rewords an error of flags.Parse, whose errors have no types. needsHelp is true if
// the message doesn't say how to fix the command line.
func explainFlagError(flags *flag.FlagSet, err error) (message string, needsHelp bool) {
	if match := invalidValue.FindStringSubmatch(err.Error()); match != nil {
		quoted, name, reason := match[1], match[2], match[3]
		if reason == "parse error" {
			reason = wantedValue(flags.Lookup(name), strings.Trim(quoted, `"`))
		}
		return fmt.Sprintf("invalid value %s for --%s: %s", quoted, name, reason), false
	}
	if name, ok := strings.CutPrefix(err.Error(), "flag needs an argument: -"); ok {
		return "--" + name + " needs a value", false
	}
	given, unknown := strings.CutPrefix(err.Error(), "flag provided but not defined: -")
	if !unknown {
		return err.Error(), true
	}
	var names []string
	flags.VisitAll(func(f *flag.Flag) { names = append(names, f.Name) })
	if name, ok := spelling.Suggest(given, names); ok {
		return fmt.Sprintf("unknown flag --%s; did you mean --%s?", given, name), false
	}
	return "unknown flag --" + given, true
}

var plainNumber = regexp.MustCompile(`^\d{1,6}(\.\d+)?$`)

// wantedValue describes the values of a flag that package flag parses itself.
func wantedValue(f *flag.Flag, given string) string {
	switch f.Value.(flag.Getter).Get().(type) {
	case time.Duration:
		example := "30s"
		if plainNumber.MatchString(given) {
			example = given + "s"
		}
		return "want a duration with a unit (ms, s, m or h), such as " + example
	case bool:
		return "want true or false"
	case uint, uint64:
		return "want a whole number that isn't negative"
	default:
		return "want a whole number"
	}
}
