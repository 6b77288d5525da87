package nodestate

import (
	"io"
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
	nodes.apply(0, ProbeEnded{SentAt: time.Now()})
	nodes.apply(0, events...)
	return &nodes.nodes[0]
}

func TestNextProbe(t *testing.T) {
	for _, c := range []struct {
		name       string
		events     []Event
		facts      ProbeFacts
		step       ProbeStep
		maxBackoff time.Duration
	}{
		{"without a session the prober logs in", nil, ProbeFacts{}, LogIn, 0},
		{"unless the pool is about to have one", nil, ProbeFacts{PoolLogsIn: true}, Pass, 0},
		{"the prober's session is used", nil, ProbeFacts{HasProberSession: true}, ProbeOnProberSession, 0},
		{"unless it is old or needless", nil, ProbeFacts{HasProberSession: true, DropsProberSession: true}, CloseProberSession, 0},
		{"the pool's sessions come before a login", nil, ProbeFacts{PoolHasConns: true, PoolHasIdle: true}, ProbeOnPool, 0},
		{"an answer is the result", nil, ProbeFacts{Attempt: Answered}, Report, 0},
		{"so is a failure", nil, ProbeFacts{Attempt: Failed}, Report, 0},

		{"a node with a peer gets a prober's session", nil, ProbeFacts{PoolHasConns: true, PoolHasIdle: true, WantsProberSession: true}, BeginLogin, 0},
		{"also beside work", nil, ProbeFacts{PoolHasConns: true, WantsProberSession: true, DoubtsNewConns: true}, BeginLogin, 0},
		{"but not during a pause", nil, ProbeFacts{PoolHasConns: true, PoolHasIdle: true, WantsProberSession: true, Backoff: logins.Unanswered}, ProbeOnPool, 0},
		{"nor while the pool takes the last one", nil, ProbeFacts{PoolTakesProberSession: true, WantsProberSession: true, DoubtsNewConns: true}, Skip, 0},
		{"the prober borrows meanwhile", nil, ProbeFacts{PoolHasConns: true, PoolHasIdle: true, WantsProberSession: true, Background: logins.Running}, ProbeOnPool, 0},
		{"that login is no verdict on busy sessions", nil, ProbeFacts{PoolHasConns: true, Attempt: Quiet, WantsProberSession: true, DoubtsNewConns: true, Background: logins.Running}, Skip, 0},
		{"unless new connections should work", nil, ProbeFacts{PoolHasConns: true, Attempt: Quiet, WantsProberSession: true, Background: logins.Running}, LogIn, 0},
		{"or a probe has failed", []Event{ProbeEnded{Err: io.EOF}}, ProbeFacts{PoolHasConns: true, Attempt: Quiet, WantsProberSession: true, DoubtsNewConns: true}, LogIn, 0},
		{"its result comes first", nil, ProbeFacts{PoolHasConns: true, WantsProberSession: true, Background: logins.Ended}, FinishLogin, 0},
		{"its failure only causes a pause", nil, ProbeFacts{Background: logins.Ended, Login: logins.Unanswered}, Skip, maxFullBackoff},
		{"unless it shows a shutdown", nil, ProbeFacts{Background: logins.Ended, Login: logins.ShuttingDown, Attempt: Answered}, Report, 0},

		{"busy sessions show life", nil, ProbeFacts{PoolHasConns: true, Attempt: Heard, CheckDue: true}, Pass, 0},
		{"a long statement needs a check", nil, ProbeFacts{PoolHasConns: true, Attempt: Quiet, CheckDue: true}, CheckAlive, 0},
		{"not in each probe", nil, ProbeFacts{PoolHasConns: true, Attempt: Quiet}, Pass, 0},
		{"unless the work could move", nil, ProbeFacts{PoolHasConns: true, Attempt: Quiet, Replaceable: true}, CheckAlive, 0},
		{"a node that is down needs a session", []Event{down}, ProbeFacts{PoolHasConns: true, Attempt: Quiet}, LogIn, 0},
		{"so does a pool on other servers", nil, ProbeFacts{PoolHasConns: true, Attempt: NoSession}, LogIn, 0},

		{"only a login ends a denial", []Event{denied}, ProbeFacts{PoolHasConns: true}, LogIn, 0},
		{"the pool answers meanwhile", []Event{denied}, ProbeFacts{Backoff: logins.Denied, PoolHasConns: true}, ProbeOnPool, 0},
		{"no login follows a denial early", []Event{denied}, ProbeFacts{Backoff: logins.Denied}, Skip, 0},
		{"a full server gets a check", nil, ProbeFacts{Backoff: logins.Full, PoolHasConns: true, Attempt: Quiet, Replaceable: true}, CheckAlive, 0},
		{"without a session it rests", nil, ProbeFacts{Backoff: logins.Full}, Skip, 0},
		{"unless it has gone since", nil, ProbeFacts{Backoff: logins.Full, Unreachable: true}, LogIn, 0},
		{"the pool's last connection ends other pauses", nil, ProbeFacts{Backoff: logins.MissedPrimary}, LogIn, 0},

		{"a login is the result", nil, ProbeFacts{Login: logins.Succeeded}, Report, 0},
		{"an abandoned login needs no pause", nil, ProbeFacts{Login: logins.Abandoned}, Report, 0},
		{"the pool keeps the primary", nil, ProbeFacts{Login: logins.MissedPrimary}, Pass, maxFullBackoff},
		{"a server that denies is healthy", nil, ProbeFacts{Login: logins.Denied}, Pass, logins.MaxDeniedBackoff},
		{"the pool is asked after a failure", nil, ProbeFacts{Login: logins.Unanswered}, ProbeOnPool, 0},
		{"its answer outweighs a closed port", nil, ProbeFacts{Login: logins.Unanswered, Attempt: Answered}, Pass, maxFullBackoff},
		{"but not a shutdown", nil, ProbeFacts{Login: logins.ShuttingDown, Attempt: Answered}, Report, 0},
		{"a refusal shows that busy connections are alive", nil, ProbeFacts{Login: logins.Refused, Attempt: Quiet, PoolHasConns: true}, Pass, maxFullBackoff},
		{"a running statement outweighs a closed port where the work could move", nil, ProbeFacts{Login: logins.Unanswered, Attempt: Quiet, StatementRuns: true, WantsProberSession: true}, Skip, maxFullBackoff},
		{"a closed port doesn't", nil, ProbeFacts{Login: logins.Unanswered, Attempt: Quiet, PoolHasConns: true}, Report, 0},
		{"a full server without connections fails", nil, ProbeFacts{Login: logins.Full, Attempt: Quiet}, Report, maxFullBackoff},
		{"so does one that refuses", nil, ProbeFacts{Login: logins.Refused, Attempt: Quiet}, Report, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			step, maxBackoff := NextProbe(stateAfter(t, c.events), c.facts)
			require.Equal(t, c.step, step)
			require.Equal(t, c.maxBackoff, maxBackoff)
		})
	}
}

func TestTooOldToProbe(t *testing.T) {
	lagging := LagMeasured{Lag: lag.Lag{Known: true, Age: time.Minute}, MaxLag: time.Second}
	replica := stateAfter(t, []Event{Probed{SelfReport: readOnly(role.ReasonRecovery)}, lagging})
	require.True(t, replica.TooOldToProbe(time.Minute), "a lagging replica's address is tried again")
	require.False(t, replica.TooOldToProbe(time.Second))
	require.False(t, stateAfter(t, []Event{lagging}).TooOldToProbe(time.Minute), "a lagging writer's isn't")
}

func TestRedialDue(t *testing.T) {
	standby := []Event{Probed{SelfReport: readOnly(role.ReasonRecovery)}}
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
