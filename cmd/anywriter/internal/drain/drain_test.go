package drain

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience only guards against a hang.
const patience = time.Minute

// operator drains a server of its own, and records the lines of progress.
type operator struct {
	t      *testing.T
	server *pgtest.Server

	mu    sync.Mutex
	lines []string
}

func newOperator(t *testing.T, settings map[string]string) *operator {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	return &operator{t: t, server: pgtest.Start(t, pgtest.Options{Settings: settings})}
}

// config returns a drain without a notable notice, and forgets the earlier lines.
func (o *operator) config(dsns ...string) Config {
	parsed, err := cluster.ParseConfig(dsns...)
	require.NoError(o.t, err)
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lines = nil
	return Config{Cluster: parsed, Notice: time.Millisecond, Wait: patience, Limit: 2 * patience, Timeout: patience, Progress: o.print}
}

func (o *operator) print(format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.lines = append(o.lines, fmt.Sprintf(format, args...))
}

func (o *operator) output() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	return strings.Join(o.lines, "\n")
}

func (o *operator) awaitOutput(text string) {
	o.t.Helper()
	require.Eventually(o.t, func() bool { return strings.Contains(o.output(), text) }, patience, 5*time.Millisecond, text)
}

func (o *operator) begin(c Config) *Drain {
	o.t.Helper()
	d, err := Begin(o.t.Context(), c)
	require.NoError(o.t, err)
	return d
}

func (o *operator) connect(s *pgtest.Server) *pgconn.PgConn {
	conn, err := pgconn.Connect(o.t.Context(), s.DSN())
	require.NoError(o.t, err)
	o.t.Cleanup(func() { _ = conn.Close(context.Background()) })
	return conn
}

// execOn returns the first value of the last result.
func (o *operator) execOn(s *pgtest.Server, sql string) string {
	o.t.Helper()
	conn := o.connect(s)
	defer conn.Close(o.t.Context())
	results, err := conn.Exec(o.t.Context(), sql).ReadAll()
	require.NoError(o.t, err, sql)
	if rows := results[len(results)-1].Rows; len(rows) > 0 {
		return string(rows[0][0])
	}
	return ""
}

func (o *operator) exec(sql string) string { return o.execOn(o.server, sql) }

func (o *operator) isDraining(s *pgtest.Server) bool {
	return o.execOn(s, "select count(*) from pg_replication_slots where slot_name = 'anywriter_drain' and temporary") == "1"
}

func TestTheSlotLastsAsLongAsTheProgram(t *testing.T) {
	o := newOperator(t, nil)
	standby := o.server.Standby(t)
	list := []string{standby.DSN(), "postgres://postgres@" + pgtest.ReserveAddr(t) + "/postgres?sslmode=disable", o.server.DSN()}
	for host, drained := range map[string]*pgtest.Server{"": o.server, standby.Addr(): standby} {
		c := o.config(list...)
		c.Host = host
		o.begin(c).Hold(func() {
			require.Equal(t, drained == o.server, o.isDraining(o.server))
			require.Equal(t, drained == standby, o.isDraining(standby))
		})
		require.False(t, o.isDraining(drained))
		require.Contains(t, o.output(), drained.Addr()+" hasn't stopped, and gets work again")
	}
	require.Contains(t, o.server.Log(), "checkpoint starting: immediate force wait")

	_, err := Begin(t.Context(), o.config(list[:2]...))
	require.ErrorContains(t, err, "found no primary")
	require.ErrorContains(t, err, "refused")
}

func TestTheWaitForTransactions(t *testing.T) {
	o := newOperator(t, nil)
	client := o.connect(o.server)
	require.NoError(t, client.Exec(t.Context(), "begin; select 'a secret'").Close())
	process := fmt.Sprintf("process %d (role postgres", client.PID())

	c := o.config(o.server.DSN())
	c.Wait = 0
	o.begin(c).Hold(func() { require.True(t, o.isDraining(o.server)) })
	require.Contains(t, o.output(), "--wait (0s) has ended, and a shutdown will cut the open transactions, the oldest in "+process)

	c = o.config(o.server.DSN())
	c.Progress = func(format string, args ...any) {
		if o.print(format, args...); strings.Contains(o.output(), "waiting for open transactions, the oldest in "+process) {
			require.NoError(t, client.Exec(t.Context(), "rollback").Close())
		}
	}
	o.begin(c).Hold(func() { require.EqualValues(t, 'I', client.TxStatus()) })
	require.NotContains(t, o.output(), "warning")
	require.NotContains(t, o.output(), "secret")
}

