package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

// planned is a handover from a writer that works. It loses no commit.
type planned struct {
	*operation
	// elections has one for each database whose writes have yet to move.
	elections map[*database]*election
	// isResumed is set if an earlier run has recorded the successor, in any database.
	isResumed bool
}

func (p *planned) run(ctx context.Context) error {
	if err := firstError(ctx, p.open, p.findWriter, p.chooseSuccessor, p.awaitReserves); err != nil {
		if down, isDown := errors.AsType[*mesh.UnreachableError](err); isDown {
			err = fmt.Errorf("%w; start it or, only if it is gone for good, use --lost %s", err, down.Name)
		}
		return unchanged(err)
	}
	if p.DryRun {
		return p.describe(ctx)
	}
	if len(p.elections) > 0 {
		writeNotes := func(ctx context.Context) error { return p.writeNotes(ctx, nil) }
		switch err := firstError(ctx, writeNotes, p.makeReservesReadOnly, p.stopWriter, p.prepareSuccessor, context.Context.Err); {
		case err != nil && p.isResumed:
			return p.unfinished(err)
		case err != nil:
			return p.undo(ctx, err, func(ctx context.Context, d *database) error { return d.withdraw(ctx) })
		}
	}
	// The writes wait for the next steps, so an interrupt is ignored.
	if err := firstError(context.WithoutCancel(ctx), p.record, p.makeSuccessorWritable, p.finish); err != nil {
		return p.unfinished(err)
	}
	if p.from == "" {
		p.Progress("%s is the writer already.", p.to)
	} else {
		p.Progress("%s is the writer. %s can be restarted now.", p.to, p.from)
	}
	return nil
}

// inEachElection runs a step for each database whose writes have yet to move.
func (p *planned) inEachElection(step func(*election) error) error {
	return p.inEachDatabase(func(d *database) error {
		if e := p.elections[d]; e != nil {
			return step(e)
		}
		return nil
	})
}

// findWriter sets from and elections. It also sets to if --to or an unfinished handover names the successor.
func (p *planned) findWriter(context.Context) error {
	if name := p.memberWithNote(func(n note) bool { return n.Lost != "" }); name != "" {
		return fmt.Errorf("%s has an unfinished handover from a lost server; run the command again with its --lost", name)
	}
	successor := p.memberWithNote(func(n note) bool { return n.IsSuccessor })
	p.isResumed = slices.ContainsFunc(p.databases, func(d *database) bool { return d.writer != nil && d.writer.Name == successor })
	switch writer := p.databases[0].writer; {
	case p.isResumed && cmp.Or(p.To, successor) != successor:
		return fmt.Errorf("an earlier handover to %s isn't finished; first run the command without --to", successor)
	case p.isResumed:
		p.from, p.to = p.memberWithNote(func(n note) bool { return n.IsOldWriter }), successor
		p.Progress("finishing an earlier handover to %s", successor)
	case writer != nil && writer.Name == p.To:
		p.to = p.To
	case writer != nil:
		p.from, p.to = writer.Name, cmp.Or(p.To, successor)
	}
	p.elections = map[*database]*election{}
	return p.inEachDatabase(func(d *database) error {
		switch {
		case d.Term() == 0:
			return errors.New("the servers have recorded no writer; run anywriter mesh install")
		case d.writer == nil:
			return errors.New("the writer isn't listed; list all servers of the mesh")
		case d.writer.Name == p.from:
			p.elections[d] = &election{database: d}
		case d.writer.Name != p.to:
			return fmt.Errorf("its writer is %s, but a handover makes whole servers read-only, so all their databases need the same writer", d.writer)
		}
		return d.CheckComplete()
	})
}

// chooseSuccessor takes the first listed reserve that checkSuccessor accepts, unless --to names one.
func (p *planned) chooseSuccessor(ctx context.Context) error {
	candidates := []string{p.to}
	if p.to == "" {
		candidates = nil
		for _, s := range p.databases[0].Others(p.server(p.from)) {
			candidates = append(candidates, s.Name)
		}
	}
	var first error
	for _, p.to = range candidates {
		err := p.checkSuccessor(ctx)
		if err == nil {
			return p.checkWritesWouldStay()
		}
		first = cmp.Or(first, err)
	}
	return first
}

func (p *planned) checkSuccessor(ctx context.Context) error {
	if p.server(p.to) == nil {
		return fmt.Errorf("%s is a standby, or a second address of another server", p.to)
	}
	return p.inEachElection(func(e *election) error {
		e.successor, e.rank = e.Named(p.to), p.placeOf(p.to)
		if e.successor == nil {
			return fmt.Errorf("%s hasn't joined the mesh", p.to)
		}
		return cmp.Or(e.objection(ctx, e.successor), e.checkSpock(e.successor))
	})
}

// awaitReserves waits until the subscriptions that the successor needs are connected and current, so that the
// writes pause only briefly.
func (p *planned) awaitReserves(ctx context.Context) error {
	return p.inEachElection(func(e *election) error {
		for _, provider := range e.reserves(nil) {
			readers := slices.DeleteFunc(e.reserves(provider), func(s *mesh.Server) bool { return s.WhyNotFollowing(provider) != "" })
			if _, err := provider.CatchUp(ctx, readers, p.Timeout, p.Progress); err != nil {
				return err
			}
		}
		_, err := e.followWriter(ctx, e.successor) // fail now if a sequence's bounds are too narrow
		return err
	})
}

