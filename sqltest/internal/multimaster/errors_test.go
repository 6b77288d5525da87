package multimaster

import (
	"context"
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func startWithTable(t *testing.T) *standIn {
	t.Parallel()
	s := startStandIn(t)
	s.exec(t, "create table t (v int)", "grant all on t to app",
		"create constraint trigger fault after insert on t initially deferred for each row execute function fault()")
	return s
}

// writes are the ways to insert one row.
var writes = map[string]func(context.Context, *sql.DB) error{
	"autocommit": func(ctx context.Context, db *sql.DB) error {
		_, err := db.ExecContext(ctx, "insert into t values ($1)", 1)
		return err
	},
	"RunTx": func(ctx context.Context, db *sql.DB) error {
		return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "insert into t values ($1)", 1)
			return err
		})
	},
}

func TestErrorsAtCommit(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	s := startWithTable(t)
	fatal := notOnlineAtCommit
	fatal.Severity, fatal.SeverityUnlocalized = "FATAL", "FATAL"
	canceled := pgproto3.ErrorResponse{Severity: "ERROR", Code: "57014", Message: "canceling statement due to statement timeout", Routine: "ProcessInterrupts"}
	for _, c := range []struct {
		fault      commitFault
		rolledBack bool
	}{
		{commitFault{ErrorResponse: notOnlineAtCommit}, true},
		{commitFault{ErrorResponse: fatal}, true},
		{commitFault{ErrorResponse: peerLost}, true},
		{commitFault{ErrorResponse: generationSwitch}, true},
		{commitFault{ErrorResponse: peerDeadlock}, true},
		{commitFault{ErrorResponse: peerDuplicate}, true},
		{commitFault{ErrorResponse: peerRefusal}, true},
		{commitFault{ErrorResponse: undecided}, false},
		{commitFault{ErrorResponse: notOnline}, false},
		{commitFault{ErrorResponse: canceled}, false},
		{commitFault{ErrorResponse: mtmError("XX000", "gather", "an error of a later version")}, false},
		{commitFault{ErrorResponse: peerDeadlock, warned: true}, false},
	} {
		for how, write := range writes {
			t.Run(fmt.Sprintf("%s %.40s/%s", c.fault.Code, c.fault.Message, how), func(t *testing.T) {
				run := func(db *sql.DB, end int) (rows string, err error) {
					s.exec(t, "truncate t")
					s.failCommit(t, c.fault, end)
					err = write(t.Context(), db)
					return drivertest.Control(t, s.admin, "select count(*) from t"), err
				}
				if c.rolledBack {
					rows, err := run(s.open(t), rollBack)
					require.NoError(t, err)
					assert.Equal(t, "1", rows)
					return
				}
				rows, err := run(s.open(t), commit)
				assert.Equal(t, driver.CommitSent, driver.OutcomeOf(err), err)
				assert.NotContains(t, err.Error(), "Citus")
				assert.Equal(t, "1", rows)

				fenced := s.open(t, "commit_fence=table")
				rows, err = run(fenced, commit)
				require.NoError(t, err)
				assert.Equal(t, "1", rows)
				if rows, err = run(fenced, rollBack); c.fault.warned || c.fault.Message == undecided.Message {
					require.NoError(t, err)
				}
				assert.Equal(t, map[driver.Outcome]string{driver.Committed: "1", driver.DefinitelyAborted: "0"}[driver.OutcomeOf(err)], rows)
			})
		}
	}
}

func TestNodeThatIsNotOnline(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	s := startWithTable(t)
	// The prober must not be the first to notice.
	db := s.open(t, "balancer=round_robin")
	write := func() string { return value(t, db, "insert into t values (1) returning "+portSQL) }
	require.Len(t, portsOf(write), 3)
	s.offline[1].Store(true)
	assert.NotContains(t, portsOf(write), portOf(s.addrs[1]))
	assert.Equal(t, fmt.Sprint(2*draws), value(t, db, "select count(*) from t"))
	node := drivertest.ClusterOf(t, db).Stats().Nodes[1]
	assert.False(t, node.GetsWrites || node.GetsReads)
	assert.LessOrEqual(t, node.Retries, int64(1))
	assert.Contains(t, node.Note, "not online")

	// A program that starts now doesn't take the node for plain PostgreSQL.
	late := openDB(t, "anywriter", s.dsn("commit_fence=table", "read_from=any"))
	require.NoError(t, writes["RunTx"](t.Context(), late))
	awaitStats(t, late, 1, func(n cluster.NodeStats) bool { return n.Reason == health.ReasonNotReady })
	s.offline[1].Store(false)
	awaitStats(t, late, 1, func(n cluster.NodeStats) bool { return n.GetsReads && n.Engine == "multimaster" })
}

func TestAllNodesOfflineForAMoment(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	s := startWithTable(t)
	db := s.openProbing(t)
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	_, err = conn.ExecContext(t.Context(), "set work_mem = '8MB'")
	require.NoError(t, err)

	for i := range s.offline {
		s.offline[i].Store(true)
	}
	errs := make(chan error)
	for _, write := range writes {
		go func() { errs <- write(context.Background(), db) }() // ends when the nodes are back
	}
	go func() { // ends when the nodes are back
		_, err := conn.ExecContext(context.Background(), "insert into t values (1)")
		errs <- err
	}()
	longtest.Elapse(t, 1500*time.Millisecond) // longer than work usually waits for a node
	for i := range s.offline {
		s.offline[i].Store(false)
	}
	for range len(writes) + 1 {
		assert.NoError(t, <-errs)
	}
	assert.Equal(t, "3", value(t, db, "select count(*) from t"))
	assert.Equal(t, "8MB", value(t, conn, "show work_mem"))
}

func TestOneAddressWithANodeThatIsNotOnline(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	s := startWithTable(t)
	db := s.behindOneAddress(t).openProbing(t, "commit_fence=table")
	for i := range s.offline { // one of them is the prober's
		s.offline[i].Store(true)
		errs := make(chan error)
		for range workers {
			go func() { errs <- writes["RunTx"](context.Background(), db) }() // ends with its write
		}
		for range workers {
			assert.NoError(t, <-errs)
		}
		s.offline[i].Store(false)
	}
	assert.Equal(t, fmt.Sprint(3*workers), value(t, db, "select count(*) from t"))
}

func TestLastingRejectionIsNotRetried(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	s := startWithTable(t)
	for _, code := range []string{"42P02", "25001"} {
		for how, write := range writes {
			// After an error of class 42 a cached statement is prepared again and gets one more attempt,
			// which the stand-in's fault doesn't last for. A new DB has no cached statement.
			db := s.open(t)
			s.failCommit(t, commitFault{ErrorResponse: mtmError(code, peerRefusal.Routine, "failed to prepare transaction MTM-2-612-1 at node 1")}, rollBack)
			err := write(t.Context(), db)
			drivertest.RequireState(t, err, code)
			assert.Equal(t, driver.DefinitelyAborted, driver.OutcomeOf(err), how)
		}
	}
}
