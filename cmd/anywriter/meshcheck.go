package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh/check"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/plural"
)

const meshCheckUsage = `usage: anywriter mesh check [flags] [DSN]

Compares the columns, constraints, indexes, subscriptions, sequences and rows of
all servers of a mesh, while your programs write. It changes nothing. The exit
status is 1 if a server differs, or if a table couldn't be compared.

For each table, it holds up the writes until the reserves have applied them, and
then reads the table on each server. Use the hosts of your programs, without a
pooler. It names the grants that the role lacks.
` + targetUsage

// defaultLockTimeout outlasts short transactions, and is a delay that few requests notice.
const defaultLockTimeout = 200 * time.Millisecond

// parseComparison parses the command line of check or accept, and connects. The caller must close the result's Mesh.
func parseComparison(ctx context.Context, flags *flag.FlagSet, args []string, stderr io.Writer) (c check.Config, config cluster.Config, err error) {
	flags.DurationVar(&c.Timeout, "timeout", meshTimeout, "how long to wait for a reserve, and to keep trying to lock a table")
	flags.DurationVar(&c.LockTimeout, "lock-timeout", defaultLockTimeout, "how long the writes to a table may wait for its open transactions, and then for the reserves")
	if config, err = parseMeshTarget(flags, args, &c.Timeout, stderr); err != nil {
		return c, config, err
	}
	if c.LockTimeout < time.Millisecond || c.LockTimeout > time.Hour {
		return c, config, badUsage(stderr, "--lock-timeout must be between 1ms and 1h, got %v", c.LockTimeout)
	}
	c.Mesh, err = mesh.Open(ctx, addressesOf(config), c.Timeout)
	return c, config, withGrants(err, stderr)
}

// runMeshCheck compares the servers of a mesh.
func runMeshCheck(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	flags := newFlagSet("mesh check", meshCheckUsage)
	asJSON := flags.Bool("json", false, "print the result as one line of JSON, and the progress to standard error")
	c, config, err := parseComparison(ctx, flags, args, stderr)
	if err != nil {
		return err
	}
	defer c.Mesh.Close()
	if err := c.Mesh.CheckLinked(); err != nil {
		return err
	}
	if err := c.Mesh.CheckComplete(); err != nil {
		return err
	}
	if c.Writer, err = findMeshWriter(ctx, c, config); err != nil {
		return err
	}
	c.Reserves, c.Progress = c.Mesh.Others(c.Writer), progressTo(stdout)
	if *asJSON {
		c.Progress = progressTo(stderr)
	}
	report, err := compareMesh(ctx, c, stderr)
	switch {
	case err != nil:
		return err
	case *asJSON:
		line, _ := json.Marshal(report) // a Report has only texts and numbers
		printLine(stdout, "%s", line)
	default:
		printComparison(stdout, report)
	}
	if report.Equal {
		return nil
	}
	if config.Settings.MaxWriters > 1 {
		printLine(stderr, "With max_writers above 1, rows on their way from another writer look like differences. Check again while the programs don't write.")
	}
	return errVerdict
}

func compareMesh(ctx context.Context, c check.Config, stderr io.Writer) (check.Report, error) {
	c.Progress("comparing %s with the writer %s", plural.Count(len(c.Reserves), "reserve"), c.Writer)
	report, err := check.Run(ctx, c)
	if ctx.Err() != nil {
		return report, errInterrupted
	}
	return report, withGrants(err, stderr)
}

// findMeshWriter returns the recorded writer. Without records, it asks the driver where the writes would go.
func findMeshWriter(ctx context.Context, c check.Config, config cluster.Config) (*mesh.Server, error) {
	writer := c.Mesh.LastWriter()
	if c.Mesh.Term() == 0 {
		config.Settings.Engine, config.Settings.MaxWriters = "mesh", 1
		observer, err := status.Open(ctx, config)
		if err != nil {
			return nil, err
		}
		defer observer.Close()
		if writes := observer.Survey(ctx, c.Timeout).Writes; len(writes) == 1 {
			writer = c.Mesh.Named(writes[0])
		}
	}
	if writer == nil {
		return nil, errors.New("no listed server is the writer; list all servers of the mesh, and look at anywriter status")
	}
	return writer, nil
}

func printComparison(w io.Writer, r check.Report) {
	if len(r.LocalTables) > 0 {
		printLine(w, "No server publishes these tables, so their rows weren't compared: %s", strings.Join(r.LocalTables, ", "))
	}
	for _, d := range r.Differences {
		printLine(w, "Difference: %s.", d.What)
	}
	uncompared := 0
	for _, t := range r.Tables {
		if t.Reason != "" {
			uncompared++
		}
	}
	if r.Equal {
		printLine(w, "No differences in %s on %d servers. The longest lock took %d ms.", plural.Count(len(r.Tables), "table"), len(r.Servers), r.LongestLockMillis)
	} else {
		printLine(w, "Differences: %d. Tables that weren't compared on all servers: %d.", len(r.Differences), uncompared)
	}
}
