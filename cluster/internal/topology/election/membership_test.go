package election

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// These scripts cover servers and lists that differ from the mesh's members.

func TestServerThatHasNeverJoinedBlocksNothing(t *testing.T) {
	for _, access := range []meshrecord.Access{meshrecord.Absent, meshrecord.Writable} {
		s := newScript(t, withFailover)
		s.unlink(s.b)
		s.b.record, s.b.access = meshrecord.Record{}, access
		s.restartAll(nil, 0)
		s.run(time.Second)
		s.a.kill()
		s.writesGoTo(s.c, failoverTime+defaultProbeInterval)
	}
}

// The first server has never joined, and is the only one that the instances reach.
func TestStrangerGetsNoWritesWhileTheMembersAreMissing(t *testing.T) {
	strangers := map[string][]string{"new server": nil, "restored dump": {"gone_to_a"}}
	faults := map[string]func(*path) *int{"closed": func(p *path) *int { return &p.closed }, "silent": func(p *path) *int { return &p.silent }}
	for _, setup := range []setup{withTable, {}, {ordersAsListed: true}, {hasTable: true, ordersAsListed: true, replacesSilent: true}} {
		for stranger, feeds := range strangers {
			for name, fault := range faults {
				for _, restarts := range []bool{false, true} {
					t.Run(fmt.Sprintf("%s, %s, restarts %t, %+v", stranger, name, restarts, setup), func(t *testing.T) {
						s := newScriptWithStranger(t, setup, feeds)
						commits, one, other := len(s.a.commits), s.instances[0].paths, s.instances[1].paths
						heal := raise(fault(one[1]), fault(one[2]), fault(other[1]), fault(other[2]))
						if restarts {
							s.restartAll(nil, 0)
						}
						s.run(time.Minute)
						require.Len(t, s.a.commits, commits)
						require.NotEmpty(t, s.instances[0].verdict.Why)
						heal()
						s.writesGoTo(s.b, 2*failoverTime)
					})
				}
			}
		}
	}
}

// newScriptWithStranger returns a script in which b has the writes, because a has no record, no slot, and only
// feeds that lead nowhere.
func newScriptWithStranger(t *testing.T, setup setup, feeds []string) *script {
	s := newScript(t, setup)
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, 2*failoverTime)
	s.run(time.Second)
	s.unlink(s.a)
	s.a.setReadOnly(false)
	s.a.record, s.a.leftovers.Feeds = meshrecord.Record{}, feeds
	s.restartAll(nil, 0)
	s.run(2 * time.Second)
	s.writesGoTo(s.b, time.Second)
	return s
}

func TestFormerMemberThatReturnsBlocksNothing(t *testing.T) {
	for _, setup := range []setup{withTable, {}} {
		s := newScript(t, setup)
		s.a.kill()
		s.a.leftovers, s.a.lost = s.a.report(false), len(s.a.commits)
		s.unlink(s.a)
		s.writesGoTo(s.b, 2*failoverTime)
		s.a.start()
		s.run(2 * handBackTime)
		s.writesGoTo(s.b, time.Second)
		s.restartAll(nil, 0)
		s.writesGoTo(s.b, time.Second)
	}
}

// A published row would stop that member's subscriptions.
func TestNoRecordChangesWhileAMemberLacksTheTable(t *testing.T) {
	s := newScript(t, withFailover)
	s.c.record, s.c.access = meshrecord.Record{}, meshrecord.Absent
	s.run(time.Second)
	before := s.records()
	s.a.kill()
	require.Contains(t, s.writesWait(), "c lacks the table")
	require.Equal(t, before, s.records())
}

func TestShorterListWritesNowhereElse(t *testing.T) {
	for _, setup := range []setup{withTable, {}, {hasTable: true, equalSlotNames: true}, {equalSlotNames: true}} {
		s := newScript(t, setup)
		s.restart(0, []int{1, 2})
		s.run(10 * time.Second)
		require.Zero(t, s.instances[0].committedAt)
		require.Contains(t, s.instances[0].verdict.Why, "list all servers")
	}
}

func TestReversedListDoesNotMoveTheWrites(t *testing.T) {
	s := newScript(t, setup{hasTable: true, ordersAsListed: true})
	s.restart(0, []int{2, 1, 0})
	s.run(20 * time.Second)
	require.Empty(t, s.c.commits)
	require.Zero(t, s.a.record.CanceledHandovers)
	s.writesGoTo(s.a, time.Second)
}

func TestChangeDataCaptureIsNoSignOfADeadWritersLife(t *testing.T) {
	s := newScript(t, withTable)
	s.b.leftovers.Slots = map[string]meshrecord.Slot{"capture": {Active: true}}
	s.a.kill()
	s.restartAll(nil, 0)
	require.Contains(t, s.writesWait(), "a has stopped")
}

func TestEqualSlotNamesHideNoWriter(t *testing.T) {
	for _, hasTable := range []bool{true, false} {
		s := newScript(t, setup{hasTable: hasTable, equalSlotNames: true})
		raise(&s.instances[0].paths[0].closed)
		s.instances[1].paused++ // it vetoes nothing
		s.restart(0, s.list())
		s.writesWait()
	}
}

func TestSubscriptionFromOutsideIsNoMember(t *testing.T) {
	s := newScript(t, withReturn)
	s.b.leftovers.Feeds, s.c.leftovers.Feeds = []string{"outside"}, []string{"outside"}
	s.a.setReadOnly(true)
	s.writesGoTo(s.b, 2*failoverTime)
	s.a.setReadOnly(false)
	s.writesGoTo(s.a, handBackTime)
	s.run(time.Second)
	s.a.kill()
	s.a.lost = len(s.a.commits)
	s.unlink(s.a)
	s.restart(0, []int{1, 2})
	s.restart(1, []int{0, 1, 2})
	s.writesGoTo(s.b, 2*failoverTime)
}

func TestServerThatIsRebuiltAtAMembersAddressIsAStranger(t *testing.T) {
	s := newScript(t, setup{})
	s.a.kill()
	s.unlink(s.a)
	s.writesGoTo(s.b, 2*failoverTime)
	s.a.leftovers.Feeds = []string{"gone_to_a"}
	s.a.start()
	s.run(time.Second)
	s.cutOff(s.b, s.c)
	s.writesWait()
}

func TestRecordOfOneStrangerElectsNoOther(t *testing.T) {
	s := newScript(t, setup{hasTable: true, replacesSilent: true})
	s.a.frozen = true
	s.unlink(s.b)
	s.unlink(s.c)
	s.b.record = meshrecord.Record{}
	s.c.record.Lacks, s.c.record.HadSubscription = meshrecord.LacksWriterCommits, false
	s.restartAll(nil, 0)
	require.Contains(t, s.writesWait(), "may be a new server")
}
