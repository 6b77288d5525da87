package scenarios_test

import (
	"bytes"
	"context"
	"database/sql"
	"io"
	"net"
	"slices"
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
	"github.com/anywriter/anywriter/simnode"
)

// doorway is a proxy in front of the simulator, as a dial function. It knows its connections.
type doorway struct {
	sim    *simnode.Sim
	shut   atomic.Pointer[func() (net.Conn, error)] // what a dial gets instead
	probed atomic.Pointer[passage]                  // the connection of the last probe

	mu    sync.Mutex
	conns []*passage // that are open
	dials int
}

// passage is a connection through a doorway.
type passage struct {
	net.Conn
	door *doorway
	end  atomic.Pointer[error] // what reads report since the proxy has ended it
}

func refused() (net.Conn, error) { return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED} }

func hungUpOn() (net.Conn, error) {
	ours, theirs := net.Pipe()
	go func() { // ends with the first message, or with the client
		_, _ = theirs.Read(make([]byte, 1024))
		_ = theirs.Close()
	}()
	return ours, nil
}

func (d *doorway) close(how func() (net.Conn, error)) { d.shut.Store(&how) }

func (d *doorway) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if how := d.shut.Load(); how != nil {
		return (*how)()
	}
	conn, err := d.sim.Dial(ctx, network, address)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.dials++; err != nil {
		return nil, err
	}
	p := &passage{Conn: conn, door: d}
	d.conns = append(d.conns, p)
	return p, nil
}

// count returns how many connections are open, and how many were dialed.
func (d *doorway) count() (open, dials int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return len(d.conns), d.dials
}

// forget resets each connection when it is next used, as a host does that doesn't know them.
func (d *doorway) forget() {
	d.mu.Lock()
	defer d.mu.Unlock()
	var reset error = &net.OpError{Op: "read", Err: syscall.ECONNRESET}
	for _, p := range d.conns {
		p.end.Store(&reset)
	}
}

func (p *passage) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("show simnode.role")) {
		p.door.probed.Store(p)
	}
	return p.Conn.Write(b)
}

func (p *passage) Read(b []byte) (int, error) {
	n, err := p.Conn.Read(b)
	if end := p.end.Load(); end != nil && err == nil {
		return 0, *end
	}
	return n, err
}

func (p *passage) Close() error {
	p.door.mu.Lock()
	p.door.conns = slices.DeleteFunc(p.door.conns, func(o *passage) bool { return o == p })
	p.door.mu.Unlock()
	return p.Conn.Close()
}

// openDoorway opens a DB on all nodes of a simulated cluster, through a doorway.
func openDoorway(t *testing.T, sim *simnode.Sim, params string) (*sql.DB, *doorway) {
	d := &doorway{sim: sim}
	config := drivertest.Config(t, sim.DSN()+params)
	config.DialFunc, config.Seed = d.dial, 1
	db := sql.OpenDB(driver.NewConnector(config))
	t.Cleanup(func() { require.NoError(t, db.Close()) })
	return db, d
}

// workThrough has a transaction open and a write running when stop is called, and then runs
// more statements at a time than there are connections. The table rows gets two rows.
func workThrough(t *testing.T, db *sql.DB, write string, stop func()) {
	t.Helper()
	ctx := t.Context()
	tx, err := db.BeginTx(ctx, nil)
	require.NoError(t, err)
	defer tx.Rollback()
	_, err = tx.Exec("insert into rows values (2)")
	require.NoError(t, err)
	c := drivertest.ClusterOf(t, db)
	spare, err := c.Acquire(ctx)
	require.NoError(t, err)
	defer spare.Release()
	writer, err := c.Acquire(ctx)
	require.NoError(t, err)
	spare.Release()
	var all sync.WaitGroup
	all.Go(func() {
		defer writer.Release()
		_, err := writer.Exec(ctx, write)
		assert.NoError(t, err, "the running write")
	})
	stop()
	for range 12 {
		all.Go(func() {
			for range 10 {
				_, err := db.ExecContext(ctx, "select pg_sleep(0.02)")
				assert.NoError(t, err)
			}
		})
	}
	all.Wait()
	require.NoError(t, tx.Commit())
	var n int
	require.NoError(t, db.QueryRowContext(ctx, "select count(*) from rows").Scan(&n))
	require.Equal(t, 2, n)
	require.Zero(t, c.Stats().Nodes[0].Cuts)
}

func TestClosedPortLeavesConnectionsAlone(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, how := range map[string]func() (net.Conn, error){"refused": refused, "hung up on": hungUpOn} {
		for _, prober := range []string{"connected", "not connected yet", "disconnected"} {
			t.Run(name+", prober "+prober, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					db, door := openDoorway(t, startRows(t), "")
					if drivertest.ClusterOf(t, db); prober == "connected" {
						time.Sleep(time.Second)
					}
					if prober == "disconnected" { // the probes' session is one more than the work needs
						repeatFor(4, time.Millisecond, func() {
							_, err := db.Exec(sleepSQL(50 * time.Millisecond))
							assert.NoError(t, err)
						})
					}
					workThrough(t, db, slowInsert, func() {
						if door.close(how); prober == "disconnected" {
							pass(health.DefaultProbeInterval * 3 / 2) // the probes move to the idle session
							door.probed.Load().end.Store(&io.EOF)
							time.Sleep(time.Second)
						}
					})
				})
			})
		}
	}
}

// The only connection is silent, so that nothing shows whether the node lives.
func TestClosedPortLeavesTheOnlyConnectionAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db, door := openDoorway(t, startRows(t), "")
		time.AfterFunc(100*time.Millisecond, func() { door.close(refused) })
		_, err := db.ExecContext(t.Context(), slowInsert)
		require.NoError(t, err)
		_, err = db.ExecContext(t.Context(), "insert into rows values (2)")
		require.NoError(t, err)
	})
}

func TestClosedPortOfALostNode(t *testing.T) {
	for name, c := range map[string]struct {
		fault  func(*doorway)
		within time.Duration
		// cut is set if the fault shows that the connections are broken. Silence doesn't.
		cut bool
	}{
		"frozen":                       {func(d *doorway) { time.AfterFunc(time.Second, d.sim.Node(1).Freeze()) }, 750 * time.Millisecond, false},
		"another host has the address": {(*doorway).forget, 300 * time.Millisecond, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db, door := openDoorway(t, startRows(t), "&max_conns_per_node=2&min_idle=1")
				drivertest.ClusterOf(t, db)
				time.Sleep(time.Second)
				conn, err := drivertest.ClusterOf(t, db).Acquire(t.Context())
				require.NoError(t, err)
				defer conn.Release()
				pass(2 * time.Second) // for min_idle's session, without which nothing would show a reset
				time.AfterFunc(time.Millisecond, func() {
					door.close(refused)
					c.fault(door)
					_, _ = db.ExecContext(t.Context(), "select 1") // dials
				})
				inserted := make(chan error, 1)
				go func() { // ends with the statement
					_, err := conn.Exec(t.Context(), slowInsert)
					inserted <- err
				}()
				time.Sleep(c.within)
				assert.Equal(t, health.Down, drivertest.ClusterOf(t, db).Stats().Nodes[0].State)
				if c.cut {
					assert.Len(t, inserted, 1)
					require.ErrorContains(t, <-inserted, "the node was declared down")
				} else {
					require.NoError(t, <-inserted)
				}
				time.Sleep(2 * time.Second)
			})
		})
	}
}
