package nodestate

import (
	"context"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/cluster/internal/transport/logins"
	"github.com/anywriter/anywriter/health"
)

const testDelay = 3 * time.Second

// review applies events to a node, and reviews the tenures after each. The pools have no session.
func (c *testCluster) review(node int, events ...Event) {
	for _, e := range events {
		if ended, ok := e.(ProbeEnded); ok {
			ended.SentAt = c.now.Add(time.Millisecond)
			e = ended
		}
		c.apply(node, e)
		ReviewTenures(c.nodes, c.policy, func(int) PoolFacts { return PoolFacts{} }, c.now)
	}
}

// oneWriter returns the nodes that may get a write, whether or not they work.
func (c *testCluster) oneWriter() (names string) {
	for _, i := range NewRanker(c.nodes, c.policy).Rank(Request{}).Groups[0] {
		names += c.nodes[i].Addr
	}
	return names
}

func loginRefused(code string) Dialed { return Dialed{Err: &pgconn.PgError{Code: code}} }

func reported(state health.State, reason health.Reason) HealthReported {
	return HealthReported{Report: health.Report{State: state, Reason: reason}}
}

// Each case begins with a healthy mesh, and applies events to its first writer.
func TestTenure(t *testing.T) {
	var (
		almost, delay = wait(testDelay - 100*time.Millisecond), wait(testDelay)
		closed, eof   = ProbeEnded{Err: syscall.ECONNREFUSED}, ProbeEnded{Err: io.EOF}
		timedOut      = ProbeEnded{Err: context.Canceled, TimedOut: true, OnOpenConn: true}
		terminated    = ProbeEnded{Err: &pgconn.PgError{Code: "57P01"}, OnOpenConn: true}
		answer        = Probed{SelfReport: primary(2)}
		busy          = reported(health.Suspect, health.ReasonBusy)
		woke          = Woke{LoginTime: time.Second}
	)
	for name, c := range map[string]struct {
		events []Event
		tenure Tenure
		writer string
	}{
		"a closed port":                       {[]Event{closed}, Lost, "b"},
		"a closed port beside a session":      {[]Event{Dialed{Err: syscall.ECONNREFUSED, Unreachable: true}, down, delay}, Kept, "a"},
		"a shutdown":                          {[]Event{loginRefused("57P03")}, Lost, "b"},
		"a session answers during a shutdown": {[]Event{loginRefused("57P03"), answer, delay}, Lost, "b"},
		"a terminated login":                  {[]Event{LoginBegan{}, loginRefused("57P01"), down}, Kept, "a"},
		"read-only":                           {[]Event{WriteRefused{}}, Kept, "b"},
		"terminated sessions":                 {[]Event{terminated, reported(health.Draining, health.ReasonDraining), answer, delay}, Kept, "a"},
		"a full server":                       {[]Event{eof, down, loginRefused("53300"), delay}, Kept, "a"},
		"a wrong password":                    {[]Event{eof, down, loginRefused("28P01"), delay}, Kept, "a"},
		"probes fail with an error":           {[]Event{eof, down, CheckFailed{Err: &pgconn.PgError{Code: "53200"}}, delay}, Kept, "a"},
		"a pooler refuses":                    {[]Event{eof, down, loginRefused("08P01"), delay}, Lost, "b"},
		"a short silence":                     {[]Event{timedOut, down, almost}, Kept, "a"},
		"a long silence":                      {[]Event{timedOut, down, delay}, Lost, "b"},
		"two short silences":                  {[]Event{timedOut, down, almost, answer, timedOut, almost}, Kept, "a"},
		"failures don't restart a silence":    {[]Event{eof, down, almost, eof, almost}, Lost, "b"},
		"logins hang":                         {[]Event{LoginBegan{}, busy, delay}, Lost, "b"},
		"a busy pooler":                       {[]Event{PoolerDetected{}, timedOut, busy, delay}, Kept, "a"},
		"it has just returned":                {[]Event{closed, down, delay, answer, up, almost}, Returning, "b"},
		"it has returned":                     {[]Event{closed, down, delay, answer, delay}, Kept, "a"},
		"it fails again":                      {[]Event{closed, down, answer, almost, eof, almost}, Returning, "b"},
		"read-only, and full after a sleep":   {[]Event{WriteRefused{}, woke, HealthReported{}, loginRefused("53300")}, Kept, "b"},
		"the pool wakes":                      {[]Event{closed, down, woke}, Rechecked, "a"},
		"it misses its login":                 {[]Event{closed, down, woke, wait(time.Second)}, Lost, "b"},
	} {
		t.Run(name, func(t *testing.T) {
			mesh := clusterOf(t, "W W W", Policy{Engine: "mesh", FailoverDelay: testDelay})
			mesh.review(0, c.events...)
			require.Equal(t, c.tenure, mesh.nodes[0].Tenure)
			require.Equal(t, c.writer, mesh.oneWriter())
		})
	}
}

func TestAbsenceBeforeTheFirstReviewCounts(t *testing.T) {
	mesh := clusterOf(t, "W W", Policy{Engine: "mesh", FailoverDelay: testDelay})
	mesh.apply(0, ProbeEnded{Err: syscall.ECONNREFUSED, SentAt: mesh.now})
	mesh.review(0, Probed{SelfReport: primary(2)})
	require.Equal(t, Returning, mesh.nodes[0].Tenure)
}

