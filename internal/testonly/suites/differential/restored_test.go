package differential_test

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// restartAs restarts a server in a role and on a timeline, as a rejoin or a restore does.
func (b *splitBrain) restartAs(server int, standby bool, timeline int) {
	b.env.apply(func(e *environment) { e.servers[server].stop(true) })
	time.Sleep(time.Second)
	b.env.apply(func(e *environment) {
		s := e.servers[server]
		s.running, s.standby, s.timeline = true, standby, timeline
		s.starts++
	})
	time.Sleep(3 * time.Second)
}

// switchOver promotes a standby. The former primary becomes its standby.
func (b *splitBrain) switchOver(from, to, timeline int) {
	b.env.apply(func(e *environment) {
		e.servers[from].stop(true)
		e.primary = e.servers[to]
		e.primary.standby, e.primary.timeline = false, timeline
	})
	b.restartAs(from, true, timeline)
	require.NoError(b.t, b.write())
}

// requireWrites checks that a server gets the writes without a Reset.
func (b *splitBrain) requireWrites(server int) {
	b.t.Helper()
	b.env.apply(func(e *environment) { e.primary = e.servers[server] })
	if len(b.pool.Stats().Nodes) == 1 {
		time.Sleep(10 * time.Second) // a host name's address is dialed last for so long after a failure
	}
	for range 5 {
		require.NoError(b.t, b.write())
		time.Sleep(time.Second)
	}
}

// requireRemedy checks that a write is refused, and that the error says what to do.
func (b *splitBrain) requireRemedy() {
	b.t.Helper()
	b.requireRefusal()
	require.ErrorContains(b.t, b.write(), "Cluster.Reset")
}

// underOneName gives servers 0 and 1 one host name.
func underOneName(b *splitBrain, c *cluster.Config) {
	c.Nodes, c.DialFunc = c.Nodes[:1], nil
	c.Nodes[0].Conn.LookupFunc = func(context.Context, string) ([]string, error) { return []string{"192.0.2.0", "192.0.2.1"}, nil }
	c.Nodes[0].Conn.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		return b.env.dial(ctx, network, strings.Replace(addr, "192.0.2.", "db", 1))
	}
}

func TestRestoredClusterTakesWrites(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, restore := range map[string]func(b *splitBrain){
		"the primary first": func(b *splitBrain) {
			b.restartAs(0, false, 1)
			require.NoError(b.t, b.write(), "the promoted server is still there")
			b.restartAs(1, true, 1)
			b.requireWrites(0)
		},
		"the standby first": func(b *splitBrain) {
			b.restartAs(1, true, 1)
			b.restartAs(0, false, 1)
			b.requireWrites(0)
		},
		"to the first of three timelines": func(b *splitBrain) {
			b.switchOver(1, 0, 3)
			b.restartAs(0, false, 1)
			b.restartAs(1, true, 1)
			b.requireWrites(0)
		},
		"to the second of three timelines": func(b *splitBrain) {
			b.switchOver(1, 0, 3)
			b.restartAs(0, true, 2)
			b.restartAs(1, false, 2)
			b.requireWrites(1)
		},
		"and then fails over": func(b *splitBrain) {
			b.restartAs(1, true, 1)
			b.restartAs(0, false, 1)
			b.requireWrites(0)
			b.switchOver(0, 1, 2)
			b.env.apply(func(e *environment) { e.servers[1].stop(true) })
			b.restartAs(0, false, 1)
			b.requireRemedy()
		},
	} {
		for _, front := range []frontKind{noPooler, sessionPooler, transactionPooler} {
			t.Run(fmt.Sprint(front, ": ", name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					b := openSplitBrain(t, front, []target{0, 1}, nil)
					b.switchOver(0, 1, 2)
					restore(b)
				})
			})
		}
		t.Run("one host name: "+name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := openSplitBrain(t, noPooler, []target{0, 1}, underOneName)
				b.switchOver(0, 1, 2)
				restore(b)
			})
		})
	}
}

func TestPartOfARestoreLeavesAnOldPrimary(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		targets []target
		change  func(b *splitBrain)
	}{
		"the promoted server is down": {[]target{0, 1}, func(b *splitBrain) {
			b.switchOver(0, 1, 2)
			b.env.apply(func(e *environment) { e.servers[1].stop(true) })
			b.restartAs(0, false, 1)
		}},
		"it is down, and another standby is restored": {[]target{0, 1, 2}, func(b *splitBrain) {
			b.switchOver(0, 1, 2)
			b.restartAs(2, true, 2)
			b.env.apply(func(e *environment) { e.servers[1].stop(true) })
			b.restartAs(0, false, 1)
			b.restartAs(2, true, 1)
		}},
		"a standby keeps the higher timeline": {[]target{0, 1, 2}, func(b *splitBrain) {
			b.switchOver(0, 1, 2)
			b.restartAs(2, true, 2)
			b.restartAs(1, true, 1)
			b.restartAs(0, false, 1)
		}},
		"two addresses follow a failover, and move back": {[]target{0, 1}, func(b *splitBrain) {
			b.promote()
			b.lead(0, 1)
			b.restartAs(0, false, 1)
			b.lead(1, 2)
			b.lead(0, 0)
		}},
		"the old primary has run all along": {[]target{0, 1}, func(b *splitBrain) {
			b.promote()
			b.restartAs(2, true, 2)
			b.lead(0, 2)
			b.restartAs(2, true, 1)
			b.lead(1, 2)
			b.lead(0, 0)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := openSplitBrain(t, noPooler, c.targets, nil)
				c.change(b)
				b.requireRemedy()
			})
		})
	}
}

// The old primary has never shown the higher timeline itself, so the proof is another node's.
func TestSupersededNodeNamesTheRemedy(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, configure := range map[string]func(*splitBrain, *cluster.Config){"two nodes": nil, "one host name": underOneName} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := openSplitBrain(t, noPooler, []target{0, 1}, configure)
				b.env.apply(func(e *environment) { e.servers[0].stop(true) })
				b.promote()
				b.requireWrites(1)
				b.env.apply(func(e *environment) { e.servers[1].stop(true) })
				b.restartAs(0, false, 1)
				b.requireRemedy()
				b.requireResetHelps()
			})
		})
	}
}
