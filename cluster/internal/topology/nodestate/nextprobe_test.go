package nodestate

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/lag"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
)

// stateAfter returns the state of a healthy primary after some events.
func stateAfter(t *testing.T, events []Event) *State {
	nodes := newCluster(t, 1)
	nodes.join(t, 0, "x", "1", primary(2))
	nodes.apply(0, events...)
	return &nodes.nodes[0]
}

func TestNextProbe(t *testing.T) {
	lagging := LagMeasured{Lag: lag.Lag{Known: true, Age: time.Minute}, MaxLag: time.Second}
	standby := Probed{Claim: readOnly(role.ReasonRecovery)}
	open := ProbeFacts{Conn: ConnOpen, ConnAge: time.Minute, ConnLifetime: time.Hour}
	for _, c := range []struct {
		name       string
		events     []Event
		facts      ProbeFacts
		step       ProbeStep
		maxBackoff time.Duration
	}{
		{"an open connection is used", nil, open, ProbeOnOwnConn, 0},
		{"an old connection is replaced", nil, ProbeFacts{Conn: ConnOpen, ConnAge: time.Minute, ConnLifetime: time.Second}, Disconnect, 0},
		{"a stale connection is replaced", nil, ProbeFacts{Conn: ConnOpen, ConnLifetime: time.Hour, ConnStale: true}, Disconnect, 0},
		{"a lagging replica's address is tried again", []Event{standby, lagging}, open, Disconnect, 0},
		{"a lagging writer's isn't", []Event{lagging}, open, ProbeOnOwnConn, 0},
		{"an answer is the result", nil, ProbeFacts{Conn: ConnProbed, MultipleServers: true}, Report, 0},
		{"a broken connection is the result", nil, ProbeFacts{Conn: ConnBroken}, Report, 0},
		{"unless the name has other servers", nil, ProbeFacts{Conn: ConnBroken, MultipleServers: true}, LogIn, 0},
		{"the end of an idle session is no result", nil, ProbeFacts{Conn: ConnEndedIdle}, LogIn, 0},
		{"without a connection the prober logs in", nil, ProbeFacts{}, LogIn, 0},

		{"a single session is shared with the pool", nil, ProbeFacts{OneSession: true}, ProbeOnPool, 0},
		{"its answer is the result", nil, ProbeFacts{OneSession: true, Pool: PoolAnswered}, Pass, 0},
		{"a slow statement on it needs a liveness check", nil, ProbeFacts{OneSession: true, Pool: PoolSilent, PoolBusy: true}, CheckAlive, 0},
		{"a failed probe on it needs a login", nil, ProbeFacts{OneSession: true, Pool: PoolSilent}, LogIn, 0},
		{"a second session is given up", nil, ProbeFacts{OneSession: true, Conn: ConnOpen, ConnLifetime: time.Hour}, Disconnect, 0},
		{"a standby's prober keeps its own", []Event{standby}, ProbeFacts{OneSession: true}, LogIn, 0},

		{"a denied node rests", []Event{denied}, ProbeFacts{Backoff: logins.Denied, PoolHasConns: true}, Skip, 0},
		{"unless operations use it", []Event{denied, TrialPassed{}}, ProbeFacts{Backoff: logins.Denied}, ProbeOnPool, 0},
		{"no login follows a denial early", []Event{denied, TrialPassed{}}, ProbeFacts{Backoff: logins.Denied, Pool: PoolSilent}, Skip, 0},
		{"the pool answers for the prober", nil, ProbeFacts{Backoff: logins.Full, Pool: PoolAnswered}, Pass, 0},
		{"busy connections need a liveness check", nil, ProbeFacts{Backoff: logins.Full, Pool: PoolSilent, PoolHasConns: true}, CheckAlive, 0},
		{"a full server rests", nil, ProbeFacts{Backoff: logins.Full, Pool: PoolSilent}, Skip, 0},
		{"unless it has gone since", nil, ProbeFacts{Backoff: logins.Full, Pool: PoolSilent, Unreachable: true}, LogIn, 0},
		{"the pool's last connection ends other pauses", nil, ProbeFacts{Backoff: logins.MissedPrimary, Pool: PoolSilent}, LogIn, 0},

		{"a login is the result", nil, ProbeFacts{Conn: ConnEndedIdle, Login: logins.Succeeded}, Report, 0},
		{"an abandoned login needs no pause", nil, ProbeFacts{Login: logins.Abandoned}, Report, 0},
		{"the pool keeps the primary", nil, ProbeFacts{Login: logins.MissedPrimary}, Pass, maxFullBackoff},
		{"a server that denies is healthy", nil, ProbeFacts{Login: logins.Denied}, Pass, logins.MaxDeniedBackoff},
		{"the pool is asked after a failure", nil, ProbeFacts{Login: logins.Unanswered}, ProbeOnPool, 0},
		{"its answer outweighs a closed port", nil, ProbeFacts{Login: logins.Unanswered, Pool: PoolAnswered}, Pass, maxFullBackoff},
		{"but not a shutdown", nil, ProbeFacts{Login: logins.ShuttingDown, Pool: PoolAnswered}, Report, 0},
		{"a refusal shows that busy connections are alive", nil, ProbeFacts{Login: logins.Refused, Pool: PoolSilent, PoolHasConns: true}, Pass, maxFullBackoff},
		{"a closed port doesn't", nil, ProbeFacts{Login: logins.Unanswered, Pool: PoolSilent, PoolHasConns: true}, Report, 0},
		{"a full server without connections fails", nil, ProbeFacts{Login: logins.Full, Pool: PoolSilent}, Report, maxFullBackoff},
		{"so does one that refuses", nil, ProbeFacts{Login: logins.Refused, Pool: PoolSilent}, Report, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			step, maxBackoff := NextProbe(stateAfter(t, c.events), c.facts)
			require.Equal(t, c.step, step)
			require.Equal(t, c.maxBackoff, maxBackoff)
		})
	}
}

func TestRedialDue(t *testing.T) {
	standby := []Event{Probed{Claim: readOnly(role.ReasonRecovery)}}
	for _, c := range []struct {
		name   string
		events []Event
		facts  RedialFacts
		due    bool
	}{
		{"a writer isn't dialed", nil, RedialFacts{SinceDial: time.Hour, WriterMissing: true}, false},
		{"nor a standby while there is a writer", standby, RedialFacts{SinceDial: time.Hour, HadWriter: true}, false},
		{"a lost writer is sought each second", standby, RedialFacts{SinceDial: time.Second, WriterMissing: true, HadWriter: true}, true},
		{"not more often", standby, RedialFacts{SinceDial: time.Second / 2, WriterMissing: true, HadWriter: true}, false},
		{"unless it has just been missed", standby, RedialFacts{WriterMissing: true, WriterJustMissed: true}, true},
		{"a list of standbys is left alone", standby, RedialFacts{SinceDial: time.Second, WriterMissing: true}, false},
		{"for half a minute", standby, RedialFacts{SinceDial: readersRedialInterval, WriterMissing: true}, true},
		{"a denied node has a rule of its own", []Event{denied}, RedialFacts{SinceDial: time.Hour, WriterMissing: true}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.Equal(t, c.due, RedialDue(stateAfter(t, c.events), c.facts))
		})
	}
}
