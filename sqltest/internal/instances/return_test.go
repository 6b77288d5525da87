package instances

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// The first writer returns, and stays 40 s behind for longer than a minute.
func TestWriterReturnsBehind(t *testing.T) {
	const lag, lagDuration = 40 * time.Second, 70 * time.Second
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	m := startPglogical(t)
	m.install(t)
	setReadOnly(t, m.members()[2]) // or it may win the election, if it has confirmed more
	first, second := m.members()[0], m.members()[1]
	s := startService(t, m, first, dsn(m.members(), failoverKeys...))
	m.delayApply(t, first, lag)
	s.move(t, second, func() { require.NoError(t, first.Stop()) })
	longtest.Elapse(t, lag)
	require.NoError(t, first.Restart())
	longtest.Elapse(t, lagDuration)
	s.move(t, first, func() { m.delayApply(t, first, 0) })
	assert.Zero(t, s.finish(t).damage, "lost updates") // the shutdown may fail a call
}

// The others haven't received the last WAL of a node that was down, which is no lag of theirs. Their
// subscriptions often reconnect only long after its return.
func TestReserveRestartsWithMaxLag(t *testing.T) {
	const maxLag = 10 * time.Second
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	m := startPglogical(t)
	s := startService(t, m, m.members()[0], dsn(m.members(), "max_lag="+maxLag.String()))
	for i, stop := range []func(*server) error{(*server).Stop, (*server).Kill} {
		reserve := m.members()[1+i]
		require.NoError(t, stop(reserve))
		longtest.Elapse(t, maxLag*3/2)
		require.NoError(t, reserve.Restart())
		longtest.Elapse(t, maxLag*3/2)
		m.awaitReplication(t)
	}
	s.finish(t).assertUnharmed(t)
}

// A server whose backend is killed ends all sessions and recovers, but keeps its start time.
func TestReserveRestartsItselfWithMaxLag(t *testing.T) {
	const maxLag = 2 * time.Second
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	m := startPglogical(t)
	writer, reserve := m.members()[0], m.members()[1]
	restart(t, m, writer) // so the reserve has the earlier start time
	all := dsn(m.members(), "max_lag="+maxLag.String())
	s := startService(t, m, writer, all)
	reserve.killBackend(t)
	longtest.Elapse(t, 2*maxLag)
	s.start(t, 0, all)
	longtest.Elapse(t, 3*maxLag)
	m.awaitReplication(t)
	s.finish(t).assertUnharmed(t)
}

// killBackend kills the process of one session.
func (s *server) killBackend(t testing.TB) {
	conn, err := s.admin.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	var pid int
	require.NoError(t, conn.QueryRowContext(t.Context(), "select pg_backend_pid()").Scan(&pid))
	process, err := os.FindProcess(pid)
	require.NoError(t, err)
	require.NoError(t, process.Kill())
}

const uptimeOrder = "writer_order=uptime"

// The server that returns would be the writer by its identity, and by the list.
func TestUptimeWhenAServerReturns(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	onBoth(t, func(t *testing.T, c deployment) {
		returning, all := c.members()[0], dsn(c.members(), c.advisedKey(), uptimeOrder)
		s := startService(t, c, byUptime(t, c.members())[0], all)
		next := byUptime(t, without(c.members(), returning))[0]
		handOver(t, s, next)
		restart(t, c, returning)
		setWritable(t, c.members()...)

		require.NoError(t, returning.Stop())
		s.start(t, 0, all)
		s.awaitWrites(t)
		require.NoError(t, returning.Restart())
		s.start(t, 1, all)
		c.awaitReplication(t)
		s.rollOut(t, all)
		s.finish(t).assertUnharmed(t)
	})
}

func TestUptimeWhenAServerJoins(t *testing.T) {
	onBoth(t, func(t *testing.T, c deployment) {
		writer := byUptime(t, c.members())[0]
		s := startService(t, c, writer, dsn(c.members(), c.advisedKey(), uptimeOrder))
		s.start(t, 1, dsn(c.members(), c.advisedKey(), uptimeOrder, "discover=sql", "discover_interval=200ms"))
		spare := c.startSpare(t)
		all := dsn(append([]*server{spare}, c.members()...), c.advisedKey(), uptimeOrder)
		if _, isMesh := c.(*mesh); isMesh { // multimaster's spare is another cluster until it has joined
			s.start(t, 0, all)
		}
		c.join(t, spare, writer)
		s.rollOut(t, all)
		s.finish(t).assertUnharmed(t)
	})
}
