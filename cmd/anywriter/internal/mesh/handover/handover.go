package handover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/anywriter/anywriter/cmd/anywriter/internal/mesh"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

// noticeTime is how long an instance's writes may still arrive at a server after its record or role has changed:
// meshrecord.Validity, plus time for the network.
const noticeTime = meshrecord.Validity + 250*time.Millisecond

// Config describes a handover.
type Config struct {
	// Addresses must include all members of the mesh, in the order of the programs' list.
	Addresses []mesh.Address
	// To names the successor, and Lost a server that is gone for good. Each is an Address.Name, or "".
	To, Lost string
	// KeepWritable makes the old writer writable again. DryRun only says what a run would do.
	KeepWritable, DryRun bool
	// OrdersAsListed is set by writer_order=listed, and HasFailoverDelay by failover_delay.
	OrdersAsListed, HasFailoverDelay bool
	// Timeout limits each wait.
	Timeout  time.Duration
	Progress mesh.Progress
	// Write sends an empty write through the driver, to the database of some addresses.
	Write func(context.Context, []mesh.Address) error
}

// operation is what both kinds of handover share. It refers to servers by name, because a *mesh.Server is a
// session in only one database.
type operation struct {
	Config
	// databases has the databases that are meshes. The first is the one in the data source name.
	databases []*database
	// from is the old writer, and to the successor. from is "" if the writes are with the successor already.
	from, to string
	// wasWritable says which members were writable before the first run of this handover.
	wasWritable map[string]bool
}

// Run moves the writes, and returns when a write has succeeded on the successor. If ctx ends before the
// successor is recorded, Run undoes its changes before it returns.
func Run(ctx context.Context, c Config) error {
	op := &operation{Config: c, wasWritable: map[string]bool{}}
	defer op.close()
	if c.Lost != "" {
		return (&replacement{operation: op}).run(ctx)
	}
	return (&planned{operation: op}).run(ctx)
}

func (op *operation) close() {
	for _, d := range op.databases {
		d.Close()
	}
}

// members returns a session on each member, for steps that concern the whole server and not one database.
func (op *operation) members() []*mesh.Server { return op.databases[0].members }

func (op *operation) server(name string) *mesh.Server { return op.databases[0].Named(name) }

// inEachDatabase runs a step up to the first error, which names the database if there are several.
func (op *operation) inEachDatabase(step func(*database) error) error {
	for _, d := range op.databases {
		if err := step(d); err != nil && len(op.databases) > 1 {
			return fmt.Errorf("database %s: %w", d.Database, err)
		} else if err != nil {
			return err
		}
	}
	return nil
}

// open connects to the databases, and reads all that a plan needs. It changes nothing.
func (op *operation) open(ctx context.Context) error {
	if err := op.openDatabases(ctx); err != nil {
		return err
	}
	var grants mesh.Grants
	err := op.inEachDatabase(func(d *database) error {
		needPrivileges := func(ctx context.Context) error { return d.needPrivileges(ctx, &grants) }
		// Another handover may have ended between the reading of the records and the lock.
		return firstError(ctx, d.checkTable, d.lock, d.checkWriterHasStayed, d.readNotes, d.readCatalogs, d.checkOverrides, needPrivileges)
	})
	if err = cmp.Or(err, grants.Err()); err != nil {
		return err
	}
	for _, s := range op.members() {
		isReadOnly, err := isReadOnly(ctx, s)
		if err != nil {
			return err
		}
		op.wasWritable[s.Name] = !isReadOnly
		for _, d := range op.databases {
			op.wasWritable[s.Name] = op.wasWritable[s.Name] || d.notes[s.Name].WasWritable
		}
	}
	return nil
}

