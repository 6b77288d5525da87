package scenarios_test

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// pipeConn reports a write to a closed peer as a socket does.
type pipeConn struct{ net.Conn }

func (c pipeConn) Write(b []byte) (int, error) {
	n, err := c.Conn.Write(b)
	if errors.Is(err, io.ErrClosedPipe) {
		err = syscall.EPIPE
	}
	return n, err
}

// pipeListener accepts the connections that its dial method opens in memory.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (l *pipeListener) dial(ctx context.Context) (net.Conn, error) {
	ours, theirs := net.Pipe()
	select {
	case l.conns <- theirs:
		return pipeConn{ours}, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	close(l.closed)
	return nil
}

func (*pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }

// openOverLinks opens a DB on all nodes of a simulated cluster, and returns the link to each node.
func openOverLinks(t *testing.T, sim *simnode.Sim, params string) (*sql.DB, []*faultproxy.Proxy) {
	var links []*faultproxy.Proxy
	var numbers []int
	listeners := map[string]*pipeListener{}
	for _, n := range sim.Nodes() {
		l := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
		link, err := faultproxy.Start(faultproxy.Config{
			Listener: l, Dial: func(ctx context.Context) (net.Conn, error) { return sim.Dial(ctx, "tcp", n.Addr()) },
		})
		require.NoError(t, err)
		t.Cleanup(func() { require.NoError(t, link.Close()) })
		listeners[n.Addr()], links, numbers = l, append(links, link), append(numbers, n.Number())
	}
	db := drivertest.OpenWith(t, listSim(sim, params, numbers...), func(c *driver.Config) {
		c.DialFunc = func(ctx context.Context, _, address string) (net.Conn, error) { return listeners[address].dial(ctx) }
	})
	_, err := db.ExecContext(t.Context(), "create table marks (id int)")
	require.NoError(t, err)
	time.Sleep(2 * time.Second)
	return db, links
}

// beginSessions opens a transaction that has written, and a session that holds a lock. finish
// requires that both have survived.
func beginSessions(ctx context.Context, t *testing.T, db *sql.DB) (finish func()) {
	tx, err := db.BeginTx(ctx, nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(ctx, "insert into marks values (1)")
	require.NoError(t, err)
	conn, err := db.Conn(ctx)
	require.NoError(t, err)
	_, err = conn.ExecContext(ctx, "select pg_advisory_lock(7)")
	require.NoError(t, err)
	return func() {
		assert.NoError(t, tx.Commit())
		var held bool
		assert.NoError(t, conn.QueryRowContext(ctx, "select pg_advisory_unlock(7)").Scan(&held))
		assert.True(t, held)
		assert.NoError(t, conn.Close())
	}
}

// startStatement runs a statement in the background, and returns the channel for its error.
func startStatement(ctx context.Context, db *sql.DB, statement string) <-chan error {
	done := make(chan error, 1)
	go func() { // ends with the statement
		_, err := db.ExecContext(ctx, statement)
		done <- err
	}()
	return done
}

const slowMark = "insert into marks select 2 from pg_sleep(0.5)"

// No other node can take the work, so a transaction, a lock and a running insert outlast the stall.
func TestSessionsOutlastStall(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sim    simnode.Config
		params string
		// stalls has the duration of the stall for each link, beginning with the first node's.
		stalls []time.Duration
	}{
		"the only server":              {sim: simnode.Config{Nodes: 1}, stalls: []time.Duration{3 * time.Second}},
		"the only server, for long":    {sim: simnode.Config{Nodes: 1}, stalls: []time.Duration{30 * time.Second}},
		"a primary with a replica":     {sim: simnode.Config{Nodes: 2, SingleWriter: true}, stalls: []time.Duration{3 * time.Second}},
		"a replica that serves reads":  {sim: simnode.Config{Nodes: 2, SingleWriter: true}, params: "&read_from=any", stalls: []time.Duration{3 * time.Second}},
		"all writers":                  {sim: simnode.Config{Nodes: 2}, stalls: []time.Duration{3 * time.Second, 3 * time.Second}},
		"another writer returns first": {sim: simnode.Config{Nodes: 2}, stalls: []time.Duration{4 * time.Second, 3 * time.Second}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c.sim.InMemory = true
				sim := drivertest.StartSim(t, c.sim)
				db, links := openOverLinks(t, sim, c.params)
				ctx := t.Context()
				if !c.sim.SingleWriter {
					ctx = driver.WithNode(ctx, sim.Node(1).Addr())
				}
				finish := beginSessions(ctx, t, db)
				inserted := startStatement(ctx, db, slowMark)
				time.Sleep(100 * time.Millisecond)
				for i, stall := range c.stalls {
					time.AfterFunc(stall, links[i].Freeze())
				}
				drivertest.WaitState(t, db, 0, health.Down)
				assert.NoError(t, <-inserted)
				drivertest.WaitState(t, db, 0, health.Up)
				finish()
				onWriter := driver.WithNode(t.Context(), sim.Node(1).Addr()) // a replica may lag
				assert.Equal(t, 2, countMarks(onWriter, t, db))
			})
		})
	}
}

func countMarks(ctx context.Context, t *testing.T, db *sql.DB) (n int) {
	require.NoError(t, db.QueryRowContext(ctx, "select count(*) from marks").Scan(&n))
	return n
}

