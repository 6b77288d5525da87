package election

import (
	"cmp"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// A script plays a single situation in the world of TestModel, whose invariants hold in it too.

// script is a world with the servers a, b and c, in which a has the writes.
type script struct {
	*world
	t       *testing.T
	a, b, c *modelServer
}

func newScript(t *testing.T, s setup) *script { return newSeededScript(t, s, 1) }

func newSeededScript(t *testing.T, s setup, seed uint64) *script {
	s.size, s.instanceCount = 3, 2
	s.confirmInterval, s.longestTransaction = step, time.Millisecond
	s.latency, s.probeInterval = 20*time.Millisecond, cmp.Or(s.probeInterval, defaultProbeInterval)
	w := newWorld(s, rand.New(rand.NewPCG(seed, 0)))
	w.keepsHistory = true
	t.Cleanup(func() {
		if w.failure != "" {
			t.Error(w.failure)
		}
		assert.False(t, w.isUndecidable, "the script wasn't judged to its end")
		if w.failure != "" || t.Failed() && seed == 1 {
			t.Log(w.history.String())
		}
	})
	sc := &script{w, t, w.servers[0], w.servers[1], w.servers[2]}
	sc.writesGoTo(sc.a, time.Second)
	w.run(time.Second)
	return sc
}

var (
	withTable = setup{hasTable: true}
	// withReturn is writer_order=listed, and withFailover adds failover_delay=0.
	withReturn   = setup{hasTable: true, ordersAsListed: true}
	withFailover = setup{hasTable: true, ordersAsListed: true, replacesSilent: true, replacesAtOnce: true}
)

// writesGoTo requires that all instances commit on a server within a time.
func (s *script) writesGoTo(server *modelServer, within time.Duration) {
	s.t.Helper()
	began, before := s.now, len(server.commits)
	require.True(s.t, s.runUntil(within, func() bool { return len(server.commits) > before }), "no commit on %s", server.addr)
	require.True(s.t, s.allCommitWithin(within-s.now.Sub(began)+500*time.Millisecond))
	require.Equal(s.t, server.addr, s.lastWriter.addr)
}

// writesWait requires that no instance commits for ten seconds, and returns the first one's reason.
func (s *script) writesWait() (why string) {
	s.t.Helper()
	s.run(time.Second)
	transactions := s.transactions
	s.run(10 * time.Second)
	require.Equal(s.t, transactions, s.transactions)
	return s.instances[0].verdict.Why
}

func (s *script) records() []meshrecord.Record {
	return []meshrecord.Record{s.a.record, s.b.record, s.c.record}
}

func (s *script) hasNominee() bool { return s.b.record.Nominee || s.c.record.Nominee }

// restartWithoutDelay replaces the instances by ones without failover_delay. The model still excuses the failovers so far.
func (s *script) restartWithoutDelay() {
	s.restartAll(nil, 0)
	for _, in := range s.instances {
		in.election.ReplacesSilent, in.election.FailoverDelay = false, failoverDelay
	}
}

// cutOff keeps all instances from some servers, as by closed ports.
func (s *script) cutOff(servers ...*modelServer) {
	for _, in := range s.instances {
		for _, server := range servers {
			in.paths[server.index].closed++
		}
	}
}

// unlink drops the subscriptions between a server and the others, on both sides.
func (s *script) unlink(server *modelServer) {
	for _, other := range s.servers {
		server.links[other.index], other.links[server.index] = nil, nil
	}
}

const (
	// failoverTime is the promised pause of the writes after a crash, and in a handover.
	failoverTime = 1500 * time.Millisecond
	handBackTime = reconnectDelay + handBackAfter + 2*failoverTime
)
