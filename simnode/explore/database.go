package explore

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/simsupport/migrationwatch"
	"github.com/anywriter/anywriter/internal/simsupport/missingfeature"
	"github.com/anywriter/anywriter/internal/simsupport/scratchdb"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/mask"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
	"github.com/anywriter/anywriter/simnode/hook"
)

// All copies run on one node. There they meet as on PostgreSQL, with waits for locks, and the
// conflicts that several nodes would add are among the faults.

// database is what runs begin with.
type database interface {
	runner.Source
	// derive returns a database that is this one after a change.
	derive(ctx context.Context, change func(*simnode.Sim) error) (database, error)
}

// rows is what a database begins with.
type rows struct{ initial record.Delta }

func (r rows) Rows() record.Delta { return r.initial }

// changed applies a change to a cluster, and reads its rows.
func changed(ctx context.Context, sim *simnode.Sim, change func(*simnode.Sim) error) (rows, error) {
	if err := change(sim); err != nil {
		return rows{}, err
	}
	initial, err := runner.ReadRows(ctx, sim)
	return rows{initial}, err
}

// simulated is a database on the simulated storage.
type simulated struct {
	rows
	cluster  simnode.Config
	keyOrder bool
	watch    *migrationwatch.Watch // may be nil
	missing  *missingfeature.Log   // may be nil
}

// newSimulated returns an empty database.
func newSimulated(c Config) simulated {
	// Without a seed, random values differ between any two runs, and so the masks learn them.
	cluster := simnode.Config{Nodes: 1, InMemory: true, DSQL: c.DSQL, ServerVersion: c.ServerVersion, Database: c.Database}
	return simulated{cluster: cluster, keyOrder: c.usesKeyOrder()}
}

func (simulated) Simulated() bool { return true }

func (d simulated) Start(ctx context.Context) (*simnode.Sim, func() error, error) {
	sim, err := simnode.Start(ctx, d.cluster)
	if err != nil {
		return nil, nil, err
	}
	friend.Of(sim).WatchMigrations(sim, d.watch)
	friend.Of(sim).LogMissingFeatures(sim, d.missing)
	if d.keyOrder {
		friend.Of(sim).UseKeyOrder(sim)
	}
	return sim, sim.Close, nil
}

func (d simulated) derive(ctx context.Context, change func(*simnode.Sim) error) (_ database, err error) {
	sim, end, err := d.Start(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, end()) }()
	if d.rows, err = changed(ctx, sim, change); err == nil {
		d.cluster.Image, err = sim.Image(ctx)
	}
	return d, err
}

// template is a database on a PostgreSQL server.
type template struct {
	rows
	owner *scratchdb.Owner
	name  string
	watch *migrationwatch.Watch // may be nil
}

// startOn starts a cluster in front of one of the server's databases.
func (d template) startOn(ctx context.Context, name string) (*simnode.Sim, error) {
	sim, err := friend.Of((*simnode.Sim)(nil)).StartIn(ctx, simnode.Config{Nodes: 1, InMemory: true}, d.owner.Scope(name))
	if err == nil {
		friend.Of(sim).WatchMigrations(sim, d.watch)
	}
	return sim, err
}

func (template) Simulated() bool { return false }