// The sessions of a silent node are kept open only for as long as no other node can take their work.
func TestSilentSessionsAreCutOnceReplaced(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		sim simnode.Config
		// disable keeps the second node from taking writes, and returns the function that ends that.
		disable func(*simnode.Sim, *faultproxy.Proxy) func()
		within  time.Duration
	}{
		"a dead writer restarts": {
			sim: simnode.Config{Nodes: 2}, within: 500 * time.Millisecond,
			disable: func(sim *simnode.Sim, _ *faultproxy.Proxy) func() { return sim.Node(2).Kill() },
		},
		"a silent writer returns": {
			sim: simnode.Config{Nodes: 2}, within: health.Ceiling + 500*time.Millisecond,
			disable: func(_ *simnode.Sim, link *faultproxy.Proxy) func() { return link.Freeze() },
		},
		"a replica is promoted": {
			sim: simnode.Config{Nodes: 2, SingleWriter: true}, within: 500 * time.Millisecond,
			disable: func(sim *simnode.Sim, _ *faultproxy.Proxy) func() {
				return func() { assert.NoError(t, sim.Failover(context.Background())) }
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c.sim.InMemory = true
				sim := drivertest.StartSim(t, c.sim)
				db, links := openOverLinks(t, sim, "")
				inserted := startStatement(driver.WithNode(t.Context(), sim.Node(1).Addr()), db, slowMark)
				time.Sleep(100 * time.Millisecond)
				defer links[0].Freeze()()
				enable := c.disable(sim, links[1])
				time.Sleep(5 * time.Second)
				require.Empty(t, inserted)
				enable()
				drivertest.WaitState(t, db, 1, health.Recovering, health.Up)
				select {
				case err := <-inserted:
					require.Equal(t, driver.CommitSent, driver.OutcomeOf(err))
				case <-time.After(c.within):
					t.Error("the insert still waits for the silent node")
				}
			})
		})
	}
}

// A replica can't take the silent primary's sessions, but it can take the reads that wait there.
func TestReadsLeaveSilentPrimary(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 2, SingleWriter: true, InMemory: true})
		db, links := openOverLinks(t, sim, "&read_from=any&balancer=round_robin")
		// Two connections begin with a read, one on each node, and then write on the primary.
		var holders []*sql.Conn
		for range 2 {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			require.NoError(t, conn.QueryRowContext(t.Context(), "select 1").Scan(new(int)))
			_, err = conn.ExecContext(t.Context(), "insert into marks values (1)")
			require.NoError(t, err)
			holders = append(holders, conn)
		}
		var reads sync.WaitGroup
		var completed atomic.Int32
		for range 4 {
			reads.Go(func() { // ends with the read
				if assert.NoError(t, db.QueryRowContext(t.Context(), "select 1 from pg_sleep(0.2)").Scan(new(int))) {
					completed.Add(1)
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		thaw := links[0].Freeze()
		time.Sleep(1500 * time.Millisecond)
		assert.EqualValues(t, 4, completed.Load())
		thaw()
		reads.Wait()
		for _, conn := range holders {
			_, err := conn.ExecContext(t.Context(), "insert into marks values (1)")
			assert.NoError(t, err)
		}
	})
}

// A silent server is left as soon as its address leads to another one.
func TestSilentSessionsAreCutOnceAddressMoves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := startThree(t)
		door := &doorway{sim: sim}
		db := drivertest.OpenWith(t, listSim(sim, "", 1), func(c *driver.Config) { c.DialFunc = door.dial })
		_, err := db.ExecContext(t.Context(), "create table marks (id int)")
		require.NoError(t, err)
		time.Sleep(time.Second)
		inserted := startStatement(t.Context(), db, slowMark)
		time.Sleep(100 * time.Millisecond)
		defer sim.Node(1).Freeze()()
		time.Sleep(5 * time.Second)
		require.Empty(t, inserted)
		door.close(func() (net.Conn, error) { return sim.Dial(t.Context(), "tcp", sim.Node(2).Addr()) })
		select {
		case err := <-inserted:
			require.Equal(t, driver.CommitSent, driver.OutcomeOf(err))
		case <-time.After(1100 * time.Millisecond): // a login is begun each second
			t.Error("the insert still waits for the silent server")
		}
	})
}

func TestSessionsOutlastStallOnPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table marks (id int)")
	link := drivertest.StartProxy(t, server.Addr())
	db := drivertest.OpenDSN(t, drivertest.Patient("postgres://postgres@"+link.Addr().String()+"/postgres?sslmode=disable"))
	finish := beginSessions(t.Context(), t, db)
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	drivertest.BackendPID(t, conn)

	thaw := link.Freeze()
	inserted := make(chan error, 1)
	go func() { // ends with the statement
		_, err := conn.ExecContext(t.Context(), "insert into marks values (2)")
		inserted <- err
	}()
	drivertest.WaitState(t, db, 0, health.Down)
	thaw()
	assert.NoError(t, <-inserted)
	drivertest.WaitState(t, db, 0, health.Recovering, health.Up)
	finish()
	assert.Equal(t, 2, countMarks(t.Context(), t, db))
}
