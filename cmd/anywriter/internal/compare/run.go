package compare

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/simnode"
)

// Config describes a run.
type Config struct {
	Nodes int // 3 and more
	Seed  uint64
	// PromoteAfter and EndpointDelay are those of simnode.Config; they must not be 0.
	PromoteAfter, EndpointDelay time.Duration
	// InMemory lets the run take place in virtual time.
	InMemory bool
}

// The run begins without a fault. Then the last node's cache lags, node 1 is killed, and node 2 is
// frozen. With a single writer, each of the two is the writer at that time.
const (
	calmFor = 2 * time.Second
	lagFor  = 3 * time.Second
	// lag is what Aurora's documents give as the usual bound of a replica's lag.
	lag = 100 * time.Millisecond
	// recovery is how long a lost node stays away after the promotion, and half of the time that
	// the clients have after the endpoints have followed.
	recovery = 2 * time.Second
)

// faultFor is the length of the phase of a lost node.
func (c Config) faultFor() time.Duration { return c.PromoteAfter + c.EndpointDelay + 2*recovery }

// Duration returns how long the load runs.
func (c Config) Duration() time.Duration { return calmFor + lagFor + 2*c.faultFor() }

// side is one cluster with its two clients.
type side struct {
	sim     *simnode.Sim
	writers int // how many nodes have taken a write
	clients []*client
}

// Run measures both clusters at the same time, so that a busy machine slows them alike.
func Run(ctx context.Context, cfg Config) (*Result, error) {
	single := simnode.Config{Aurora: true, PromoteAfter: cfg.PromoteAfter, EndpointDelay: cfg.EndpointDelay}
	var sides []*side
	for _, mode := range []simnode.Config{single, {}} {
		mode.Nodes, mode.Seed, mode.InMemory = cfg.Nodes, cfg.Seed, cfg.InMemory
		s := new(side)
		defer s.close()
		if err := s.open(ctx, mode); err != nil {
			return nil, err
		}
		sides = append(sides, s)
	}
	began := time.Now()
	var joined sync.WaitGroup
	errs := make([]error, len(sides))
	for i, s := range sides {
		joined.Go(func() { errs[i] = s.play(ctx, cfg, began) }) // ends with the last fault, or with ctx
		for _, c := range s.clients {
			joined.Go(func() { c.load(ctx, began, cfg.Duration()) }) // ends with the last operation
		}
	}
	joined.Wait()
	result := &Result{Config: cfg}
	for _, s := range sides {
		for _, c := range s.clients {
			column, err := c.column(ctx, cfg, s)
			result.Columns, errs = append(result.Columns, column), append(errs, err)
		}
	}
	return result, errors.Join(append(errs, ctx.Err())...)
}

func (s *side) open(ctx context.Context, mode simnode.Config) (err error) {
	if s.sim, err = simnode.Start(ctx, mode); err != nil {
		return err
	}
	err = s.on(ctx, s.sim.Node(1), func(conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, "create table writes (client int, id int, primary key (client, id))")
		return err
	})
	if err != nil {
		return err
	}
	for _, n := range s.sim.Nodes() {
		if s.on(ctx, n, func(conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, "insert into writes values (0, $1)", n.Number())
			return err
		}) == nil {
			s.writers++
		}
	}
	for _, open := range []func(context.Context, *simnode.Sim, bool) (*client, error){openPgx, openDriver} {
		c, err := open(ctx, s.sim, mode.InMemory)
		if err != nil {
			return err
		}
		s.clients = append(s.clients, c)
		c.number = len(s.clients)
	}
	return nil
}

// on calls f with a connection to a node, which sees every earlier commit.
func (s *side) on(ctx context.Context, n *simnode.Node, f func(*pgx.Conn) error) error {
	cfg, err := pgx.ParseConfig("postgres://postgres@" + n.Addr() + "/postgres?sslmode=disable&simnode.read_after_write=cluster")
	if err != nil {
		return err
	}
	cfg.DialFunc = s.sim.Dial
	conn, err := pgx.ConnectConfig(ctx, cfg)
	if err != nil {
		return err
	}
	return errors.Join(f(conn), conn.Close(ctx))
}

// play injects the faults.
func (s *side) play(ctx context.Context, cfg Config, began time.Time) error {
	until := func(t time.Duration) {
		select {
		case <-time.After(time.Until(began.Add(t))):
		case <-ctx.Done():
		}
	}
	slow := s.sim.Node(cfg.Nodes)
	until(calmFor)
	err := slow.SetLag(lag)
	until(calmFor + lagFor)
	err = errors.Join(err, slow.SetLag(0))
	for i, inject := range []func() simnode.Undo{s.sim.Node(1).Kill, s.sim.Node(2).Freeze} {
		from := cfg.faultFrom(i)
		until(from)
		undo := inject()
		until(from + cfg.PromoteAfter + recovery)
		undo()
	}
	return err
}

// faultFrom returns when node i+1 is lost.
func (c Config) faultFrom(i int) time.Duration {
	return calmFor + lagFor + time.Duration(i)*c.faultFor()
}

func (s *side) close() {
	for _, c := range s.clients {
		c.close()
	}
	if s.sim != nil {
		_ = s.sim.Close() // it has no errors of its own
	}
}
