package failover

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// fault takes away a server that no manager looks after.
type fault struct {
	name       string
	begin, end func(*pgtest.Server) error
}

var faults = []fault{
	{"shutdown", (*pgtest.Server).Stop, (*pgtest.Server).Restart},
	{"kill", (*pgtest.Server).Kill, (*pgtest.Server).Restart},
	{"freeze", (*pgtest.Server).Freeze, (*pgtest.Server).Thaw},
}

// play begins the fault while every program waits for the answer to a COMMIT, and ends it
// when meanwhile returns. A thawed server goes on with those commits.
func (f fault) play(t *testing.T, s *pgtest.Server, all banks, meanwhile func()) {
	db := direct(t, s.Addr())
	exec(t, db, "create function hold() returns trigger language plpgsql as 'begin perform pg_advisory_xact_lock_shared(1); return null; end'")
	for _, b := range all {
		exec(t, db, "create constraint trigger hold after insert on "+b.config.Table+"_ledger initially deferred for each row execute function hold()")
	}
	holder, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer holder.Close() // ends the session, and so its lock
	_, err = holder.ExecContext(t.Context(), "select pg_advisory_lock(1)")
	require.NoError(t, err)
	all.awaitAll(t, db, "advisory")

	require.NoError(t, f.begin(s))
	meanwhile()
	require.NoError(t, f.end(s))
}

// outage is longer than the driver takes to give up a frozen node.
const outage = 3 * time.Second

// TestOneServer takes the only server away for some seconds.
func TestOneServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, fault := range faults {
		t.Run(fault.name, func(t *testing.T) {
			t.Parallel()
			s := pgtest.Start(t, pgtest.Options{})
			db := direct(t, s.Addr())
			installFence(t, db)
			all := openBanks(t, append(fences(s.Addr()), pgx("pgx", s.Addr())), db)
			all.run(t, func() { fault.play(t, s, all, func() { longtest.Elapse(t, outage) }) })
			all.judge(t, db)
		})
	}
}
