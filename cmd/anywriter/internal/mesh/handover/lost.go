package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/internal/lsn"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

// silenceTime is how long the lost server may take to answer. A login across the world takes a tenth of that.
const silenceTime = 5 * time.Second

// replacement is a handover from a server that is gone for good. It gives up the commits that no survivor has.
// If a survivor has the writes already, it only removes the lost server from the mesh.
type replacement struct {
	*operation
	remains map[*mesh.Server]remains
	// applied has the position in the lost server's log up to which each survivor has applied its commits. It
	// is 0 for a survivor without a subscription to it.
	applied map[*mesh.Server]uint64
	// elections has one for each database in which no survivor has the writes.
	elections map[*database]*election
}

func (r *replacement) run(ctx context.Context) error {
	r.from = r.Lost
	if err := firstError(ctx, r.checkSilence, r.open, r.findRemains, r.readApplied, r.chooseSuccessor); err != nil {
		return unchanged(err)
	}
	if r.DryRun {
		return r.describe(ctx)
	}
	writeNotes := func(ctx context.Context) error { return r.writeNotes(ctx, r.remains) }
	steps := []func(context.Context) error{writeNotes, r.stopSubscriptions, r.readApplied, r.prepareSuccessor}
	if r.isWriterLost() {
		// An instance with failover_delay would elect any writable reserve meanwhile.
		steps = []func(context.Context) error{writeNotes, r.makeReservesReadOnly, r.stopSubscriptions, r.readApplied, r.chooseSuccessor, r.prepareSuccessor}
	}
	switch err := firstError(ctx, append(steps, context.Context.Err)...); {
	case err != nil && !r.isWriterLost():
		return r.unfinished(err)
	case err != nil:
		return r.undo(ctx, err, r.restartSubscriptions)
	}
	// The writes wait for the next steps, so an interrupt is ignored.
	err := firstError(context.WithoutCancel(ctx), r.record, r.makeSuccessorWritable)
	if err == nil {
		err = firstError(ctx, r.dropRemains, r.finish)
	}
	if err != nil {
		return r.unfinished(err)
	}
	r.printWarnings()
	r.Progress("%s is the writer. Take %s off your programs' lists.", r.to, r.Lost)
	r.Progress("%s must be rebuilt before it joins again, because its rows may differ from those of the others.", r.Lost)
	return nil
}

// isWriterLost reports whether no survivor has the writes of any database.
func (r *replacement) isWriterLost() bool { return len(r.elections) == len(r.databases) }

// checkSilence fails if anything answers at the lost server's address, even with a refusal of the login.
func (r *replacement) checkSilence(ctx context.Context) error {
	r.Progress("checking that %s doesn't answer", r.Lost)
	limited, cancel := context.WithTimeout(ctx, silenceTime)
	defer cancel()
	conn, err := pgconn.ConnectConfig(limited, &r.Addresses[r.placeOf(r.Lost)].Conn.Config)
	if err == nil {
		_ = conn.Close(limited)
	}
	_, hasRefused := errors.AsType[*pgconn.PgError](err)
	_, isNetworkError := errors.AsType[net.Error](err)
	if isSilent := isNetworkError || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF); hasRefused || !isSilent {
		return fmt.Errorf("%s still answers; leave out --lost, which loses no commit, or stop that server for good", r.Lost)
	}
	return ctx.Err()
}

// inEachSurvivor runs a step for each member of each database, up to the first error.
func (r *replacement) inEachSurvivor(step func(*database, *mesh.Server) error) error {
	return r.inEachDatabase(func(d *database) error {
		for _, s := range d.members {
			if err := step(d, s); err != nil {
				return err
			}
		}
		return nil
	})
}

