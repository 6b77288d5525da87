package explore

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/anywriter/anywriter/internal/friend"
	"github.com/anywriter/anywriter/internal/scratchdb"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/profile"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/runner"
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
	image *simnode.Image
	dsql  bool
}

func (simulated) Simulated() bool { return true }

func (d simulated) Start(ctx context.Context) (*simnode.Sim, func() error, error) {
	// Without a seed, random values differ between any two runs, and so the masks learn them.
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 1, InMemory: true, Image: d.image, DSQL: d.dsql})
	if err != nil {
		return nil, nil, err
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
		d.image, err = sim.Image(ctx)
	}
	return d, err
}

// template is a database on a PostgreSQL server.
type template struct {
	rows
	owner *scratchdb.Owner
	name  string
}

// startOn starts a cluster in front of one of the server's databases.
func (d template) startOn(ctx context.Context, name string) (*simnode.Sim, error) {
	return friend.Of((*simnode.Sim)(nil)).StartIn(ctx, simnode.Config{Nodes: 1, InMemory: true}, d.owner.Scope(name))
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

// load makes the database that runs begin with, and lists its sequences.
func (e *exploration) load(empty database) (sequences []sequence, err error) {
	e.database, err = empty.derive(e.ctx, func(sim *simnode.Sim) error {
		if e.Init != nil {
			initialize := func(ctx context.Context, env runner.Env) (string, error) { return "", e.Init(ctx, env.URL) }
			if err := e.runner.Visit(e.ctx, sim, initialize); err != nil {
				return err
			}
		}
		if e.Service != nil { // the service may migrate the database when it starts
			return nil
		}
		return e.listSequences(sim, &sequences)
	})
	if err != nil || e.Service == nil {
		return sequences, err
	}
	e.unserved = e.database
	return e.serve()
}

func (e *exploration) listSequences(sim *simnode.Sim, sequences *[]sequence) error {
	return e.runner.Maintain(e.ctx, sim, func(ctx context.Context, url string) (err error) {
		*sequences, err = sequencesOf(ctx, url)
		return err
	})
}

// serve starts the service. Runs begin with the database as that leaves it.
func (e *exploration) serve() (sequences []sequence, err error) {
	err = e.service.Inspect(e.ctx, e.runner, served{database: e.unserved}, func(sim *simnode.Sim) error { return e.listSequences(sim, &sequences) })
	if errors.Is(err, runner.ErrNeverListens) {
		err = fmt.Errorf("%w. It must listen on %s; %s gives it more time", err, e.option("the port of Copy.ServiceURL", "$PORT"), e.option("Timeout", "--timeout"))
	}
	if err != nil {
		return nil, err
	}
	snapshot, err := e.service.Snapshot(e.ctx)
	e.database = newServed(e.unserved, snapshot)
	return sequences, err
}

// serveSlowly is serve for a service that may have been listening before it had migrated its database.
func (e *exploration) serveSlowly() ([]sequence, error) {
	e.profile = profile.New()
	e.profile.StartsSlowly = true
	if err := e.service.StartOver(e.profile); err != nil {
		return nil, err
	}
	return e.serve()
}
