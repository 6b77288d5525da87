package nodestate

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/lag"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

// Each case starts with a healthy primary on timeline 2, applies events, and checks the state and
// the effects of the last event.
func TestStep(t *testing.T) {
	standby, readOnlyDefault := readOnly(role.ReasonRecovery), readOnly(role.ReasonDefault)
	standby.Timeline, readOnlyDefault.Timeline = 2, 2
	seen := func(server string, selfReport role.SelfReport) ServerSeen {
		return ServerSeen{Identity: identified(t, "x", server).Server.Identity, SelfReport: selfReport, ProberConnected: true}
	}
	emptyPool, writerMissing := seen("2", standby), seen("2", primary(3))
	emptyPool.PoolEmpty, writerMissing.WriterMissing = true, true
	timedOut := ProbeEnded{Err: context.DeadlineExceeded, SentAt: epoch, TimedOut: true, OnOpenConn: true}
	lagOf := func(age time.Duration) LagMeasured {
		return LagMeasured{Lag: lag.Lag{Known: true, Age: age}, MaxLag: 4 * time.Second}
	}
	available := func(s *State) bool { return s.Available() }
	overruled := func(s *State) bool { return s.Overruled }
	writer := func(s *State) bool { return s.Role.Role == role.Writer }
	publish, move := Effects{Publish: true}, Effects{Move: true, ResetPool: true, ProbeNow: true}

	for _, c := range []struct {
		name    string
		events  []Event
		fact    func(*State) bool
		want    bool
		effects Effects
	}{
		{"the same answer publishes nothing", []Event{Probed{SelfReport: primary(2)}}, available, true, Effects{}},
		{"a denied login ranks the node", []Event{denied}, available, false, publish},
		{"a login ends the denial", []Event{denied, Dialed{}}, available, true, publish},
		{"a dead server ends the denial", []Event{denied, Dialed{Err: io.EOF, Unreachable: true}}, available, true, publish},
		{"a node that isn't online gets no work", []Event{NotOnline{Err: io.EOF}}, available, false, Effects{Publish: true, ProbeNow: true}},
		{"it keeps its position among the writers", []Event{NotOnline{Err: io.EOF}, NotOnline{Err: io.EOF}}, isFit, true, Effects{}},
		{"no trial overrules that", []Event{down, TrialPassed{}, NotOnline{Err: io.EOF}}, overruled, false, Effects{Publish: true, ProbeNow: true}},
		{"a probe shows that it is online", []Event{NotOnline{Err: io.EOF}, Probed{SelfReport: primary(2)}}, available, true, publish},
		{"a woken node must answer again", []Event{Woke{}, up}, available, false, Effects{}},

		{"a trial overrules failed probes", []Event{down, TrialPassed{}}, overruled, true, Effects{Publish: true, ProbeNow: true}},
		{"a trial overrules a denial", []Event{denied, TrialPassed{}}, overruled, true, publish},
		{"a trial of a healthy node changes nothing", []Event{TrialPassed{}}, overruled, false, Effects{}},
		{"a trial needs the node's role", []Event{Woke{}, down, TrialPassed{}}, overruled, false, Effects{ProbeNow: true}},
		{"a failed probe doesn't undo a trial", []Event{down, TrialPassed{}, ProbeEnded{Err: io.EOF}}, overruled, true, Effects{}},
		{"a failed connection undoes a trial", []Event{down, TrialPassed{}, ConnFailed{}}, overruled, false, publish},
		{"recovery ends a trial's effect", []Event{down, TrialPassed{}, up}, overruled, false, publish},
		{"a cut undoes a trial", []Event{down, TrialPassed{}, Cut{}}, overruled, false, Effects{Publish: true, Abort: "the node was declared down"}},
		{
			"a node that freezes after a trial is given up again",
			[]Event{down, Cut{}, TrialPassed{}, timedOut},
			overruled, false,
			Effects{Publish: true, FindReplacement: true},
		},
		{
			"a cut during a login keeps logins",
			[]Event{down, Cut{OnlyNewConns: true}},
			available, false,
			Effects{Publish: true, Abort: "the node was declared down", KeepLogins: true},
		},

		{"a refused write counts at once", []Event{WriteRefused{}}, writer, false, Effects{Publish: true, ProbeNow: true}},
		{"an older probe doesn't undo a refused write", []Event{WriteRefused{}, Probed{SelfReport: primary(2), SentAt: epoch}}, writer, false, Effects{}},
		{"a newer probe undoes a refused write", []Event{WriteRefused{}, Probed{SelfReport: primary(2)}}, writer, true, publish},
		{
			"writable sessions overrule the prober's default",
			[]Event{Probed{SelfReport: readOnlyDefault}, Probed{SelfReport: primary(2), OnPoolConn: true}, Probed{SelfReport: readOnlyDefault}},
			writer, true,
			Effects{},
		},
		{
			"a refused write ends that",
			[]Event{Probed{SelfReport: readOnlyDefault}, Probed{SelfReport: primary(2), OnPoolConn: true}, WriteRefused{}, Probed{SelfReport: readOnlyDefault}},
			writer, false, publish,
		},

		{"a new connection to the same server is used", []Event{seen("1", role.SelfReport{})}, writer, true, Effects{}},
		{"a new connection to a standby is refused", []Event{seen("2", standby)}, writer, true, Effects{Reject: ErrNotWriter}},
		{"a node without connections follows its address", []Event{emptyPool, emptyPool}, writer, true, move},
		{"a new connection to an old primary is refused", []Event{seen("2", primary(1))}, writer, true, Effects{Reject: ErrOldPrimary}},
		{"a promoted server moves the node", []Event{seen("2", primary(3))}, writer, true, move},
		{"a standby moves to a missing writer", []Event{Probed{SelfReport: standby}, writerMissing}, writer, false, move},
		{"a node without any connection follows at once", []Event{ServerSeen{Identity: Identity{Cluster: "y"}, PoolEmpty: true}}, writer, true, Effects{Move: true}},
		{"the former server's answer is ignored", []Event{Probed{Identity: Identity{Server: "0"}, SelfReport: standby}}, writer, true, Effects{}},
		{"a standby stays while there is a writer", []Event{Probed{SelfReport: standby}, seen("2", primary(3))}, writer, false, Effects{}},
		{
			"a new connection to another cluster is refused",
			[]Event{ServerSeen{Identity: Identity{Cluster: "y"}}},
			func(s *State) bool { return s.Diverted.Found() }, true,
			Effects{Publish: true, Reject: ErrDiverted},
		},
		{
			"two writers behind one address",
			[]Event{seen("2", primary(2)), Probed{SelfReport: primary(2)}},
			func(s *State) bool { return s.MultipleWriters }, true, publish,
		},
		{"the address returns to an old primary", []Event{Probed{SelfReport: primary(1)}}, writer, false, publish},
		{"also if that is read-only by default", []Event{Probed{SelfReport: readOnly(role.ReasonDefault)}}, func(s *State) bool { return s.Overridable }, false, publish},
		{"a read-only primary refuses a standby's connection", []Event{Probed{SelfReport: readOnlyDefault}, seen("2", standby)}, writer, false, Effects{Reject: ErrNotWriter}},
		{"also a day later", []Event{wait(24 * time.Hour), Probed{SelfReport: primary(1)}}, writer, false, publish},
		{"after Reset that is meant", []Event{Probed{SelfReport: primary(1)}, Reset{}, Probed{SelfReport: primary(1)}}, writer, true, publish},
		{"another server replaces the connections", []Event{identified(t, "x", "2")}, writer, true, Effects{Publish: true, ResetPool: true}},
		{
			"the address leaves a frozen server",
			[]Event{timedOut, identified(t, "x", "2"), ProbeEnded{}},
			writer, true,
			Effects{Abort: "its server is silent, and the address leads to another one", SilentSince: epoch},
		},

		{
			"too much lag forbids the node",
			[]Event{lagOf(5 * time.Second)},
			func(s *State) bool { return s.Prohibition() == Lagging }, true,
			Effects{Publish: true, Warning: "node a lags by 5s; max_lag is 4s"},
		},
		{"just below max_lag it stays out", []Event{lagOf(5 * time.Second), lagOf(3 * time.Second)}, func(s *State) bool { return s.Lagging }, true, Effects{}},
		{"at half of max_lag it returns", []Event{lagOf(5 * time.Second), lagOf(2 * time.Second)}, func(s *State) bool { return s.Lagging }, false, publish},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodes := newCluster(t, 1)
			nodes.join(t, 0, "x", "1", primary(2))
			effects := nodes.apply(0, c.events...)
			require.Equal(t, c.want, c.fact(&nodes.nodes[0]))
			require.Equal(t, c.effects, effects)
		})
	}
}

// No state has the new server and the generation of the former server's connections.
func TestGenerationChangesWithServer(t *testing.T) {
	nodes := newCluster(t, 1)
	nodes.join(t, 0, "x", "1", primary(2))
	before := nodes.nodes[0]

	same, _ := Step(before, identified(t, "x", "1"), epoch)
	require.True(t, same.HasServer(before.Identity))
	require.Equal(t, before.Generation, same.Generation)

	moved, _ := Step(before, identified(t, "x", "2"), epoch)
	require.False(t, moved.HasServer(before.Identity))
	require.Greater(t, moved.Generation, before.Generation)
}

// Where the probe doesn't report the role, a refused write is all that is known for a while.
func TestRefusedWriteWithoutRoles(t *testing.T) {
	c, probed := newCluster(t, 1), Probed{SelfReport: role.SelfReport{Role: role.Writer}}
	c.nodes[0].Profile = profile(t, "cockroachdb")
	c.apply(0, probed, WriteRefused{}, wait(refusedWriteHold-10*time.Millisecond), probed)
	require.False(t, c.nodes[0].TakesWrites())
	c.apply(0, wait(10*time.Millisecond), probed)
	require.True(t, c.nodes[0].TakesWrites())
}