func (r *replacement) findRemains(ctx context.Context) error {
	var grants mesh.Grants
	r.remains = map[*mesh.Server]remains{}
	err := r.inEachSurvivor(func(d *database, s *mesh.Server) (err error) {
		switch n := d.notes[s.Name]; n.Lost {
		case r.Lost:
			r.remains[s] = n.Remains
		case "":
			r.remains[s], err = d.findRemains(ctx, s, r.Lost)
		default:
			err = fmt.Errorf("an earlier handover from %s isn't finished; first run the command with that --lost", n.Lost)
		}
		return cmp.Or(err, grants.Need(ctx, s, dropsLinks(), mesh.Executes("pg_show_replication_origin_status")))
	})
	if err = cmp.Or(err, grants.Err()); err != nil {
		return err
	}
	return r.inEachDatabase(func(d *database) error { return d.checkSurvivorsListed(ctx, r.remains) })
}

func (r *replacement) readApplied(ctx context.Context) error {
	applied := map[*mesh.Server]uint64{}
	err := r.inEachSurvivor(func(_ *database, s *mesh.Server) error {
		for _, sub := range r.remains[s].subscriptionsOn(s) {
			position, err := mesh.Value[string](ctx, s, "select coalesce(max(remote_lsn::text), '') from pg_show_replication_origin_status() where external_id = $1", sub.Origin)
			if err != nil {
				return err
			}
			applied[s] += lsn.Parse(position) // the sum of several subscriptions' positions rises with each of them
		}
		return nil
	})
	r.applied = applied
	return err
}

// survivingWriter returns the survivor that has the writes, or nil. A survivor that has stepped down doesn't count,
// because the lost server may have succeeded it.
func (d *database) survivingWriter() *mesh.Server {
	if d.writer == nil || d.writer.Report.Record.State == meshrecord.SteppedDown {
		return nil
	}
	return d.writer
}

// chooseSuccessor takes the survivor that has applied the most, and of those the first in the list.
func (r *replacement) chooseSuccessor(context.Context) error {
	r.to, r.elections = "", map[*database]*election{}
	err := r.inEachDatabase(func(d *database) error {
		switch writer := d.survivingWriter(); {
		case d.Term() == 0:
			return errors.New("the servers have recorded no writer; drop the subscriptions to " + r.Lost + " by hand, and run anywriter mesh install")
		case writer == nil:
			r.elections[d] = &election{database: d}
		case cmp.Or(r.to, r.To, writer.Name) != writer.Name:
			return fmt.Errorf("%s has the writes; first remove %s without --to", writer, r.Lost)
		default:
			r.to = writer.Name
		}
		return nil
	})
	if err == nil && r.to == "" {
		r.to, err = r.mostCurrent()
	}
	if err != nil {
		return err
	}
	for d, e := range r.elections {
		e.successor, e.rank = d.Named(r.to), r.placeOf(r.to)
	}
	return cmp.Or(r.databases[0].checkSpock(r.server(r.to)), r.checkWritesWouldStay())
}

// mostCurrent returns the survivor that has applied the most commits of the lost server, or the one that --to names if
// that is as current. The database of the data source name decides first. An overtaken survivor is chosen only if all are
// overtaken and --to names it.
func (r *replacement) mostCurrent() (string, error) {
	byApplied := func(a, b *mesh.Server) (order int) {
		for _, d := range r.databases {
			order = cmp.Or(order, r.compareApplied(d.Named(a.Name), d.Named(b.Name)))
		}
		return order
	}
	candidates, named := r.databases[0].reserves(nil), r.server(r.To)
	switch {
	case r.To != "" && !slices.Contains(r.members(), named):
		return "", fmt.Errorf("%s is no surviving member of the mesh", r.To)
	case len(candidates) == 0 && named == nil:
		return "", errors.New("all reserves are overtaken, and may keep older rows; to accept that, name the successor with --to")
	case len(candidates) == 0:
		return r.To, nil
	}
	best := slices.MaxFunc(candidates, byApplied)
	switch {
	case named == nil && len(candidates) > 1 && r.positionsAreErased(r.databases[0]):
		return "", fmt.Errorf("the subscriptions to %s have been dropped, so nothing shows which reserve has the most of its commits; "+
			"compare their rows, and name that reserve with --to", r.Lost)
	case named == nil:
		return best.Name, nil
	case !slices.Contains(candidates, named):
		return "", fmt.Errorf("%s is overtaken, and may keep older rows; leave out --to", named)
	case r.compareApplied(named, best) < 0:
		return "", fmt.Errorf("%s has applied more commits of %s than %s; leave out --to", best, r.Lost, named)
	default:
		return r.To, nil
	}
}

