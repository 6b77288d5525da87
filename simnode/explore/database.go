package explore

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/stage"
)

// All copies run on one node. There they meet as on PostgreSQL, with waits for locks, and the
// conflicts that several nodes would add are among the faults.

// database is what runs begin with.
type database interface {
	stage.Source
	// derive returns a database that is this one after a change.
	derive(ctx context.Context, change func(*simnode.Sim) error) (database, error)
}

// rows is what a database begins with.
type rows struct{ initial record.Delta }

func (r rows) Rows() record.Delta { return r.initial }

// changed applies a change to a cluster, and reads its rows.
func changed(ctx context.Context, sim *simnode.Sim, name string, change func(*simnode.Sim) error) (rows, error) {
	if err := change(sim); err != nil {
		return rows{}, err
	}
	dump, err := sim.Dump(ctx, name)
	return rows{record.Dumped(dump)}, err
}

// simulated is a database on the simulated storage.
type simulated struct {
	rows
	image *simnode.Image
}

func (simulated) Simulated() bool { return true }

func (d simulated) Start(ctx context.Context) (*simnode.Sim, func() error, error) {
	// Without a seed, random values differ between any two runs, and so the masks learn them.
	sim, err := simnode.Start(ctx, simnode.Config{Nodes: 1, InMemory: true, Image: d.image})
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
	if d.rows, err = changed(ctx, sim, "postgres", change); err == nil {
		d.image, err = sim.Image(ctx)
	}
	return d, err
}

// server is a PostgreSQL server on which an exploration keeps its databases.
type server struct {
	dsn     string
	created map[string]bool
}

// dropLimit is for a drop after the exploration's context has ended.
const dropLimit = 30 * time.Second

// run runs a command in a session of its own: a cancel would close one that is kept.
func (s *server) run(ctx context.Context, sql string) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), dropLimit)
	defer cancel()
	conn, err := pgconn.Connect(ctx, s.dsn)
	if err != nil {
		return err
	}
	return errors.Join(conn.Exec(ctx, sql).Close(), conn.Close(ctx))
}

func (s *server) create(ctx context.Context, template string) (name string, err error) {
	name = "anywriter_explore_" + strings.ToLower(rand.Text()[:12])
	if err := s.run(ctx, "create database "+name+" template "+template); err != nil {
		return "", fmt.Errorf("creating a database on the PostgreSQL server: %w", err)
	}
	s.created[name] = true
	return name, nil
}

func (s *server) drop(ctx context.Context, name string) error {
	delete(s.created, name)
	if err := s.run(ctx, "drop database "+name+" with (force)"); err != nil {
		return fmt.Errorf("dropping the database %s: %w", name, err)
	}
	return nil
}

func (s *server) close(ctx context.Context) (err error) {
	for name := range s.created {
		err = errors.Join(err, s.drop(ctx, name))
	}
	return err
}

// start starts a cluster in front of one of the server's databases.
func (s *server) start(ctx context.Context, name string) (*simnode.Sim, error) {
	dsn := s.dsn + " dbname=" + name
	if u, err := url.Parse(s.dsn); err == nil && strings.HasPrefix(u.Scheme, "postgres") {
		query := u.Query()
		query.Del("dbname")
		query.Del("database")
		u.Path, u.RawQuery = "/"+name, strings.ReplaceAll(query.Encode(), "+", "%20")
		dsn = u.String()
	}
	return simnode.Start(ctx, simnode.Config{Nodes: 1, InMemory: true, Postgres: dsn})
}

// template is a database on a PostgreSQL server.
type template struct {
	rows
	server *server
	name   string
}

func (template) Simulated() bool { return false }

func (d template) Start(ctx context.Context) (*simnode.Sim, func() error, error) {
	name, err := d.server.create(ctx, d.name)
	if err != nil {
		return nil, nil, err
	}
	sim, err := d.server.start(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	end := func() error { return errors.Join(sim.Close(), d.server.drop(ctx, name)) }
	// Of a table that a program has locked, a dump gives the rows of the one before.
	if _, err := sim.Dump(ctx, name); err != nil {
		return nil, nil, errors.Join(err, end())
	}
	return sim, end, nil
}

func (d template) derive(ctx context.Context, change func(*simnode.Sim) error) (_ database, err error) {
	if d.name, err = d.server.create(ctx, d.name); err != nil {
		return nil, err
	}
	sim, err := d.server.start(ctx, d.name)
	if err != nil {
		return nil, err
	}
	d.rows, err = changed(ctx, sim, d.name, change)
	return d, errors.Join(err, sim.Close())
}
