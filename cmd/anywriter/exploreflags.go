package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"strings"

	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/simnode/explore"
)

const exploreUsage = `usage: anywriter explore [flags] -- COMMAND...

Runs the command under the failures that its database can give it, and its copies
in different orders of their statements. The command finds its database in
DATABASE_URL and its number, from 1, in ANYWRITER_COPY. Exit status 0 is its
success, and its standard output is its result. A Go panic, an unhandled error
event in Node and death by a signal are crashes.

  an API:     anywriter explore --setup 'npm run migrate' --serve 'node server.js' \
                --each-request -- ./api-tests.sh
  a script:   anywriter explore --init schema.sql -- node charge.js
  a worker:   anywriter explore --setup 'node enqueue.js' --worker -- node worker.js
  a service:  anywriter explore --init schema.sql --copies 2 --serve 'node server.js' \
                -- sh -c 'curl -fsS -d item=tea $SERVICE_URL/orders'

A service gets PORT and DATABASE_URL, and is ready when its port accepts a connection.

explore exits with 0 for no finding, 1 for a finding, and 2 if it couldn't judge.
`

// exploreFlags are the command line of explore.
type exploreFlags struct {
	config     explore.Config // without the functions
	schema     schemaFlag
	serve      string   // a shell command line
	stubs      []string // as they were given: NAME or NAME=FILE
	copies     int
	invariants []string
	json       bool
	html       string
	command    []string
	// recorded gets the secrets of a recording, which the command line may have under no name.
	recorded secret.Known
}

// parseExplore returns the flags as far as it has read them, also with an error.
func parseExplore(args []string, help io.Writer) (exploreFlags, error) {
	f := exploreFlags{recorded: secret.Known{}}
	cfg, flags := &f.config, newFlagSet("explore", exploreUsage)
	f.schema.define(flags)
	flags.BoolVar(&cfg.Worker, "worker", false, "the command is a job worker: it needn't exit, may be killed, and runs again after the faults")
	flags.Func("serve", "shell `command` that starts a service on $PORT; each copy is a request to $SERVICE_URL", func(line string) error {
		if f.serve != "" {
			return errors.New("only one service can be explored")
		}
		f.serve = line
		return checkCommandLine(line)
	})
	flags.BoolVar(&cfg.EachRequest, "each-request", false, "run the command once as the service's client, record its requests to $SERVICE_URL, and explore each of them")
	flags.Func("baseline", "with --each-request: `file` with the output of --json, whose findings are accepted", func(name string) error {
		baseline, err := readBaseline(name)
		cfg.BaselineReports = append(cfg.BaselineReports, baseline)
		return err
	})
	flags.StringVar(&cfg.ErrorPattern, "error-pattern", "", "`regexp` for the responses or outputs that report a failure in spite of their status, such as '\"ok\": *false'")
	flags.BoolVar(&cfg.Retry, "retry", false, "repeat a failed request to the service once, as a client would")
	flags.Func("stub", "`NAME[=FILE]`: set the variable NAME to the URL of an HTTP server that records calls and responds with {} or the file; may be repeated", func(value string) error {
		stub, err := parseStub(value)
		f.stubs, cfg.Stubs = append(f.stubs, value), append(cfg.Stubs, stub)
		return err
	})
	flags.IntVar(&f.copies, "copies", 1, fmt.Sprintf("how many copies of the command run at once, 1 to %d", explore.MaxCopies))
	flags.Func("ignore", "comma-separated `names` of tables and columns (table.column) that may differ between runs; * matches any text", func(list string) error {
		cfg.Ignore = append(cfg.Ignore, strings.Fields(strings.ReplaceAll(list, ",", " "))...)
		return nil
	})
	flags.Func("invariant", "a `query` that must return true, or no row, after each run; may be repeated", func(sql string) error {
		if strings.TrimSpace(sql) == "" {
			return errors.New("want a query")
		}
		f.invariants = append(f.invariants, sql)
		return nil
	})
	flags.BoolVar(&cfg.AllOrNothing, "all-or-nothing", false, "report a copy that fails and leaves a part of its writes")
	flags.BoolVar(&cfg.NoContention, "no-contention", false, "report a copy that fails only because another runs")
	flags.BoolVar(&cfg.Lag, "lag", false, "let every read meet a lagging node, and report each difference")
	flags.Func("budget", "`limit` of the search: a number of runs, or a time such as 30s (default 2000 runs or a minute; with --each-request, a fixed number of experiments)", func(text string) (err error) {
		cfg.Budget, err = explore.ParseBudget(text)
		return err
	})
	flags.BoolVar(&cfg.KeepGoing, "keep-going", false, "continue after a finding, and report each distinct finding once")
	flags.IntVar(&cfg.Jobs, "jobs", 1, fmt.Sprintf("how many runs are made in parallel, 1 to %d", explore.MaxJobs))
	flags.DurationVar(&cfg.Timeout, "timeout", 0, "how long a run may make no progress until it counts as hanging (default 10s)")
	flags.StringVar(&cfg.Replay, "replay", "", "repeat the run of this `token` from a report, and the clean runs that it is compared with")
	flags.BoolVar(&cfg.Once, "once", false, "with --replay: make only that run, for a debugger, with standard streams attached and no time limit")
	flags.StringVar(&cfg.Postgres, "postgres", "", "`URL` of a PostgreSQL server that runs the SQL, in databases that are created and dropped")
	flags.BoolVar(&cfg.DSQL, "dsql", false, "run the SQL as Aurora DSQL would, with its conflicts and faults")
	defineServerVersion(flags, &cfg.ServerVersion)
	flags.StringVar(&cfg.Database, "database", "", databaseUsage)
	flags.BoolVar(&f.json, "json", false, "print the report as JSON")
	flags.StringVar(&f.html, "html", "", "also write the report to this `file`, as one page")
	args, f.command = splitCommand(args)
	switch err := flags.Parse(args); {
	case errors.Is(err, flag.ErrHelp):
		_, _ = io.WriteString(help, helpOf(flags))
		return f, err
	case err != nil:
		message, needsHelp := explainFlagError(flags, err)
		if needsHelp {
			message += "; see anywriter help explore"
		}
		return f, errors.New(message)
	case flags.NArg() > 0:
		return f, fmt.Errorf("explore takes no argument %q; the command follows --", flags.Arg(0))
	case len(f.command) == 0:
		return f, errors.New("explore needs a command: anywriter explore [flags] -- COMMAND")
	case f.copies < 1 || f.copies > explore.MaxCopies:
		return f, fmt.Errorf("--copies must be between 1 and %d, got %d", explore.MaxCopies, f.copies)
	case cfg.Jobs < 1 || cfg.Jobs > explore.MaxJobs:
		return f, fmt.Errorf("--jobs must be between 1 and %d, got %d", explore.MaxJobs, cfg.Jobs)
	case cfg.Timeout < 0:
		return f, fmt.Errorf("--timeout must be positive, got %v", cfg.Timeout)
	}
	return f, nil
}

func checkCommandLine(line string) error {
	if strings.TrimSpace(line) == "" {
		return errors.New("want a command")
	}
	return nil
}
