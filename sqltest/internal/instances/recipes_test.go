package instances

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// The tests in this file follow the recipes for multimaster in docs/guides/one-writer.md. They work on a mesh
// without the table too.

// setReadOnly makes servers read-only, and waits for the transactions that may still write.
func setReadOnly(t testing.TB, servers ...*server) {
	for _, s := range servers {
		setReadOnlyAtOnce(t, s)
		s.await(t, "select count(*) = 0 from pg_stat_activity where usename = 'app' and xact_start < $1", time.Now())
	}
}

func setReadOnlyAtOnce(t testing.TB, s *server) {
	drivertest.Control(t, s.Server, "alter system set default_transaction_read_only = on")
	s.reload(t)
}

func setWritable(t testing.TB, servers ...*server) {
	for _, s := range servers {
		drivertest.Control(t, s.Server, "alter system reset default_transaction_read_only")
		s.reload(t)
	}
}

// handOver moves the writes with a pause, in which no server takes them. All servers but the new
// writer stay read-only.
func handOver(t *testing.T, s *service, to *server) {
	from := s.writer
	setReadOnly(t, without(s.cluster.members(), from)...)
	longtest.Elapse(t, time.Second)
	s.move(t, to, func() {
		setReadOnly(t, from)
		s.cluster.awaitReplication(t)
		setWritable(t, to)
	})
}

// returnWait is the guide's wait after a server has caught up. By then every instance has seen it
// answer for 3 s, and has given it its place back.
const returnWait = 5 * time.Second

// restart restarts a server, and waits until it has caught up.
func restart(t *testing.T, c deployment, s *server) {
	require.NoError(t, s.Restart())
	c.awaitReplication(t)
	longtest.Elapse(t, returnWait)
}

func TestRollingRestart(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	onBoth(t, func(t *testing.T, c deployment) {
		first, second := c.members()[0], c.members()[1]
		s := startService(t, c, first, dsn(c.members(), c.advisedKey()))
		s.rollOut(t, dsn(c.members(), c.advisedKey())) // instances that start together also probe together
		for _, reserve := range c.members()[1:] {
			setReadOnly(t, reserve)
			restart(t, c, reserve)
			setWritable(t, reserve)
		}
		s.awaitWrites(t)
		c.awaitReplication(t)
		s.move(t, second, func() { setReadOnly(t, first) })
		restart(t, c, first)
		s.move(t, first, func() { setWritable(t, first) })
		r := s.finish(t)
		assert.Empty(t, r.errs)
		assert.LessOrEqual(t, r.damage, r.duringMoves, "only a move may do damage")
	})
}

func TestRestartWithHandovers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	onBoth(t, func(t *testing.T, c deployment) {
		first, second := c.members()[0], c.members()[1]
		s := startService(t, c, first, dsn(c.members(), c.advisedKey()))
		handOver(t, s, second)
		restart(t, c, first)
		handOver(t, s, first)
		setWritable(t, c.members()...)
		s.finish(t).assertUnharmed(t)
	})
}

func TestAddingAServer(t *testing.T) {
	onBoth(t, func(t *testing.T, c deployment) {
		writer := c.members()[0]
		s := startService(t, c, writer, dsn(c.members(), c.advisedKey()))
		spare := c.startSpare(t)
		c.join(t, spare, writer)
		setReadOnly(t, spare) // earlier, it would fail pglogical's initial copy
		s.rollOut(t, dsn(c.members(), c.advisedKey()))
		handOver(t, s, c.members()[0])
		setWritable(t, c.members()...)
		s.finish(t).assertUnharmed(t)
	})
}

func TestChangingWriterOrder(t *testing.T) {
	onBoth(t, func(t *testing.T, c deployment) {
		s := startService(t, c, c.members()[0], dsn(c.members(), c.advisedKey()))
		change := func(dsn string, writer *server) {
			handOver(t, s, writer)
			s.rollOut(t, dsn)
			setWritable(t, c.members()...)
			s.awaitWrites(t)
		}
		listed := c.members()
		slices.Reverse(listed)
		change(dsn(listed, c.advisedKey(), "writer_order=listed"), listed[0])
		change(dsn(listed, c.advisedKey(), uptimeOrder), byUptime(t, listed)[0])
		change(dsn(listed, c.advisedKey(), "writer_order=identity"), c.members()[0])
		s.finish(t).assertUnharmed(t)
	})
}

// After each 10 MB of WAL, multimaster's workers insert a row on every node. Unless their role is exempt
// from default_transaction_read_only, they fail, and all commits of the cluster hang.
func TestReadOnlyNodesApplySyncpoints(t *testing.T) {
	const megabytes = 25
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	m := startMultimaster(t)
	writer := m.members()[0]
	writer.exec(t, "create table ballast (id uuid primary key default gen_random_uuid(), filler text)")
	writer.exec(t, "grant all on ballast to app")
	s := startService(t, m, writer, dsn(m.members(), m.advisedKey()))
	setReadOnly(t, m.members()[1:]...)
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	for range megabytes {
		_, err := s.instances[0].db.ExecContext(ctx, "insert into ballast (filler) select repeat('x', 1000) from generate_series(1, 1000)")
		require.NoError(t, err)
	}
	s.finish(t).assertUnharmed(t)
}
