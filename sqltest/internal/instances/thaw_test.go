package instances

import (
	"context"
	"database/sql"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// pausableCounter is a counter whose writes wait while pause is locked.
type pausableCounter struct {
	counter
	inTransaction bool
	pause         sync.RWMutex
}

func (c *pausableCounter) write(ctx context.Context, db *sql.DB, instance, round int) (port int, err error) {
	c.pause.RLock()
	defer c.pause.RUnlock()
	if !c.inTransaction {
		return c.counter.write(ctx, db, instance, round)
	}
	err = driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, raiseSQL, c.run, instance, round).Scan(&port)
	})
	return port, err
}

// TestThawedWriter shows a limit of a mesh. A statement that the driver has cut still waits in the
// frozen server's socket. The server runs it after the thaw, on a stale row, and its commit wins
// every conflict because it is the latest. No commit is under way when the server freezes, and the
// instances stop before the thaw, so nothing else can lose an update.
func TestThawedWriter(t *testing.T) {
	const freeze = 8 * time.Second
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	m := startPglogical(t)
	m.install(t)
	setReadOnly(t, m.members()[2]) // or it may win the election, if it has confirmed more
	first, second := m.members()[0], m.members()[1]
	for _, c := range []struct {
		name          string
		inTransaction bool
		// idle is how long the instances send nothing once the server is frozen.
		idle        time.Duration
		killed      bool
		lateCommits bool
	}{
		{name: "autocommit statements are cut", lateCommits: true},
		{name: "transactions are cut before COMMIT", inTransaction: true},
		{name: "nothing is cut", idle: 5 * time.Second},
		{name: "the server is killed instead", killed: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newService(t, m, second) // the last case has left the writes there
			work := &pausableCounter{counter: s.workload.(counter), inTransaction: c.inTransaction}
			s.workload = work
			s.move(t, first, func() { s.startAll(t, dsn(m.members(), failoverKeys...)) })
			s.move(t, second, func() {
				func() {
					work.pause.Lock()
					defer work.pause.Unlock()
					second.await(t, "select n = $1 from counters where run = $2", value[int](t, first, "select n from counters where run = $1", work.run), work.run)
					require.NoError(t, first.Freeze())
					longtest.Elapse(t, c.idle)
				}()
				longtest.Elapse(t, freeze-c.idle)
			})
			s.stop()
			thawed := time.Now()
			if c.killed {
				require.NoError(t, first.Kill())
				require.NoError(t, first.Restart())
			}
			require.NoError(t, first.Thaw())
			first.await(t, "select count(*) = 0 from pg_stat_activity where usename = 'app'")
			r := s.judge(t)
			late := value[int](t, first, "select count(*) from updates where at > $1", thawed)
			t.Logf("%d statements were committed after the thaw", late)
			if c.lateCommits {
				assert.LessOrEqual(t, late, len(r.errs), "each late commit was reported as unknown")
			} else {
				assert.Zero(t, late)
				assert.Zero(t, r.damage, "lost updates")
			}
		})
	}
}
