package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// dsnVariable is where fence finds the data source name if no argument gives it: every user
// of the machine can read a command line, but not an environment.
const dsnVariable = "ANYWRITER_DSN"

const fenceUsage = `usage: anywriter fence <install|status|purge> [flags] [DSN]

  install  make the schema and the table of the commit fence, unless they exist
  status   ask every node whether the fence can be used there, and count its rows
  purge    delete old rows; may run while the cluster is in use
` + targetUsage

// fenceFlags are the command line of one fence command.
type fenceFlags struct {
	dsn       string
	olderThan time.Duration
	timeout   time.Duration
}

// fencePatience bounds a fence command: a purge goes through a whole table.
const fencePatience = 10 * time.Minute

// fenceOutageWait is how long a fence command waits for a server that has gone away. It outlasts a restart, and
// a command that fails can be repeated.
const fenceOutageWait = 30 * time.Second

func parseFence(args []string, stderr io.Writer) (action string, f fenceFlags, err error) {
	flags := newFlagSet("fence", fenceUsage)
	flags.DurationVar(&f.olderThan, "older-than", 24*time.Hour, "purge: the `age` of the youngest row to delete")
	flags.DurationVar(&f.timeout, "timeout", fencePatience, "give up after this `time`")
	action, args = cutAction(args)
	dsns, err := parseDSNs(flags, args, stderr)
	if err != nil {
		return "", f, err
	}
	switch {
	case action != "install" && action != "status" && action != "purge":
		return "", f, badUsage(stderr, "fence %q: want install, status or purge", action)
	case len(dsns) > 1:
		return "", f, badUsage(stderr, "fence takes one data source name, which may list several hosts")
	case dsns == nil:
		return "", f, lacksDSN(stderr, "fence")
	case f.olderThan < cluster.MinFenceAge:
		return "", f, badUsage(stderr, "--older-than must be at least %v, got %v: younger rows may still be needed", cluster.MinFenceAge, f.olderThan)
	case f.timeout <= 0:
		return "", f, badUsage(stderr, "--timeout must be positive, got %v", f.timeout)
	}
	f.dsn = dsns[0]
	return action, f, nil
}

// runFence administers the fence table.
func runFence(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	action, flags, err := parseFence(args, stderr)
	if err != nil {
		return err
	}
	cfg, err := cluster.ParseConfig(flags.dsn)
	if err != nil {
		return err
	}
	cfg.Settings.CommitFence = "table"
	cfg.Settings.OutageWait = cmp.Or(cfg.Settings.OutageWait, fenceOutageWait)
	// The timeout is no deadline, because a call waits for a node until its deadline.
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	timer := time.AfterFunc(flags.timeout, cancel)
	err = flags.run(ctx, action, cfg, stdout, stderr)
	if timedOut := !timer.Stop(); timedOut && err != nil {
		return fmt.Errorf("--timeout (%v) has ended: %w", flags.timeout, err)
	}
	return err
}

// run carries out an action of the command line.
func (f fenceFlags) run(ctx context.Context, action string, cfg cluster.Config, stdout, stderr io.Writer) error {
	if err := checkCommits(ctx, cfg, stderr); err != nil {
		return err
	}
	if action == "install" {
		if err := cluster.InstallFence(ctx, cfg); err != nil {
			return err
		}
	}
	c, err := cluster.Open(ctx, cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	if action == "purge" {
		deleted, err := c.PurgeFence(ctx, f.olderThan)
		if err == nil || deleted > 0 {
			_, _ = fmt.Fprintf(stdout, "deleted %d rows older than %v\n", deleted, f.olderThan)
		}
		return err
	}
	return fenceStatus(ctx, c, stdout)
}

// checkCommits fails if commits wait for a standby. An installation or a purge would hang then, and
// the fence can confirm no commit. It warns if the role can't tell.
func checkCommits(ctx context.Context, config cluster.Config, stderr io.Writer) error {
	config.Settings.CommitFence = "off" // the table may not exist yet
	observer, err := status.Open(ctx, config)
	if err != nil {
		return err
	}
	defer observer.Close()
	observer.Settle(ctx, answerPatience)
	findings := observer.CheckCommits(ctx, answerPatience).Certain()
	_, _ = io.WriteString(stderr, status.Findings{Warnings: findings.Warnings}.String())
	if len(findings.Problems) > 0 {
		return errors.New(findings.Problems[0].String())
	}
	return nil
}

// errFenceUnusable says that status found a node without a usable fence.
var errFenceUnusable = errors.New("the commit fence can't be used on every node")

// fenceStatus prints a line per node, and one about the table.
func fenceStatus(ctx context.Context, c *cluster.Cluster, stdout io.Writer) error {
	nodes, err := c.CheckFence(ctx)
	if err != nil {
		return err
	}
	usable := true
	for _, n := range nodes {
		switch {
		case n.Err != nil:
			usable = false
			printLine(stdout, "%s (%s): %s", n.Addr, n.Engine, textOf(n.Err))
			if refusal, ok := errors.AsType[*pgconn.PgError](n.Err); ok && refusal.Code == sqlstate.InsufficientPrivilege {
				printLine(stdout, "  GRANT this role USAGE on the fence table's schema, and SELECT and INSERT on the table.")
			}
		case n.Standby:
			printLine(stdout, "%s (%s): is a standby, which the driver checks after a promotion", n.Addr, n.Engine)
		case n.Autocommit:
			printLine(stdout, "%s (%s): fences transactions and single statements", n.Addr, n.Engine)
		default:
			printLine(stdout, "%s (%s): fences transactions", n.Addr, n.Engine)
		}
	}
	if !usable {
		return errFenceUnusable
	}
	table, err := c.FenceStatus(ctx)
	if err != nil {
		return err
	}
	printLine(stdout, "%v", table)
	return nil
}