// positionsAreErased reports whether an operator has dropped all subscriptions to a lost writer by hand.
func (r *replacement) positionsAreErased(d *database) bool {
	isSubscribed := func(s *mesh.Server) bool { return len(r.remains[s].subscriptionsOn(s)) > 0 }
	return r.elections[d] != nil && !slices.ContainsFunc(d.members, isSubscribed)
}

// compareApplied orders two survivors by what they have of the lost server's commits. A position doesn't show that
// a subscription has skipped a new table, so the number of tables counts too.
func (r *replacement) compareApplied(a, b *mesh.Server) int {
	tables := func(s *mesh.Server) (count int) {
		for _, sub := range r.remains[s].subscriptionsOn(s) {
			count += len(sub.Ready) - len(sub.Uncopied)
		}
		return count
	}
	return cmp.Or(cmp.Compare(r.applied[a], r.applied[b]), cmp.Compare(tables(a), tables(b)))
}

// divergent returns the survivors that have applied fewer or more commits of the lost server than the successor. It
// returns nil if the lost server was a reserve, or if an earlier run has compared the survivors and may have dropped a
// subscription.
func (r *replacement) divergent(d *database) []*mesh.Server {
	successor := d.Named(r.to)
	hasFailedOver := d.LatestMove().To == d.Term() && d.notes[r.to].Lost == ""
	if r.elections[d] == nil && !hasFailedOver {
		return nil
	}
	canCompare := !r.positionsAreErased(d)
	return slices.DeleteFunc(slices.Clone(d.members), func(s *mesh.Server) bool {
		return s == successor || canCompare && r.compareApplied(s, successor) == 0
	})
}

// describe prints what a real run would do, for --dry-run.
func (r *replacement) describe(ctx context.Context) error {
	err := r.inEachDatabase(func(d *database) error {
		plan, err := r.planSequences(ctx, d)
		if err != nil {
			return err
		}
		r.Progress("would advance %s on %s", plan, r.to)
		for _, s := range d.members {
			r.Progress("would drop on %s the subscriptions %q and the slots %q", s.Name, r.remains[s].Subscriptions, r.remains[s].Slots)
		}
		for _, s := range r.divergent(d) {
			r.wasWritable[s.Name] = false
			r.Progress("%s would count as overtaken", s.Name)
		}
		return nil
	})
	if err != nil {
		return unchanged(err)
	}
	r.printWarnings()
	r.describeResult(r.isWriterLost())
	return nil
}

// stopSubscriptions lets the survivors apply what they have received, and then keeps them from applying more,
// even if the lost server starts again.
func (r *replacement) stopSubscriptions(ctx context.Context) error {
	changedAt := time.Now()
	err := mesh.Await(ctx, max(r.Timeout, 5*noticeTime), r.Progress, func() (string, error) {
		before := r.applied
		err := r.readApplied(ctx)
		if !maps.Equal(before, r.applied) {
			changedAt = time.Now()
		}
		if time.Since(changedAt) >= noticeTime {
			return "", err
		}
		return "the reserves to apply what they have received from " + r.Lost, err
	})
	if err != nil {
		return err
	}
	return r.inEachSurvivor(func(_ *database, s *mesh.Server) error {
		for _, sub := range r.remains[s].subscriptionsOn(s) {
			if err := r.stopSubscription(ctx, s, sub); err != nil {
				return err
			}
		}
		return nil
	})
}

func (r *replacement) stopSubscription(ctx context.Context, s *mesh.Server, sub mesh.Subscription) error {
	if err := s.Change(ctx, alterSQL(sub, disable)); err != nil {
		return err
	}
	r.Progress("%s has disabled the subscription %s", s.Name, sub.Name)
	return mesh.Await(ctx, r.Timeout, r.Progress, func() (string, error) {
		if isRunning, err := hasWorker(ctx, s, sub); !isRunning {
			return "", err
		}
		return fmt.Sprintf("the worker of the subscription %s on %s to end", sub.Name, s.Name), nil
	})
}

