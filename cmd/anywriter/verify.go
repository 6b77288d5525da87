package main

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/verify"
)

const verifyUsage = `usage: anywriter verify [flags] [DSN...]

Checks the driver's promises on your cluster, in a schema of its own.
` + targetUsage

// exitUnjudged is the status of a verify that couldn't judge, for whatever reason.
const exitUnjudged = exitStatus(2)

// The default of 10 s cuts about 100 commits. The limit bounds the histories, which stay in memory.
const (
	verifyDuration    = 10 * time.Second
	minVerifyDuration = time.Second
	maxVerifyDuration = time.Hour
)

// runVerify checks the driver's promises on a cluster.
func runVerify(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	flags := newFlagSet("verify", verifyUsage)
	asJSON := flags.Bool("json", false, "print the report as one line of JSON")
	duration := flags.Duration("duration", verifyDuration, "how long the workloads run; you may kill nodes meanwhile")
	t, err := parseTarget(flags, args, stderr)
	if err != nil {
		return err
	}
	if *duration < minVerifyDuration || *duration > maxVerifyDuration {
		return badUsage(stderr, "--duration must be between %v and %v, got %v", minVerifyDuration, maxVerifyDuration, *duration)
	}
	config, err := cluster.ParseConfig(t.dsns...)
	if err != nil {
		return badUsage(stderr, "%s", textOf(err))
	}
	ctx, stop := surviveLostOutput(ctx)
	defer stop()
	report, err := verify.Run(ctx, verify.Config{
		Cluster: config, Duration: *duration, Timeout: t.timeout,
		Progress: func(format string, args ...any) { printLine(stderr, format, args...) },
	})
	if err != nil {
		return badUsage(stderr, "%s", textOf(err))
	}
	if *asJSON {
		line, _ := json.Marshal(report) // a Report has no value that JSON lacks
		printLine(stdout, "%s", line)
	} else {
		printLine(stderr, "")
		_, _ = io.WriteString(stdout, report.String())
	}
	switch report.Result {
	case verify.Held:
		return nil
	case verify.Broken:
		return errVerdict
	default:
		return exitUnjudged
	}
}

// surviveLostOutput lets a command clean up when its terminal or pipe is closed, as Ctrl-C closes the
// pipe to tee. A hangup ends the returned context, except under nohup.
func surviveLostOutput(ctx context.Context) (_ context.Context, stop func()) {
	stopHangup := func() {}
	if !signal.Ignored(syscall.SIGHUP) {
		ctx, stopHangup = signal.NotifyContext(ctx, syscall.SIGHUP)
	}
	brokenPipe := make(chan os.Signal, 1)
	signal.Notify(brokenPipe, syscall.SIGPIPE)
	return ctx, func() { signal.Stop(brokenPipe); stopHangup() }
}
