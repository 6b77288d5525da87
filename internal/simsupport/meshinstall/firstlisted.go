package meshinstall

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// The driver's first election gives the writes to the first listed server. But a program with writer_order=identity
// that runs during the installation is quicker, and records its own writer. The installation then begins a handover.

// isWritableSQL is true unless an operator has made the server read-only.
const isWritableSQL = "select pg_catalog.current_setting('default_transaction_read_only') = 'off'"

// firstListed returns the first member that isn't read-only, or nil.
func (in *installation) firstListed(ctx context.Context) (first *session, err error) {
	err = in.onEach(ctx, func(ctx context.Context, s *session) error {
		if first != nil || !in.hasJoined(s) {
			return nil
		}
		isWritable, err := s.column(ctx, isWritableSQL)
		if slices.Equal(isWritable, []string{"t"}) {
			first = s
		}
		return err
	})
	return first, err
}

// announceFirstListed tells Config.BeforeFirstElection which server will be the writer.
func (in *installation) announceFirstListed(ctx context.Context) error {
	first, err := in.firstListed(ctx)
	if first == nil || err != nil || in.BeforeFirstElection == nil {
		return err
	}
	var others []string
	for _, s := range in.sessions {
		if s != first && in.hasJoined(s) {
			others = append(others, s.Name)
		}
	}
	return in.BeforeFirstElection(ctx, first.Name, others)
}

// moveToFirstListed returns when all members have recorded the first listed server as their writer.
func (in *installation) moveToFirstListed(ctx context.Context) error {
	first, err := in.firstListed(ctx)
	if first == nil || err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, in.Timeout)
	defer cancel()
	for ticks := time.Tick(pollInterval); err == nil && !(first.Report.IsWriter() && in.haveRecords()); <-ticks {
		if err = in.beginHandover(ctx, first); err == nil {
			err = in.Elect(ctx)
		}
		if err == nil {
			err = in.readAll(ctx)
		}
	}
	if err != nil {
		return fmt.Errorf("running programs have recorded their own writer, and the writes haven't moved to %s, which is listed first: %w", first.Name, err)
	}
	return nil
}

// beginHandover asks the writer to step down and nominates a successor, unless a handover is under way or must wait.
// The driver's election does the rest: it waits for the writer's transactions, and for the successor to apply them.
func (in *installation) beginHandover(ctx context.Context, successor *session) error {
	writer, nomination := in.writer(), successor.Report.Record
	if writer == nil || writer == successor {
		return nil
	}
	resignation := writer.Report.Record
	isCurrent := nomination.Term == resignation.Term && nomination.Lacks == meshrecord.LacksNothing
	if !isCurrent || writer.Report.ClockMillis < resignation.NextHandoverMillis {
		return nil
	}
	resignation.State = meshrecord.SteppingDown
	if err := writer.swap(ctx, resignation); err != nil {
		return err
	}
	nomination.Nominee, nomination.Ballot = true, meshrecord.BallotAbove(resignation.Term, 0)
	return successor.swap(ctx, nomination)
}

// swap replaces the server's record, unless that has changed since the last report.
func (s *session) swap(ctx context.Context, next meshrecord.Record) error {
	next.Serial++
	swap := meshrecord.Swap{System: s.Report.System, Old: s.Report.Stored, Next: next}
	return s.exec(ctx, swap.SQL())
}