// describe prints what a real run would do, for --dry-run.
func (p *planned) describe(ctx context.Context) error {
	err := p.inEachElection(func(e *election) error {
		plan, err := e.followWriter(ctx, e.successor)
		if err == nil {
			p.Progress("would make %s read-only, and wait for its transactions in the database %s", p.from, e.Database)
			p.Progress("would advance %s on %s", plan, p.to)
		}
		return err
	})
	if err != nil {
		return unchanged(err)
	}
	p.describeResult(len(p.elections) > 0)
	return nil
}

// lastBeginTime is how long after the writer has stepped down an instance may still begin a transaction there, on a usual
// network. A later transaction finds the server read-only.
const lastBeginTime = meshrecord.Validity + 100*time.Millisecond

// stopWriter makes the writer step down and become read-only, and returns when it has made its last commit.
func (p *planned) stopWriter(ctx context.Context) error {
	steppedDownAt := map[*election]time.Time{}
	err := p.inEachElection(func(e *election) error {
		defer func() { steppedDownAt[e] = time.Now() }()
		return stepDown(ctx, e.writer)
	})
	if err != nil {
		return err
	}
	p.Progress("%s steps down; the writes pause", p.from)
	if err := mesh.Pause(ctx, lastBeginTime); err != nil {
		return err
	}
	if err := setReadOnly(ctx, p.server(p.from), true); err != nil {
		return err
	}
	p.Progress("%s is read-only", p.from)
	// A migration may have been among the open transactions. So compare the schemas again, while noticeTime passes.
	err = p.inEachElection(func(e *election) error {
		drain := func(ctx context.Context) error { return p.drain(ctx, e.writer) }
		return firstError(ctx, drain, e.ReadLinks, e.readCatalogs, func(ctx context.Context) error { return e.objection(ctx, e.successor) })
	})
	if err != nil {
		return err
	}
	return p.inEachElection(func(e *election) error {
		if err := p.awaitQuiet(ctx, e.writer, steppedDownAt[e]); err != nil {
			return err
		}
		return p.drain(ctx, e.writer)
	})
}

// awaitQuiet returns when no instance can begin a write on the writer, not even one that says READ WRITE. An instance of
// an earlier release cancels the stepping down while the server is writable. The writer then steps down again, and the
// wait restarts.
func (p *planned) awaitQuiet(ctx context.Context, writer *mesh.Server, since time.Time) error {
	canceled := writer.Report.Record.CanceledHandovers
	return mesh.Await(ctx, max(p.Timeout, 5*noticeTime), func(string, ...any) {}, func() (waitsFor string, err error) {
		askedAt := time.Now()
		err = writer.Refresh(ctx)
		switch {
		case err != nil:
		case !isSteppingDown(writer), writer.Report.Record.CanceledHandovers != canceled:
			err = stepDown(ctx, writer)
			since, canceled = time.Now(), writer.Report.Record.CanceledHandovers
		case askedAt.Sub(since) >= noticeTime:
			return "", nil
		}
		return "the programs to stop writing on " + writer.Name + "; a default_transaction_read_only in their data source name overrides the server's", err
	})
}

// drain waits for the transactions that are open on the writer now, and for all prepared ones.
func (p *planned) drain(ctx context.Context, writer *mesh.Server) error {
	awaited, err := writer.OpenTransactions(ctx)
	if err != nil {
		return err
	}
	return mesh.Await(ctx, p.Timeout, p.Progress, func() (string, error) {
		open, err := writer.OpenTransactions(ctx)
		var pids []string
		for _, name := range open {
			if id, isPrepared := strings.CutPrefix(name, meshrecord.PreparedPrefix); isPrepared {
				return fmt.Sprintf("the prepared transaction %s on %s; see pg_prepared_xacts", id, writer), nil
			}
			if pid, _, _ := strings.Cut(name, ":"); slices.Contains(awaited, name) {
				pids = append(pids, pid)
			}
		}
		if len(pids) == 0 {
			return "", err
		}
		sessions, err := writer.DescribeSessions(ctx, "select unnest($1::text[])::int", pids)
		return fmt.Sprintf("the transactions on %s of %s", writer, sessions), err
	})
}

// prepareSuccessor gives the successor the writer's last commits and its sequences' values, and collects the votes.
func (p *planned) prepareSuccessor(ctx context.Context) error {
	return p.inEachElection(func(e *election) (err error) {
		if e.barrier, err = e.writer.CatchUp(ctx, e.reserves(e.writer), p.Timeout, p.Progress); err != nil {
			return err
		}
		p.Progress("the reserves have applied the last commit of %s", p.from)
		plan, err := e.followWriter(ctx, e.successor)
		if err != nil {
			return err
		}
		if err := plan.apply(ctx, e.successor, p.Progress); err != nil {
			return err
		}
		return e.vote(ctx)
	})
}

// record records the successor. Where it is the writer already, record cancels any stepping down that a killed run has left.
func (p *planned) record(ctx context.Context) error {
	return p.inEachDatabase(func(d *database) error {
		e := p.elections[d]
		if e == nil {
			return d.resumeWriter(ctx)
		}
		err := e.record(ctx)
		if err == nil {
			p.Progress("%s is recorded as the writer", p.to)
		}
		return err
	})
}
