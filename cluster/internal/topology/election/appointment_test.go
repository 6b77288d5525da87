package election

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// These scripts cover a mesh without the table.

func TestWithoutTheTableOnlyReadsGoOn(t *testing.T) {
	s := newScript(t, setup{replacesSilent: true})
	s.a.kill()
	require.Contains(t, s.writesWait(), "anywriter mesh install")
	require.Equal(t, "b", s.instances[0].verdict.Reader)
}

// While b was down, a may have run again, been made writable, and had the writes of other instances.
func TestWithoutTheTableARestartedWriterWaitsForAnEarlierServer(t *testing.T) {
	s := newScript(t, setup{})
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, 2*failoverTime)
	s.a.kill()
	s.run(3 * time.Second)
	s.writesGoTo(s.b, time.Second)
	s.b.kill()
	s.b.start()
	require.Contains(t, s.writesWait(), "a may be the one writer")
}

func TestFirstServerIsWritableAgainWithABacklog(t *testing.T) {
	for name, c := range map[string]struct {
		// before happens just before the handover, and meanwhile just before its reversal.
		before, meanwhile func(*script)
	}{
		"all instances watch": {},
		"one never reaches the successor": {
			before: func(s *script) { raise(&s.instances[0].paths[1].closed) },
		},
		"one sleeps through the handover": {
			before:    func(s *script) { s.instances[0].paused++ },
			meanwhile: func(s *script) { s.after(time.Second, func() { s.instances[0].paused-- }) },
		},
		"they restart after more than a minute": {
			meanwhile: func(s *script) { s.after(handoverWindow+time.Second, func() { s.restartAll(nil, 0) }) },
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t, setup{})
			resume := raise(&s.b.links[0].stalled)
			if c.before != nil {
				c.before(s)
			}
			s.a.setReadOnly(true)
			s.run(3500 * time.Millisecond)
			require.NotEmpty(t, s.b.commits)
			if c.meanwhile != nil {
				c.meanwhile(s)
			}
			s.a.setReadOnly(false)
			if c.meanwhile != nil {
				s.run(handoverWindow)
			}
			require.Contains(t, s.writesWait(), "b may have had the writes")
			resume()
			s.instances[0].paths[1].closed = 0
			s.writesGoTo(s.a, failoverTime)
		})
	}
}

func TestInstanceThatStallsJustAfterTheReloadPostponesTheReturn(t *testing.T) {
	for seed := range uint64(20) {
		s := newSeededScript(t, setup{}, seed)
		s.a.setReadOnly(true)
		s.writesGoTo(s.b, 2*failoverTime)
		s.run(2 * time.Second)
		s.a.setReadOnly(false)
		s.run(s.upTo(defaultProbeInterval))
		deliver := raise(&s.instances[0].paths[1].silent)
		s.run(3 * time.Second)
		deliver()
		s.writesGoTo(s.a, 2*failoverTime)
	}
}

func TestAbandonedFirstElectionBlocksNothingWhileAllServersAnswer(t *testing.T) {
	s := newScript(t, setup{})
	for _, server := range s.servers {
		server.access = meshrecord.Writable
	}
	s.a.record = meshrecord.Record{Version: 1, Serial: 1, Run: s.a.run, Ballot: 1}
	s.restartAll(nil, 0)
	s.writesGoTo(s.a, 2*failoverTime)
	require.Equal(t, meshrecord.Writer, s.a.record.State)
}

// An operator may make that server writable at any time.
func TestWithoutTheTableAWriteNeedsAFreshReportOfAnEarlierServer(t *testing.T) {
	s := newScript(t, setup{probeInterval: 5 * time.Second})
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, 10*time.Second)
	in := s.instances[0]
	first := in.election.Servers[0]
	s.runUntil(10*time.Second, func() bool {
		if in.verdict.Ready {
			require.False(t, in.verdict.StaleAt.After(first.report.AskedAt.Add(meshrecord.Validity)))
		}
		return false
	})
	require.Contains(t, s.history.String(), "waiting for a to confirm")
	commits := len(s.b.commits)
	s.run(10 * time.Second)
	require.Greater(t, len(s.b.commits), commits+50, "a stale report must bring the next probe forward")
}

func TestHandoverWaitsForAnAsynchronousCommit(t *testing.T) {
	s := newScript(t, setup{})
	s.a.open["7:1"] = true
	s.a.setReadOnly(true)
	s.run(3 * time.Second)
	clear(s.a.open)
	s.a.unflushed = 1
	s.run(flushTime - step)
	require.Empty(t, s.b.commits)
	s.writesGoTo(s.b, failoverTime) // the record was no commit
}

func TestWaitAfterAReloadEndsByTheInstancesClock(t *testing.T) {
	s := newScript(t, setup{})
	s.a.clockStands = true
	s.a.setReadOnly(false)
	s.restartAll(nil, 0)
	s.writesGoTo(s.a, 2*failoverTime)
}

// The instance's probe of a is slow, so it learns of the reload late, and then it stalls.
func TestInstanceThatMissesTheReloadAndStallsPostponesTheReturn(t *testing.T) {
	for seed := range uint64(20) {
		s := newSeededScript(t, setup{}, seed)
		s.a.setReadOnly(true)
		s.writesGoTo(s.b, 2*failoverTime)
		s.run(2 * time.Second)
		paths := s.instances[0].paths
		answer := raise(&paths[0].silent)
		s.a.setReadOnly(false)
		s.run(defaultProbeInterval + s.upTo(startupWait-2*step))
		deliver := raise(&paths[1].silent)
		s.run(3 * time.Second)
		answer()
		deliver()
		s.writesGoTo(s.a, 2*failoverTime)
	}
}

func TestWithoutTheTableTheWritesLeaveADroppedWriter(t *testing.T) {
	t.Run("equal slot names", func(t *testing.T) {
		s := newScript(t, setup{equalSlotNames: true})
		s.a.kill()
		s.a.links[1], s.a.links[2] = nil, nil
		s.writesGoTo(s.b, 2*failoverTime)
	})
	t.Run("a subscription from outside remains", func(t *testing.T) {
		s := newScript(t, setup{})
		s.b.leftovers.Feeds, s.c.leftovers.Feeds = []string{"outside"}, []string{"outside"}
		s.a.kill()
		s.unlink(s.a)
		s.writesGoTo(s.b, 2*failoverTime)
		s.restartAll(nil, 0) // to a new instance, that subscription may be one to a
		require.Contains(t, s.writesWait(), "take it off the list")
		s.restart(0, []int{1, 2})
		s.restart(1, []int{1, 2})
		s.writesGoTo(s.b, 2*failoverTime)
	})
	t.Run("one server remains", func(t *testing.T) {
		s := newScript(t, setup{ordersAsListed: true})
		s.b.leftovers.Feeds = []string{"outside"}
		s.a.kill()
		s.c.kill()
		s.run(time.Second)
		s.unlink(s.b)
		s.writesGoTo(s.b, 2*failoverTime)
	})
}

func TestWithoutTheTableAMeshByTriggersHasNoFailover(t *testing.T) {
	s := newScript(t, setup{})
	s.unlink(s.a)
	s.unlink(s.b)
	s.run(time.Second)
	s.a.kill()
	require.Contains(t, s.writesWait(), "a is the one writer")
}
