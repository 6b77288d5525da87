package main

import (
	"context"
	"fmt"
	"io"
	"os/signal"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/child"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/drain"
)

const drainUsage = `usage: anywriter drain [flags] [DSN] -- PROGRAM [ARGUMENT...]

Keeps new work off the primary while a program switches over or restarts it:

  anywriter drain DSN -- patronictl switchover --force

It writes a checkpoint, and creates the temporary replication slot
anywriter_drain. The driver then sends calls to another node, or holds them.
The command waits for the open transactions, runs the program, and exits with
its status. The drain ends when the server stops, the program exits, or --limit
has passed. So the program must not exit before the server has stopped.

List the servers' own addresses, without a pooler. The role needs REPLICATION,
pg_read_all_stats and pg_checkpoint, and the server a free replication slot.
If a check fails, nothing is changed, and the program doesn't run.
` + targetUsage

const (
	// leastNotice is the time in which the driver notices the slot, which is 1 s plus the default
	// probe_interval of 250 ms, and another 250 ms for the last call to reach the server.
	leastNotice = 1500 * time.Millisecond
	// drainWait is enough for the transactions of requests. New calls wait meanwhile, so a batch job isn't worth more.
	drainWait = 4 * time.Second
	// drainLimit leaves Patroni more than two of its cycles of 10 s to stop the server.
	drainLimit = 30 * time.Second
	// longestDrainLimit is far above any use, and within the range of idle_session_timeout.
	longestDrainLimit = 24 * time.Hour
)

func parseDrain(args []string, stderr io.Writer) (c drain.Config, program []string, err error) {
	flags := newFlagSet("drain", drainUsage)
	flags.Func("host", "drain this `host` of the DSN, instead of the primary", setHost(&c.Host))
	flags.DurationVar(&c.Notice, "notice", leastNotice, "how long programs get to notice the drain; at least their probe_interval plus 1.25s")
	flags.DurationVar(&c.Wait, "wait", drainWait, "how long to wait for open transactions after that; then the program runs anyway")
	flags.DurationVar(&c.Limit, "limit", drainLimit, "end the drain this long after the slot was created, even if the program still runs; it also limits the checkpoint")
	args, program = splitCommand(args)
	t, err := parseTarget(flags, args, stderr)
	switch {
	case err != nil:
		return c, nil, err
	case len(program) == 0:
		return c, nil, badUsage(stderr, "drain needs a program after --, as in: anywriter drain DSN -- patronictl switchover --force")
	case c.Notice < leastNotice:
		return c, nil, badUsage(stderr, "--notice must be at least %v, got %v: programs need that long to notice the drain", leastNotice, c.Notice)
	case c.Wait < 0:
		return c, nil, badUsage(stderr, "--wait must not be negative, got %v", c.Wait)
	case c.Limit > longestDrainLimit:
		return c, nil, badUsage(stderr, "--limit must be at most %v, got %v", longestDrainLimit, c.Limit)
	case c.Limit <= c.Notice || c.Limit-c.Notice <= c.Wait:
		return c, nil, badUsage(stderr, "--limit (%v) must be longer than --notice (%v) plus --wait (%v), to leave the program time", c.Limit, c.Notice, c.Wait)
	}
	c.Timeout = t.timeout
	if c.Cluster, err = cluster.ParseConfig(t.dsns...); err != nil {
		return c, nil, err
	}
	c.Host, err = findHost(addressesOf(c.Cluster), c.Host)
	return c, program, err
}

// runDrain runs a program while a server is drained. The program writes to stdout and rawStderr, and
// the command only to stderr.
func runDrain(ctx context.Context, args []string, stdout, stderr, rawStderr io.Writer) error {
	c, program, err := parseDrain(args, stderr)
	if err != nil {
		return err
	}
	c.Progress = func(format string, args ...any) { printLine(stderr, "anywriter: "+format, args...) }
	if status, err := child.Find(program[0]); err != nil {
		c.Progress("nothing was changed: %v", err)
		return exitStatus(status)
	}
	ctx, stop := signal.NotifyContext(ctx, child.Signals()...)
	defer stop()
	d, err := drain.Begin(ctx, c)
	if err != nil {
		return withGrants(err, stderr)
	}
	c.Progress("running %s", program[0])
	var status int
	d.Hold(func() { status, err = child.AttachLasting(ctx, program, stdout, rawStderr) })
	if err != nil {
		_, _ = fmt.Fprintln(stderr, "anywriter:", err)
	}
	return exitStatus(status)
}
