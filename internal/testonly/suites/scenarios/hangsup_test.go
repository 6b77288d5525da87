package scenarios_test

import (
	"context"
	"database/sql"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// host is a server that, while rude is set, lets clients log in and closes the
// connection at their next message.
type host struct {
	sim  *simnode.Sim
	only string
	rude atomic.Bool
	ends atomic.Int64 // sessions that it has ended so
}

func (h *host) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := h.sim.Dial(ctx, network, addr)
	if err != nil || addr != h.only {
		return conn, err
	}
	return &guest{Conn: conn, host: h}, nil
}

type guest struct {
	net.Conn
	host  *host
	ended atomic.Bool
}

// Write looks for the first byte of a message; those before the login have no type.
func (g *guest) Write(b []byte) (int, error) {
	if g.host.rude.Load() && len(b) > 0 && (b[0] == 'P' || b[0] == 'Q') {
		if !g.ended.Swap(true) {
			g.host.ends.Add(1)
		}
		return len(b), g.Conn.Close()
	}
	return g.Conn.Write(b)
}

func (g *guest) Read(b []byte) (int, error) {
	n, err := g.Conn.Read(b)
	if err != nil && g.ended.Load() && !errors.Is(err, io.EOF) {
		err = io.EOF
	}
	return n, err
}

// TestServerHangsUp: a server that lets clients log in and then hangs up is down with
// that reason and is probed less and less often; it is soon up again once it keeps its
// sessions.
func TestServerHangsUp(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, late := range []bool{false, true} {
		for _, nodes := range []int{1, 3} {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{Nodes: nodes, InMemory: true})
				_, err := sim.SetLatency(simnode.AtClients(), simnode.AtNode(1), 100*time.Microsecond, 0)
				require.NoError(t, err)
				h := &host{sim: sim, only: sim.Node(1).Addr()}
				h.rude.Store(!late)
				cfg := drivertest.Config(t, sim.DSN()+"&acquire_timeout=10s")
				cfg.Seed, cfg.DialFunc = 1, h.Dial
				db := sql.OpenDB(driver.NewConnector(cfg))
				defer func() { require.NoError(t, db.Close()) }()
				// The listener keeps a DB with one node from resting.
				drivertest.ClusterOf(t, db).Listen(cluster.EventListener{StateChanged: func(string, health.State, health.Reason) {}})
				if late {
					drivertest.WaitState(t, db, 0, health.Up)
					time.Sleep(5 * time.Second)
					h.rude.Store(true)
				}
				time.Sleep(time.Second)
				s := drivertest.ClusterOf(t, db).Stats().Nodes[0]
				require.Equal(t, []any{health.Down, health.ReasonHangsUp}, []any{s.State, s.Reason})
				time.Sleep(10 * time.Second)
				before := h.ends.Load()
				time.Sleep(time.Minute)
				require.InDelta(t, 40, h.ends.Load()-before, 10, "logins in a minute")
				if nodes > 1 {
					_, waits, _ := work(t, db, 8, time.Second)
					require.LessOrEqual(t, waits, 8)
				}
				h.rude.Store(false)
				began := time.Now()
				_, err = db.ExecContext(driver.WithNode(t.Context(), h.only), "select 1")
				require.NoError(t, err)
				require.LessOrEqual(t, time.Since(began), 2500*time.Millisecond)
			})
		}
	}
}