// Probes that keep failing cause no review, but show that the absence has lasted until the sleep.
func TestWriterReturnsDuringAShortSleep(t *testing.T) {
	mesh := clusterOf(t, "W W W", Policy{Engine: "mesh", FailoverDelay: testDelay})
	mesh.review(0, ProbeEnded{Err: io.EOF}, down, wait(testDelay))
	mesh.apply(0, wait(time.Minute))
	mesh.apply(0, ProbeEnded{Err: io.EOF, SentAt: mesh.now})
	mesh.review(0, Woke{LoginTime: time.Second}, Probed{SelfReport: primary(2)})
	require.Equal(t, Returning, mesh.nodes[0].Tenure)
}

func TestTenureAppliesOnlyToOneWriterOfAMesh(t *testing.T) {
	for want, policy := range map[string]Policy{
		"a":   {Engine: "mesh", MaxWriters: 1, BalancerNamed: true},
		"b":   {MaxWriters: 1},
		"bc":  {Engine: "mesh", MaxWriters: 2, BalancerNamed: true},
		"abc": {Engine: "mesh", MaxWriters: 3, BalancerNamed: true},
	} {
		policy.FailoverDelay = testDelay
		c := clusterOf(t, "W W W", policy)
		c.review(0, ProbeEnded{Err: io.EOF}, down)
		require.Equal(t, want, c.oneWriter(), "%+v", policy)
	}
}

// One server can't show a mesh of plain subscriptions.
func TestFirstWriteWaitsForAPossibleMesh(t *testing.T) {
	for want, selfReport := range map[string]role.SelfReport{
		"":   {Role: role.Writer, RunID: "1", UpstreamSlots: "from_a", Slots: "to_a"},
		"ab": {Role: role.Writer, RunID: "1", Slots: "cdc"},
	} {
		c := newCluster(t, 2)
		c.policy.FailoverDelay = testDelay
		c.review(0, Configured{NodeConfig{Position: 1}}, LoginBegan{})
		c.review(1, identified(t, "x", "b/1"), Probed{SelfReport: selfReport}, up)
		require.Equal(t, want, c.oneWriter())
		c.review(0, loginRefused("53300"), wait(testDelay))
		require.Equal(t, "b", usable(c, Request{}))
	}
}

func TestFailureBeforeTheMeshIsKnownGetsTheDelay(t *testing.T) {
	c := newCluster(t, 2)
	c.policy = Policy{OrdersAsListed: true, FailoverDelay: testDelay}
	c.review(0, ProbeEnded{Err: io.EOF}, down)
	member := identified(t, "", "b/1")
	member.Server.Profile = profile(t, "pglogical")
	c.review(1, member, Probed{SelfReport: primary(1)}, up)
	require.Empty(t, c.oneWriter())
}

func TestMeshWithoutTimelinesKeepsItsElectorate(t *testing.T) {
	c := newCluster(t, 2)
	c.policy.FailoverDelay = testDelay
	c.review(0, identified(t, "", "a/1"), Probed{SelfReport: role.SelfReport{Role: role.Writer, RunID: "1", UpstreamSlots: "ba", Slots: "ab"}}, up)
	c.review(1, identified(t, "", "b/2"), Probed{SelfReport: role.SelfReport{Role: role.Writer, RunID: "2", UpstreamSlots: "ab", Slots: "ba"}}, up)
	c.review(0, ProbeEnded{Err: io.EOF}, down, loginRefused("53300"))
	require.Equal(t, []int{0, 1}, NewRanker(c.nodes, c.policy).Electorate)
}

func TestWriterMissingInDNSIsAskedEachSecond(t *testing.T) {
	for err, want := range map[error]time.Duration{
		&net.DNSError{IsNotFound: true}: maxFullBackoff,
		&pgconn.PgError{Code: "28P01"}:  logins.MaxDeniedBackoff,
	} {
		mesh := clusterOf(t, "W W W", Policy{Engine: "mesh", FailoverDelay: testDelay})
		mesh.review(0, Dialed{Err: err, Refusal: &Refusal{Err: err}})
		_, backoff := NextProbe(&mesh.nodes[0], ProbeFacts{Login: logins.Denied})
		require.Equal(t, want, backoff, err)
	}
}

func TestWriterWithoutARouteLosesItsSessionsAfterTheDelay(t *testing.T) {
	mesh := clusterOf(t, "W W W", Policy{Engine: "mesh", FailoverDelay: testDelay})
	noRoute := ProbeEnded{Err: syscall.EHOSTUNREACH}
	mesh.review(0, noRoute, down, noRoute)
	require.False(t, mesh.nodes[0].SessionsKeptOpen())
	mesh.review(0, wait(testDelay), noRoute)
	require.True(t, mesh.nodes[0].SessionsKeptOpen(), "its sessions must be cut once another node replaces it")
}

func TestOrderByUptime(t *testing.T) {
	c := newCluster(t, 3)
	c.policy = Policy{Engine: "mesh", OrdersByUptime: true}
	start := func(node int, at string) {
		c.review(node, identified(t, "", fmt.Sprintf("%d/5432/%s", node, at)), Probed{SelfReport: role.SelfReport{Role: role.Writer}}, up)
	}
	start(0, "unknown")
	start(1, `\x0003070000000010`)
	start(2, `\x000307000000000f`)
	require.Equal(t, "c", c.oneWriter())
	require.True(t, c.nodes[0].HidesStartTime())
	require.False(t, c.nodes[1].HidesStartTime())
	start(2, `\x0003070000000011`)
	require.Equal(t, "b", c.oneWriter())
	c.policy.OrdersByUptime = false
	require.Equal(t, "a", c.oneWriter())
}