func (d template) Start(ctx context.Context) (*simnode.Sim, func() error, error) {
	name, err := d.owner.Create(ctx, d.name)
	if err != nil {
		return nil, nil, err
	}
	sim, err := d.startOn(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	end := func() error { return errors.Join(sim.Close(), d.owner.Drop(ctx, name)) }
	// Of a table that a program has locked, a dump gives the rows of the one before.
	if _, err := sim.Dump(ctx, name); err != nil {
		return nil, nil, errors.Join(err, end())
	}
	return sim, end, nil
}

func (d template) derive(ctx context.Context, change func(*simnode.Sim) error) (_ database, err error) {
	if d.name, err = d.owner.Create(ctx, d.name); err != nil {
		return nil, err
	}
	sim, err := d.startOn(ctx, d.name)
	if err != nil {
		return nil, err
	}
	d.rows, err = changed(ctx, sim, change)
	return d, errors.Join(err, sim.Close())
}

// served is the database under a running service. The embedded database is the one that the service
// starts on.
type served struct {
	database
	snapshot *runner.Snapshot
	initial  func() record.Delta
}

func newServed(start database, snapshot *runner.Snapshot) served {
	return served{start, snapshot, sync.OnceValue(snapshot.Rows)}
}

func (d served) Rows() record.Delta { return d.initial() }

func (d served) Snapshot() *runner.Snapshot { return d.snapshot }

// A retry shifts serial ids, and ids travel: into foreign keys, JSON, texts and results. So each
// sequence is moved to a range of its own, in which an id is known by its value anywhere. A sequence
// stays where it is if the clean run notices the move, as a program does that expects id 1.

// move is the range that a sequence gets.
type move struct {
	sequence string
	mask.Range
}

// sequence is one that the database begins with.
type sequence struct {
	Name                   string
	Increment, Most, Cache int64
	next                   int64
}

func sequencesOf(ctx context.Context, conn *pgx.Conn) (sequences []sequence, err error) {
	list, _ := conn.Query(ctx, "select seqrelid::regclass::text, seqincrement, seqmax, seqcache from pg_sequence order by 1") // the rows have the error
	sequences, err = pgx.CollectRows(list, pgx.RowToStructByPos[sequence])
	for i := 0; i < len(sequences) && err == nil; i++ {
		s := &sequences[i]
		err = conn.QueryRow(ctx, "select last_value + is_called::int * $1::int8 from "+s.Name, s.Increment).Scan(&s.next)
	}
	return sequences, err
}

// The ranges: far from round numbers, short enough for texts of six digits, and for smallserial.
const (
	firstID, idsPerSequence           = 613_007, 5_003
	firstSmallID, smallIDsPerSequence = 21_011, 503
	// attempts is how many times over a range has room for the ids of the clean run, and for the cache
	// of a session.
	attempts = 32
)

// movesOf returns a range for each sequence that has room for one.
func movesOf(sequences []sequence, clean *record.Run) (moves []move) {
	var written int64
	for _, commit := range clean.Commits {
		written += int64(len(commit.Rows))
	}
	large, small := int64(firstID), int64(firstSmallID)
	for _, s := range sequences {
		if s.Increment < 1 || s.Increment > 1<<20 || s.Cache > 1<<20 || s.next < 0 || s.next > s.Most/2 {
			continue
		}
		free, size := &large, int64(idsPerSequence)
		if s.Most <= 1<<15 {
			free, size = &small, smallIDsPerSequence
		}
		first, size := *free, max(size, attempts*(written+s.Cache)*s.Increment)
		if s.next > first/2 { // ids of the initial rows must not fall into a range
			first += s.next + firstID*10
		}
		if first < s.Most-size {
			moves = append(moves, move{s.Name, mask.Range{First: first, Last: first + size - 1, Offset: first - s.next}})
			*free += size
		}
	}
	return moves
}

// movedBack returns the rows and results of a run as they would be if no sequence had been moved.
func movedBack(run *record.Run, ranges []mask.Range) *record.Run {
	back := &record.Run{Began: run.Began, Copies: slices.Clone(run.Copies)}
	for i, c := range back.Copies {
		back.Copies[i].Result = mask.MoveBack(c.Result, ranges)
	}
	for _, commit := range run.Commits {
		rows := record.Delta{}
		for _, row := range commit.Rows {
			values := make([]hook.Value, len(row.Values))
			for i, v := range row.Values {
				values[i] = hook.Value{Text: mask.MoveBack(v.Text, ranges), Null: v.Null}
			}
			rows.Add(row.Table, values, row.Count)
		}
		back.Commits = append(back.Commits, record.Commit{Copy: commit.Copy, Rows: rows})
	}
	return back
}
