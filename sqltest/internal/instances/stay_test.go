package instances

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/sqltest/faultproxy"
)

// TestWritesStay disturbs the instances while no server fails. All writes must stay on the writer.
func TestWritesStay(t *testing.T) {
	onBoth(t, func(t *testing.T, c deployment) {
		for _, input := range []struct {
			name string
			run  func(*testing.T, deployment)
		}{
			{"writer stalls", writerStalls},
			{"one path stalls", onePathStalls},
			{"sessions are terminated", sessionsAreTerminated},
			{"password changes", passwordChanges},
			{"new instance is denied", newInstanceIsDenied},
			{"pools fit exactly", poolsFitExactly},
			{"pools fit without their probers", poolsFitWithoutProbers},
			{"new instance logs in slowly", newInstanceLogsInSlowly},
			{"new instance is far", newInstanceIsFar},
		} {
			t.Run(input.name, func(t *testing.T) { input.run(t, c) })
		}
	})
}

func TestWritesStayOnSubscriptions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	onePathStalls(t, startMesh(t, subscriptions{}, false))
}

// silenceDSN is the DSN for a test in which the writer is silent for less than the default
// failover_delay. A busy machine can prolong the silence, so only the depth long uses that default.
// The writer is listed last, where the list gives no reason to wait for it.
func silenceDSN(t *testing.T, c deployment) string {
	servers := c.members()
	slices.Reverse(servers)
	if longtest.AtLeast(t, longtest.Long) {
		return dsn(servers, "writer_order=identity")
	}
	return dsn(servers, "writer_order=identity", "failover_delay=30s")
}

// proxyFor starts a proxy for one server, and puts it in that server's place in a DSN.
func proxyFor(t testing.TB, s *server, dsn string) (*faultproxy.Proxy, string) {
	config, err := faultproxy.TCP(s.Addr())
	require.NoError(t, err)
	proxy, err := faultproxy.Start(config)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, proxy.Close()) })
	return proxy, strings.Replace(dsn, s.Addr(), proxy.Addr().String(), 1)
}

func writerStalls(t *testing.T, c deployment) {
	writer := c.members()[0]
	s := startService(t, c, writer, silenceDSN(t, c))
	for range 4 {
		require.NoError(t, writer.Freeze())
		longtest.Elapse(t, 500*time.Millisecond)
		require.NoError(t, writer.Thaw())
		s.awaitWrites(t)
	}
	s.finish(t).assertUnharmed(t)
}

func onePathStalls(t *testing.T, c deployment) {
	writer := c.members()[0]
	path, proxied := proxyFor(t, writer, silenceDSN(t, c))
	s := startService(t, c, writer, silenceDSN(t, c))
	s.start(t, 0, proxied)
	s.awaitWrites(t)
	thaw := path.Freeze()
	longtest.Elapse(t, time.Second)
	thaw()
	s.finish(t).assertUnharmed(t)
}

// withSlowLogins returns a DSN whose logins on one server are delayed.
func withSlowLogins(t testing.TB, s *server, dsn string, delay time.Duration) string {
	path, proxied := proxyFor(t, s, dsn)
	path.MustAdd(faultproxy.Rule{Direction: faultproxy.ToServer, Type: faultproxy.Startup, Times: -1, Action: faultproxy.Delay, Delay: delay})
	return proxied
}

func newInstanceLogsInSlowly(t *testing.T, c deployment) {
	writer := c.members()[0]
	proxied := withSlowLogins(t, writer, silenceDSN(t, c), 1100*time.Millisecond)
	s := startService(t, c, writer, silenceDSN(t, c))
	s.start(t, 0, proxied)
	s.finish(t).assertUnharmed(t)
}

func newInstanceIsFar(t *testing.T, c deployment) {
	const roundTrip = 150 * time.Millisecond
	writer := c.members()[0]
	path, proxied := proxyFor(t, writer, silenceDSN(t, c))
	path.SetLatency(faultproxy.ToServer, roundTrip/2)
	path.SetLatency(faultproxy.ToClient, roundTrip/2)
	s := startService(t, c, writer, silenceDSN(t, c))
	s.start(t, 0, proxied)
	s.finish(t).assertUnharmed(t)
}

