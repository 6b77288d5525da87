package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/compare"
)

// compareFlags are the flags of demo --compare.
type compareFlags struct {
	on             bool
	promote, delay time.Duration
}

// The defaults keep a run at about half a minute.
func (f *compareFlags) define(flags *flag.FlagSet) {
	flags.BoolVar(&f.on, "compare", false, "measure a single writer beside the multi-writer cluster, with pgx and\nwith the driver, and print a table")
	flags.DurationVar(&f.promote, "promote-after", 5*time.Second, "with --compare: how long the single writer is lost until a replica is\npromoted")
	flags.DurationVar(&f.delay, "endpoint-delay", 5*time.Second, "with --compare: how late the endpoints follow a failover")
}

// check refuses flags that the kind of run would ignore.
func (f compareFlags) check(flags *flag.FlagSet, stderr io.Writer) (err error) {
	flags.Visit(func(given *flag.Flag) {
		switch own := given.Name == "promote-after" || given.Name == "endpoint-delay"; {
		case err != nil:
		case own && !f.on:
			err = badUsage(stderr, "--%s needs --compare", given.Name)
		case f.on && !own && !slices.Contains([]string{"compare", "nodes", "seed", "plain"}, given.Name):
			err = badUsage(stderr, "--%s doesn't go with --compare", given.Name)
		}
	})
	if err == nil && (min(f.promote, f.delay) <= 0 || max(f.promote, f.delay) > time.Hour) {
		return badUsage(stderr, "--promote-after and --endpoint-delay must be positive and at most 1h, got %v and %v", f.promote, f.delay)
	}
	return err
}

// runCompare prints the table of demo --compare.
func runCompare(ctx context.Context, f demoFlags, stdout, stderr io.Writer) error {
	cfg := compare.Config{Nodes: f.nodes, Seed: f.seed, PromoteAfter: f.compare.promote, EndpointDelay: f.compare.delay}
	_, _ = fmt.Fprintf(stderr, "measuring both clusters for %v\n", cfg.Duration())
	result, err := compare.Run(ctx, cfg)
	if ctx.Err() != nil {
		return errInterrupted
	}
	if err != nil {
		return err
	}
	columns, _, _ := terminalSize(stdout)
	_, _ = io.WriteString(stdout, comparisonText(result, columns))
	if slices.ContainsFunc(result.Columns, func(c compare.Column) bool { return c.Lost > 0 }) {
		return errVerdict
	}
	return nil
}

// comparisonText returns the result in Markdown, or with wrapped cells if the terminal is too narrow
// for that. columns is 0 if the output goes to no terminal.
func comparisonText(result *compare.Result, columns int) string {
	markdown := result.String()
	if header, _, _ := strings.Cut(markdown, "\n"); columns == 0 || len(header) <= columns {
		return markdown
	}
	var out []string
	for _, row := range result.Rows() {
		out = append(out, wrapRow(row[0], row[1:])...)
	}
	return strings.Join(out, "\n") + "\n\n" + strings.Join(wrapWords(result.Method(), terminalColumns), "\n") + "\n"
}

// wrapRow returns the label on a line of its own, and below it the cells in columns of equal width.
func wrapRow(label string, cells []string) []string {
	const gap = 4
	width := terminalColumns / len(cells)
	var out []string
	for column, cell := range cells {
		for i, part := range wrapWords(cell, width-gap) {
			if i == len(out) {
				out = append(out, "")
			}
			out[i] = fmt.Sprintf("%-*s%s", column*width+gap, out[i], part)
		}
	}
	return append([]string{label}, out...)
}