func TestADrainThatEndsEarlyRunsNoProgram(t *testing.T) {
	o := newOperator(t, nil)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	for want, disturb := range map[string]func(){
		"interrupted": interrupt,
		"57P01":       func() { o.exec("select pg_terminate_backend(active_pid, 60000) from pg_replication_slots") },
	} {
		c := o.config(o.server.DSN())
		c.Progress = func(format string, _ ...any) {
			if strings.Contains(format, "is draining") {
				disturb()
			}
		}
		parent := t.Context()
		if want == "interrupted" {
			parent, c.Notice = ctx, patience
		}
		_, err := Begin(parent, c)
		require.ErrorContains(t, err, "the program didn't run")
		require.ErrorContains(t, err, want)
		require.False(t, o.isDraining(o.server))
	}

	// An error ends the slot, but not the session.
	d := &Drain{config: o.config(o.server.DSN())}
	d.config.Progress = func(format string, _ ...any) {
		if strings.Contains(format, "is draining") {
			require.Error(t, d.server.Exec(t.Context(), "select 1 / 0"))
		}
	}
	require.NoError(t, d.connect(t.Context()))
	defer d.end()
	require.ErrorContains(t, d.begin(t.Context()), "has dropped the slot anywriter_drain")
}

// shortLimit lets Begin finish on a busy machine.
const shortLimit = 3 * time.Second

func TestTheLimitEndsTheDrain(t *testing.T) {
	o := newOperator(t, nil)
	c := o.config(o.server.DSN())
	c.Limit = shortLimit
	o.begin(c).Hold(func() {
		o.awaitOutput("--limit (3s) has ended before " + o.server.Addr() + " stopped")
		o.awaitNoDrain()
	})
}

func TestTheLimitEndsTheWaitForTheCheckpoint(t *testing.T) {
	o := newOperator(t, nil)
	c := o.config(o.server.DSN())
	c.Limit = 100 * time.Millisecond
	c.Progress = func(string, ...any) { require.NoError(t, o.server.Freeze()) }
	ctx, cancel := context.WithTimeout(t.Context(), patience/4)
	defer cancel()
	_, err := Begin(ctx, c)
	require.NoError(t, o.server.Thaw())
	require.ErrorContains(t, err, "nothing was drained, and the program didn't run: the checkpoint on "+o.server.Addr()+" has taken longer than --limit")
}

func TestTheServerEndsTheDrainOfAFrozenCommand(t *testing.T) {
	o := newOperator(t, nil)
	c := o.config(o.server.DSN())
	c.Limit = shortLimit
	d := o.begin(c)
	o.awaitNoDrain()
	d.Hold(func() { o.awaitOutput("--limit (3s) has ended before") })
}

func (o *operator) awaitNoDrain() {
	o.t.Helper()
	for deadline, ticks := time.Now().Add(patience), time.Tick(50*time.Millisecond); o.isDraining(o.server); {
		require.True(o.t, (<-ticks).Before(deadline), "the slot stays")
	}
}

func TestTheServerStopsDuringTheProgram(t *testing.T) {
	o := newOperator(t, nil)
	for _, stop := range []func() error{o.server.Stop, o.server.Kill} {
		o.begin(o.config(o.server.DSN())).Hold(func() {
			require.NoError(t, stop())
			o.awaitOutput("the drain has ended with its session")
			require.NoError(t, o.server.Restart())
			require.False(t, o.isDraining(o.server))
		})
		require.NotContains(t, o.output(), "warning")
	}
}

func TestTheTimeoutsOfTheRoleDontEndTheDrain(t *testing.T) {
	o := newOperator(t, nil)
	const roleTimeout = time.Second
	o.exec("create role operator login superuser; alter role operator set default_transaction_read_only = on")
	timeouts := []string{"statement_timeout", "idle_session_timeout", "idle_in_transaction_session_timeout"}
	if o.server.Major() >= 17 {
		timeouts = append(timeouts, "transaction_timeout")
	}
	for _, name := range timeouts {
		o.exec(fmt.Sprintf("alter role operator set %s = %d", name, roleTimeout.Milliseconds()))
	}
	c := o.config(o.server.DSN() + "&user=operator")
	c.Notice = roleTimeout * 5 / 4
	d := o.begin(c)
	require.NoError(t, d.server.Exec(t.Context(), "select pg_sleep($1)", c.Notice.Seconds()), "a checkpoint can take as long")
	d.Hold(func() {
		o.exec(fmt.Sprintf("select pg_sleep(%f)", c.Notice.Seconds()))
		require.True(t, o.isDraining(o.server))
	})
}