// occupy runs n transactions at once on an instance, each for some time. They may fail.
func occupy(t *testing.T, in *instance, n int, d time.Duration) (wait func()) {
	var all sync.WaitGroup
	for range n {
		all.Go(func() { // ends with the transaction
			if tx, err := in.db.BeginTx(t.Context(), nil); err == nil {
				_, _ = tx.ExecContext(t.Context(), "select")
				_, _ = tx.ExecContext(t.Context(), "select pg_sleep($1)", d.Seconds())
				_ = tx.Rollback()
			}
		})
	}
	t.Cleanup(all.Wait)
	return all.Wait
}

func sessionsAreTerminated(t *testing.T, c deployment) {
	const sleeping = " from pg_stat_activity where usename = 'app' and wait_event = 'PgSleep'"
	writer := c.members()[0]
	s := startService(t, c, writer, dsn(c.members()))
	for _, in := range s.instances {
		wait := occupy(t, in, 2, hangTimeout)
		writer.await(t, "select count(*) = 2"+sleeping)
		writer.exec(t, "select pg_terminate_backend(pid)"+sleeping)
		wait()
		s.awaitWrites(t)
	}
	s.finish(t).assertUnharmed(t)
}

// refusalDuration is longer than the default failover_delay, which must not apply to a server that answers.
const refusalDuration = 5 * time.Second

// assertOnlyRefused checks that the data is right, and that each error names the writer and its refusal.
func assertOnlyRefused(t *testing.T, r result, writer *server, sqlstate string) {
	t.Helper()
	assert.Zero(t, r.damage, "lost updates or orphans")
	for _, err := range r.errs {
		require.ErrorContains(t, err, writer.Addr())
		require.ErrorContains(t, err, "SQLSTATE "+sqlstate)
	}
}

func passwordChanges(t *testing.T, c deployment) {
	const burst = 8 // more than the open connections, so that the instance must log in
	writer := c.members()[0]
	s := startService(t, c, writer, dsn(c.members()))
	allow := c.denyLogins(t, writer)
	wait := occupy(t, s.instances[0], burst, 200*time.Millisecond)
	longtest.Elapse(t, refusalDuration)
	allow()
	wait()
	assertOnlyRefused(t, s.finish(t), writer, "28")
}

// The new instance can't learn the writer's identity. It waits because the writer is listed first.
func newInstanceIsDenied(t *testing.T, c deployment) {
	writer := c.members()[0]
	s := startService(t, c, writer, dsn(c.members()))
	allow := c.denyLogins(t, writer)
	s.start(t, 0, dsn(c.members()))
	longtest.Elapse(t, refusalDuration)
	allow()
	assertOnlyRefused(t, s.finish(t), writer, "28")
}

const fixedPoolSize = 3

// startWithinLimit starts one instance after another, on a writer that allows them a number of sessions.
func startWithinLimit(t *testing.T, c deployment, limit int) *service {
	writer := c.members()[0]
	s := newService(t, c, writer)
	writer.exec(t, fmt.Sprint("alter role app connection limit ", limit))
	t.Cleanup(func() { writer.exec(t, "alter role app connection limit -1") })
	for i := range s.instances {
		s.start(t, i, dsn(c.members(), fmt.Sprint("max_conns_per_node=", fixedPoolSize), fmt.Sprint("min_idle=", fixedPoolSize)))
		if i < instanceCount-1 {
			writer.await(t, "select count(*) >= $1 from pg_stat_activity where application_name like $2", fixedPoolSize, applicationName(i)+"%")
		}
	}
	return s
}

// The writer has room for all pools and their probers, and for no other session.
func poolsFitExactly(t *testing.T, c deployment) {
	s := startWithinLimit(t, c, instanceCount*(fixedPoolSize+1))
	s.awaitWrites(t)
	s.finish(t).assertUnharmed(t)
}

// The last instance may get no session. It must wait for one, and write nowhere else.
func poolsFitWithoutProbers(t *testing.T, c deployment) {
	writer := c.members()[0]
	s := startWithinLimit(t, c, instanceCount*fixedPoolSize)
	longtest.Elapse(t, refusalDuration)
	writer.exec(t, "alter role app connection limit -1")
	s.finish(t).assertUnharmed(t)
}
