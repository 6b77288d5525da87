package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/page"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
)

const statusUsage = `usage: anywriter status [flags] [DSN...]

Shows each node of a cluster, and where the driver would send work.
` + targetUsage

// shortestInterval keeps a mistyped unit from loading the servers.
const shortestInterval = 100 * time.Millisecond

// statusFlags are the command line of status.
type statusFlags struct {
	target
	watch, json bool
	interval    time.Duration
	http        httpFlag
}

func parseStatus(args []string, stderr io.Writer) (f statusFlags, err error) {
	flags := newFlagSet("status", statusUsage)
	flags.BoolVar(&f.watch, "watch", false, "report again and again, until Ctrl-C")
	flags.BoolVar(&f.json, "json", false, "print each report as one line of JSON")
	flags.DurationVar(&f.interval, "interval", time.Second, "time between the reports of --watch and --http")
	args = f.http.define(flags, args)
	if f.target, err = parseTarget(flags, args, stderr); err == nil && f.interval < shortestInterval {
		err = badUsage(stderr, "--interval must be at least %v, got %v", shortestInterval, f.interval)
	}
	return f, err
}

// runStatus reports on a cluster. A single report fails if no node takes writes, or with
// target_session_attrs=standby or read-only, if none gets reads. It also fails if commits wait, or
// changes don't replicate.
func runStatus(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	f, err := parseStatus(args, stderr)
	if err != nil {
		return err
	}
	config, err := cluster.ParseConfig(f.dsns...)
	if err != nil {
		return err
	}
	observer, err := status.Open(ctx, config)
	if err != nil {
		return err
	}
	defer observer.Close()
	if f.watch || f.http.on() {
		observer.Settle(ctx, f.timeout)
		return f.follow(ctx, observer, stdout, stderr)
	}
	report := observer.Survey(ctx, f.timeout)
	if ctx.Err() != nil {
		return errInterrupted
	}
	usable := report.Writes
	if config.Settings.TargetSessionAttrs != "" {
		usable = report.Reads
	}
	isHealthy := len(usable) > 0 && len(report.Findings().Problems) == 0
	if err := f.print(stdout, report, ""); err != nil || isHealthy {
		return err
	}
	return errVerdict
}

// follow serves the page or repeats the report, or both, until ctx ends.
func (f statusFlags) follow(ctx context.Context, observer *status.Observer, stdout, stderr io.Writer) error {
	// A server that has just frozen mustn't hold up the report that says so.
	report := func(ctx context.Context) status.Report {
		return observer.Report(ctx, min(f.timeout, max(f.interval, time.Second)))
	}
	footer := ""
	if f.http.on() {
		server, err := f.http.serve(page.Config{Title: "status", Interval: f.interval, Report: report}, stderr)
		if err != nil {
			return err
		}
		defer server.Close()
		if footer = pageLine(server); f.json {
			_, _ = io.WriteString(stderr, footer)
		}
	}
	var ticks <-chan time.Time
	if f.watch {
		ticks = time.Tick(f.interval)
	}
	for {
		r := report(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err := f.print(stdout, r, footer); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticks:
		}
	}
}

func (f statusFlags) print(w io.Writer, r status.Report, footer string) error {
	if f.json {
		line, err := json.Marshal(r)
		if err == nil {
			_, err = fmt.Fprintln(w, status.Printable(string(line))) // JSON escapes only the controls of ASCII
		}
		return err
	}
	text := r.String() + footer
	if f.watch {
		text = fmt.Sprintf("%s\n%s\n", r.Time.Format(time.DateTime), text)
		if _, _, terminal := terminalSize(w); terminal {
			text = cursorHome + clearBelow + text
		}
	}
	_, err := io.WriteString(w, text)
	return err
}
