package handover

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

// election records a successor by the steps of the driver's package election: a nomination, a vote on each other member,
// and the writer's record. The command can't leave this to the driver, which elects only a writable server; that server
// could get writes too early. All members must be read-only, so that no instance has a candidate of its own.
type election struct {
	*database
	successor *mesh.Server
	// rank is the successor's place in the list.
	rank int
	// barrier is the log position that covers the old writer's last commit. It is 0 if that server is lost.
	barrier uint64
	// overtaken has the members that don't have the same commits as the successor.
	overtaken []*mesh.Server

	// term is the old writer's term, and ballot becomes the successor's term.
	term, ballot uint64
	move         meshrecord.Move
}

// vote nominates the successor, and records each other member's vote. withdraw can undo that.
func (e *election) vote(ctx context.Context) error {
	if err := e.Refresh(ctx); err != nil {
		return err
	}
	e.term, e.move = e.Term(), e.LatestMove()
	highest := e.term
	for _, s := range e.members {
		highest = max(highest, s.Report.Record.Ballot)
		if e.IsOvertaken(s) && s != e.successor {
			e.overtaken = append(e.overtaken, s)
		}
	}
	e.ballot = meshrecord.BallotAbove(highest, rand.Uint64())
	err := e.successor.UpdateRecord(ctx, func(r *meshrecord.Record) error {
		r.Ballot, r.Nominee, r.Uninformed, r.Rank = e.ballot, true, false, e.rank
		return nil
	})
	for _, s := range e.members {
		if err == nil && s != e.successor {
			err = s.UpdateRecord(ctx, func(r *meshrecord.Record) error { return e.agree(s, r) })
		}
	}
	return err
}

// agree changes a member's record to its vote.
func (e *election) agree(s *mesh.Server, r *meshrecord.Record) error {
	vote := meshrecord.Record{
		Serial: r.Serial, Term: e.term, Ballot: e.ballot, Run: s.Report.Run, Move: e.move,
		HadSubscription: true, SubscribedToAll: r.SubscribedToAll,
	}
	switch {
	case r.Term > e.term, s == e.writer && e.barrier > 0 && !isSteppingDown(s):
		return fmt.Errorf("%s has got the writes, or has restarted, during the handover", s.Name)
	case s == e.writer && e.barrier > 0:
		vote.State, vote.Barrier = meshrecord.SteppedDown, e.barrier
	}
	if r.Overtaken || slices.Contains(e.overtaken, s) {
		vote.Behind, vote.Overtaken, vote.SubscribedToAll, vote.Lacks = true, true, false, meshrecord.LacksWriterCommits
	}
	*r = vote
	return nil
}

// record makes the successor the writer. After an error, the caller must assume that the successor may be the writer.
func (e *election) record(ctx context.Context) error {
	if e.barrier == 0 { // so that a member which wasn't listed counts as overtaken
		e.move = meshrecord.Move{From: e.term, To: e.ballot}
	}
	s := e.successor
	return s.UpdateRecord(ctx, func(r *meshrecord.Record) error {
		if !r.Nominee || r.Ballot != e.ballot {
			return fmt.Errorf("a program has changed the record of %s during the handover", s.Name)
		}
		*r = meshrecord.Record{
			Serial: r.Serial, Term: e.ballot, State: meshrecord.Writer, Run: s.Report.Run, Rank: e.rank, Move: e.move,
			HadSubscription: true, SubscribedToAll: r.SubscribedToAll,
		}
		return nil
	})
}

func isSteppingDown(s *mesh.Server) bool {
	return s.Report.Record.State == meshrecord.SteppingDown && s.Report.Record.Run == s.Report.Run
}

// stepDown tells the instances to begin no more writes on the writer.
func stepDown(ctx context.Context, writer *mesh.Server) error {
	return writer.UpdateRecord(ctx, func(r *meshrecord.Record) error {
		if r.State == meshrecord.Reserve {
			return fmt.Errorf("%s is no longer the writer", writer.Name)
		}
		r.State, r.Run, r.Planned = meshrecord.SteppingDown, writer.Report.Run, true
		return nil
	})
}

// withdraw ends an election that has recorded no successor, and lets the old writer resume, if there is one. A
// reserve that is down keeps its ballot until an instance removes it.
func (d *database) withdraw(ctx context.Context) error {
	for _, s := range d.members {
		_ = s.UpdateRecord(ctx, func(r *meshrecord.Record) error {
			r.Ballot, r.Nominee, r.Behind = 0, false, false
			return nil
		})
	}
	if d.writer == nil || d.LastWriter() != d.writer {
		return nil
	}
	return resume(ctx, d.writer)
}

// resume gives the writes back to a writer that has stepped down, when no successor was recorded.
func resume(ctx context.Context, writer *mesh.Server) error {
	return writer.UpdateRecord(ctx, func(r *meshrecord.Record) error {
		if r.State != meshrecord.Writer && r.State != meshrecord.Reserve {
			r.State, r.Run, r.Barrier, r.Planned = meshrecord.Writer, writer.Report.Run, 0, false
		}
		return nil
	})
}

// resumeWriter is withdraw for a database whose last writer keeps the writes. It changes nothing unless
// that server has begun to step down.
func (d *database) resumeWriter(ctx context.Context) error {
	if d.writer.Report.Record.State == meshrecord.Writer {
		return nil
	}
	return d.withdraw(ctx)
}