// restartSubscriptions enables the subscriptions that stopSubscriptions has disabled, when the handover is undone.
func (r *replacement) restartSubscriptions(ctx context.Context, d *database) error {
	errs := []error{}
	for _, s := range d.members {
		for _, sub := range r.remains[s].subscriptionsOn(s) {
			errs = append(errs, s.Change(ctx, alterSQL(sub, enable)))
		}
	}
	return errors.Join(errs...)
}

// planSequences plans to advance the successor's sequences past its rows. It plans nothing for a survivor that was the
// writer already, unless it got the writes by failover_delay.
func (r *replacement) planSequences(ctx context.Context, d *database) (advances, error) {
	if r.elections[d] == nil && d.LatestMove().To != d.Term() {
		return nil, nil
	}
	return d.followRows(ctx, d.Named(r.to))
}

func (r *replacement) prepareSuccessor(ctx context.Context) error {
	return r.inEachDatabase(func(d *database) error {
		plan, err := r.planSequences(ctx, d)
		if err == nil {
			err = plan.apply(ctx, d.Named(r.to), r.Progress)
		}
		return err
	})
}

// record marks the divergent survivors as overtaken, and records the successor as the writer. That can't be undone.
func (r *replacement) record(ctx context.Context) error {
	return r.inEachDatabase(func(d *database) error {
		for _, s := range r.divergent(d) {
			r.Progress("%s may not have the same commits of %s as %s", s.Name, r.Lost, r.to)
			if err := s.UpdateRecord(ctx, func(record *meshrecord.Record) error { record.Overtaken = true; return nil }); err != nil {
				return err
			}
		}
		e := r.elections[d]
		if e == nil {
			return d.resumeWriter(ctx)
		}
		err := firstError(ctx, e.vote, e.record)
		if err == nil {
			r.Progress("%s is recorded as the writer", r.to)
		}
		return err
	})
}

// dropRemains drops the survivors' subscriptions to the lost server, and their slots for it. It runs after the successor
// is recorded, because a drop erases the position that a subscription has applied.
func (r *replacement) dropRemains(ctx context.Context) error {
	return r.inEachSurvivor(func(_ *database, s *mesh.Server) error {
		for _, sub := range r.remains[s].subscriptionsOn(s) {
			if err := s.Change(ctx, alterSQL(sub, drop)); err != nil {
				return err
			}
			r.Progress("%s has dropped the subscription %s", s.Name, sub.Name)
		}
		for _, name := range r.remains[s].Slots {
			if err := dropSlot(ctx, s, name, r.Timeout, r.Progress); err != nil {
				return err
			}
			r.Progress("%s has dropped the slot %s", s.Name, name)
		}
		// Update the record's hash of the links, or the record would look like a copy from another server after the next
		// restart.
		return s.UpdateRecord(ctx, func(record *meshrecord.Record) error { record.Links = s.Report.Links; return nil })
	})
}

// printWarnings names the sequences, slots and overtaken servers that the operator must still deal with.
func (r *replacement) printWarnings() {
	for _, d := range r.databases {
		own := d.sequences[r.to]
		unjudged := slices.DeleteFunc(own.Names(), func(name string) bool { return rowsShowLastValue(own[name]) || own[name].IsSnowflake })
		if hasMoved := r.elections[d] != nil || d.LatestMove().To == d.Term(); hasMoved && len(unjudged) > 0 {
			r.Progress("Warning: no column shows how far %s had got with these sequences, so advance them on %s with setval: %s", r.Lost, r.to, strings.Join(unjudged, ", "))
		}
		for _, s := range d.members {
			if slots := r.remains[s].DoubtfulSlots; len(slots) > 0 {
				r.Progress("Warning: any of these slots on %s may be that of %s; drop it with pg_drop_replication_slot, or it fills the disk: %s", s.Name, r.Lost, strings.Join(slots, ", "))
			}
			if d.IsOvertaken(s) && s.Name != r.to {
				r.Progress("Warning: %s is overtaken, and gets no writes; run anywriter mesh accept, and rebuild it if that refuses", s.Name)
			}
		}
	}
}