// firstError runs steps until one fails.
func firstError(ctx context.Context, steps ...func(context.Context) error) error {
	for _, step := range steps {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

// otherDatabasesSQL returns the server's other databases that have logical replication slots.
const otherDatabasesSQL = "select array(select distinct database::text from pg_replication_slots where database <> current_database() order by 1)"

func (op *operation) openDatabases(ctx context.Context) error {
	addresses := slices.DeleteFunc(slices.Clone(op.Addresses), func(a mesh.Address) bool { return a.Name == op.Lost })
	m, err := mesh.Open(ctx, addresses, op.Timeout)
	if err != nil {
		return err
	}
	op.databases = []*database{newDatabase(m, op.Lost != "")}
	if op.Lost == "" {
		err = m.CheckLinked()
	}
	if err == nil && len(op.members()) == 0 {
		err = errors.New("no listed server that answers is a member of a mesh; the command works with PostgreSQL's own subscriptions, pglogical and Spock")
	}
	if err != nil {
		return err
	}
	names, err := mesh.Value[[]string](ctx, op.members()[0], otherDatabasesSQL)
	for _, name := range names {
		var there []mesh.Address
		for _, s := range op.members() {
			there = append(there, s.InDatabase(name))
		}
		if m, err = mesh.Open(ctx, there, op.Timeout); err != nil {
			return fmt.Errorf("the database %s may be a mesh too, whose writes would move with these: %w", name, err)
		}
		if d := newDatabase(m, op.Lost != ""); d.isMesh() {
			op.databases = append(op.databases, d)
			op.Progress("the database %s is a mesh too, and its writes move with these", name)
		} else {
			m.Close()
		}
	}
	return err
}

// precedesSuccessor reports whether a server comes before the successor in the list.
func (op *operation) precedesSuccessor(name string) bool { return op.placeOf(name) < op.placeOf(op.to) }

func (op *operation) placeOf(name string) int {
	return slices.IndexFunc(op.Addresses, func(a mesh.Address) bool { return a.Name == name })
}

// becomesWritable reports whether a reserve is made writable once the successor has the writes. Programs on pgx write to
// the first writable server of their list, so by default the servers listed before the successor stay read-only.
func (op *operation) becomesWritable(name string) bool {
	isOvertaken := slices.ContainsFunc(op.databases, func(d *database) bool { return d.IsOvertaken(d.Named(name)) })
	switch {
	case name == op.to, isOvertaken:
		return false
	case op.KeepWritable:
		return op.wasWritable[name] || name == op.from || op.from == ""
	default:
		return op.wasWritable[name] && name != op.from && !op.precedesSuccessor(name)
	}
}

// checkWritesWouldStay fails if the instances would hand the writes back to an earlier server after the handover. They
// would do so without advancing its sequences.
func (op *operation) checkWritesWouldStay() error {
	for _, s := range op.members() {
		if op.OrdersAsListed && op.becomesWritable(s.Name) && op.precedesSuccessor(s.Name) {
			return fmt.Errorf("with writer_order=listed, the writes would return to %s as soon as it is writable; leave out --keep-writable", s.Name)
		}
	}
	return nil
}

// makeReservesReadOnly makes all members but the old writer read-only, and returns when all instances know that.
func (op *operation) makeReservesReadOnly(ctx context.Context) error {
	for _, s := range op.members() {
		if s.Name == op.from {
			continue
		}
		if err := setReadOnly(ctx, s, true); err != nil {
			return err
		}
		op.Progress("%s is read-only, so that no program elects it meanwhile", s.Name)
	}
	if err := mesh.Pause(ctx, noticeTime); err != nil {
		return err
	}
	return op.inEachDatabase(func(d *database) error { return d.checkWriterHasStayed(ctx) })
}

// makeSuccessorWritable must run only after the successor is recorded.
func (op *operation) makeSuccessorWritable(ctx context.Context) error {
	err := setReadOnly(ctx, op.server(op.to), false)
	if err == nil {
		op.Progress("%s is writable", op.to)
	}
	return err
}

// finish proves that the successor takes writes, makes the reserves writable again if becomesWritable holds, and clears
// the notes.
func (op *operation) finish(ctx context.Context) error {
	noticedAt := time.Now().Add(noticeTime)
	if err := op.inEachDatabase(func(d *database) error { return op.confirmWriter(ctx, d) }); err != nil {
		return err
	}
	hasWritableReserve := false
	for _, s := range op.members() {
		isClosed, err := isReadOnly(ctx, s)
		switch {
		case err != nil:
			return err
		case s.Name == op.to:
		case !isClosed:
			hasWritableReserve = true
		case op.becomesWritable(s.Name):
			// An instance that still takes the successor for read-only would elect this server.
			_ = mesh.Pause(context.WithoutCancel(ctx), time.Until(noticedAt))
			if err := setReadOnly(ctx, s, false); err != nil {
				return err
			}
			hasWritableReserve = true
			op.Progress("%s is writable again, as a reserve", s.Name)
		default:
			op.Progress("%s stays read-only", s.Name)
		}
	}
	if op.HasFailoverDelay && !hasWritableReserve && len(op.members()) > 1 {
		op.Progress("Warning: no reserve is writable, so failover_delay can't replace %s; see --keep-writable", op.to)
	}
	return op.clearNotes(ctx)
}

// confirmWriter sends an empty write through the driver, and checks that the successor is still the writer. The write also
// lets the driver update the reserves' records if no program runs.
func (op *operation) confirmWriter(ctx context.Context, d *database) error {
	var addresses []mesh.Address
	for _, s := range d.members {
		addresses = append(addresses, s.Address)
	}
	limited, cancel := context.WithTimeout(ctx, max(op.Timeout, 10*noticeTime))
	defer cancel()
	if err := cmp.Or(op.Write(limited, addresses), d.Refresh(ctx)); err != nil {
		return err
	}
	if writer := d.LastWriter(); writer == nil || writer.Name != op.to {
		return fmt.Errorf("the writes have left %s again; anywriter status shows where they are", op.to)
	}
	return nil
}

// describeResult prints the role that each server would have, at the end of a dry run. closesReserves is set if a real run
// would make the reserves read-only.
func (op *operation) describeResult(closesReserves bool) {
	for _, s := range op.members() {
		switch {
		case s.Name == op.to:
			op.Progress("%s would be the writer", s.Name)
		case op.becomesWritable(s.Name), !closesReserves && op.wasWritable[s.Name]:
			op.Progress("%s would be a writable reserve", s.Name)
		default:
			op.Progress("%s would be a read-only reserve", s.Name)
		}
	}
	op.Progress("Nothing was changed.")
}

// restore makes the members writable that were writable before the handover, the writer first. It goes on after a
// reserve's error, because any reserve may be down.
func (op *operation) restore(ctx context.Context) error {
	var errs []error
	writer := op.databases[0].LastWriter()
	if writer != nil && writer.Report.Record.State == meshrecord.Writer && op.wasWritable[writer.Name] {
		if err := setReadOnly(ctx, writer, false); err != nil {
			return err // the instances would elect a reserve, whose sequences are behind
		}
		op.Progress("%s is writable again, and is the writer", writer.Name)
		_ = mesh.Pause(ctx, noticeTime) // ctx can't end here
	}
	for _, s := range op.members() {
		if op.wasWritable[s.Name] {
			errs = append(errs, setReadOnly(ctx, s, false))
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	return op.clearNotes(ctx)
}

// undo reverses a handover that has failed before any successor was recorded, and returns the error for the user.
func (op *operation) undo(ctx context.Context, cause error, step func(context.Context, *database) error) error {
	if ctx.Err() != nil {
		cause = errors.New("interrupted")
	}
	ctx = context.WithoutCancel(ctx)
	// A query that the interrupt has canceled has ended its session. A server that is down fails in its own step.
	for _, d := range op.databases {
		for _, s := range d.members {
			_ = s.Reconnect(ctx)
		}
	}
	err := op.inEachDatabase(func(d *database) error { return step(ctx, d) })
	if err == nil {
		err = op.restore(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w; some servers may still be read-only, so run the command again: %w", cause, err)
	}
	return fmt.Errorf("the handover was undone: %w", cause)
}

func unchanged(err error) error { return fmt.Errorf("nothing was changed: %w", err) }

func (op *operation) unfinished(err error) error {
	return fmt.Errorf("the handover to %s isn't finished, so run the command again: %w", op.to, err)
}
