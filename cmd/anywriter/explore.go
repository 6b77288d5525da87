package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"strings"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/child"
	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/simsupport/secret"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// exitNoVerdict is the status of an exploration that couldn't judge.
const exitNoVerdict = exitUsage

// runExplore explores a command and prints the report, or the reason why there is none.
func runExplore(ctx context.Context, args []string, stdout, stderr, rawStderr io.Writer) error {
	f, err := interruptible(ctx, func() (exploreFlags, error) { return parseExplore(args, stdout) }) // it reads files
	if errors.Is(err, flag.ErrHelp) {
		return err
	}
	if err != nil {
		return outcome{reason: redacted(err.Error(), args)}.print(f.json || asksForJSON(args), stdout, stderr)
	}
	var page *os.File
	if f.html != "" { // now, so that a wrong name doesn't cost a search
		if page, err = interruptible(ctx, func() (*os.File, error) { return os.Create(f.html) }); err != nil {
			return outcome{reason: "--html: " + err.Error()}.print(f.json, stdout, stderr)
		}
	}
	ctx, stop := signal.NotifyContext(ctx, child.Signals()...)
	defer stop()
	p := &processes{argv: f.command, serviceLine: f.serve, stubs: f.config.Stubs}
	progressOutput := rawStderr
	if f.config.Once {
		p.console, progressOutput = &child.Console{Stdin: os.Stdin, Stdout: stdout, Stderr: rawStderr}, io.Discard
		if f.json {
			p.console.Stdout = rawStderr
		}
		defer p.console.Open()()
	}
	var o outcome
	switch o.report, err = f.explore(ctx, p, newProgress(progressOutput), stderr); {
	case ctx.Err() != nil: // a report says how far the search has come
		o.reason = errInterrupted.Error()
	case err != nil:
		o.reason = strings.TrimPrefix(textOf(err), "explore: ")
	}
	if page != nil {
		if err := errors.Join(o.writePage(page, f.shownCommand()), page.Close()); err != nil {
			o.reason = strings.TrimPrefix(o.reason+"; --html: "+err.Error(), "; ")
		}
	}
	return o.print(f.json, stdout, stderr)
}

// explore runs the search.
func (f exploreFlags) explore(ctx context.Context, p *processes, shown *progress, stderr io.Writer) (*report.Report, error) {
	defer shown.clear()
	roots, err := writeRootFile(f.config.DSQL)
	if err != nil {
		return nil, err
	}
	defer roots.remove()
	p.roots = roots
	defer p.family.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cfg := f.config
	cfg.Processes, cfg.ReplayLine, cfg.Progress = true, f.replayLine, shown.show
	for range f.copies {
		cfg.Programs = append(cfg.Programs, p.runCopy)
	}
	if f.serve != "" {
		cfg.Service = p.runService
	}
	if f.json { // with --json, output on stderr means that there is no verdict
		stderr = io.Discard
	}
	if cfg.EachRequest { // it takes minutes, so a log shows its progress too
		cfg.Programs[0], shown.log = p.runClient, stderr
	}
	watch := f.schema.newWatch(nil)
	friend.Of(cfg).WatchMigrations(&cfg, watch)
	friend.Of(cfg).WatchSecrets(&cfg, func(known secret.Known) { maps.Copy(f.recorded, known) })
	if f.schema.isSet() {
		cfg.Init = func(ctx context.Context, url string) error {
			shown.clear()
			return f.schema.build(ctx, roots.verified(url), watch, stderr, func(line string) error {
				shown.draw("exploring: running --setup")
				return p.runSetup(ctx, url, line)
			})
		}
	}
	if len(f.invariants) > 0 {
		cfg.Invariant = allHold(f.invariants)
	}
	r, err := explore.Run(ctx, cfg)
	if err != nil && p.printing.Load() {
		err = fmt.Errorf("%w. It also prints without end", err)
	}
	if watch != nil && watch.Finding() != nil {
		if note := withRemedy(*watch.Finding()); err != nil {
			err = fmt.Errorf("%w\nNote: %s", err, note)
		} else {
			r.Notes = append(r.Notes, note)
		}
	}
	return r, err
}
