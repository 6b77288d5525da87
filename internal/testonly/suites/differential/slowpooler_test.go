package differential_test

import (
	"context"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// After a failover, the pool's first login at a slow pooler ends just before the prober finds the
// promoted server. That connection has no server yet, so the pool must keep it.
func TestFailoverKeepsNewConnectionToPooler(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	env := setup{servers: 2, targets: []target{thePrimary}, front: sessionSplitter, dialer: plainDialer}
	failover := disruption(func(e *environment) { e.promote(true) }, "the primary crashes, and its standby is promoted")
	requireNoViolation(t, env,
		pause(209*time.Millisecond), work(opWrite, opWrite, opWrite), setLoginTime(0, 15*time.Second), failover,
		work(slices.Repeat([]opKind{opRead, opWrite}, 12)...))
}

// A transaction holds the pooler's last server connection, while the program writes without a deadline.
func TestWaitForCrowdedPoolerEnds(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const never = 10 * time.Minute
	// The pooler looks as it does when its sessions wait for a lost server, so the write is held for outage_wait.
	const afterOutageWait = 152 * time.Second
	for name, c := range map[string]struct {
		queryWaitTimeout, crowdedFor time.Duration
		// failsWithin is 0 if the write must succeed.
		failsWithin time.Duration
	}{
		"short timeout":                   {300 * time.Millisecond, never, afterOutageWait},
		"short timeout, early release":    {300 * time.Millisecond, 40 * time.Second, 0},
		"default timeout":                 {2*time.Minute + 300*time.Millisecond, never, afterOutageWait},
		"default timeout, timely release": {2 * time.Minute, 110 * time.Second, 0},
		"no timeout, late release":        {never, 5 * time.Minute, 0},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				env := newEnvironment(t, setup{servers: 1, targets: []target{thePrimary}, front: transactionPooler, dialer: plainDialer})
				p := openAnywriter(t, env.dsn()+" min_idle=0", env.dial)
				tx, err := p.BeginTx(t.Context(), pgx.TxOptions{})
				require.NoError(t, err)
				_, err = tx.Exec(t.Context(), insertSQL, 1)
				require.NoError(t, err)
				defer func() { require.NoError(t, tx.Commit(t.Context())) }()
				env.addresses[0].pooler.exhaustPool(within(t, c.crowdedFor), c.queryWaitTimeout)

				began := time.Now()
				_, err = p.Exec(t.Context(), insertSQL, 2)
				if c.failsWithin == 0 {
					require.NoError(t, err)
					return
				}
				require.ErrorContains(t, err, "query_wait_timeout")
				require.Equal(t, cluster.NotSent, cluster.OutcomeOf(err))
				require.Less(t, time.Since(began), c.failsWithin)
			})
		})
	}
}

// Each request waits in the pooler's queue. A question about a drain would wait there too, and double a call's time.
func TestCallQueuesOnceAtABusyPooler(t *testing.T) {
	const queueTime, calls = 700 * time.Millisecond, 20
	synctest.Test(t, func(t *testing.T) {
		env := newEnvironment(t, setup{servers: 1, targets: []target{thePrimary}, front: transactionPooler, dialer: plainDialer})
		var isBusy atomic.Bool
		p := openAnywriter(t, env.dsn(), func(ctx context.Context, network, addr string) (net.Conn, error) {
			conn, err := env.dial(ctx, network, addr)
			if err != nil {
				return nil, err
			}
			return queuedConn{conn, &isBusy, queueTime}, nil
		})
		questions := func() (asked int) {
			for id := range calls {
				began := time.Now()
				_, err := p.Exec(t.Context(), insertSQL, id)
				require.NoError(t, err)
				asked += int(time.Since(began)/queueTime) - 1
			}
			return asked
		}
		questions()
		isBusy.Store(true)
		require.Less(t, questions(), calls/2, "further waits in the queue; the probes cause some")
	})
}

// queuedConn delays each request while isBusy is set.
type queuedConn struct {
	net.Conn
	isBusy *atomic.Bool
	delay  time.Duration
}

func (c queuedConn) Write(p []byte) (int, error) {
	if c.isBusy.Load() {
		virtualtime.Sleep(c.delay)
	}
	return c.Conn.Write(p)
}

// The pooler stays up, and only lets its clients wait, as it does when its server is silent.
func TestCloseEndsTheWaitForAPoolersSession(t *testing.T) {
	const closeAfter = 5 * time.Second
	synctest.Test(t, func(t *testing.T) {
		env := newEnvironment(t, setup{servers: 1, targets: []target{thePrimary}, front: transactionPooler, dialer: plainDialer})
		p := openAnywriter(t, env.dsn()+" min_idle=0", env.dial)
		tx, err := p.BeginTx(t.Context(), pgx.TxOptions{})
		require.NoError(t, err)
		_, err = tx.Exec(t.Context(), insertSQL, 1)
		require.NoError(t, err)
		defer func() { require.NoError(t, tx.Commit(t.Context())) }()
		env.addresses[0].pooler.exhaustPool(within(t, time.Minute), 2*time.Minute)

		time.AfterFunc(closeAfter, p.Close)
		began := time.Now()
		_, err = p.Exec(t.Context(), insertSQL, 2)
		require.ErrorIs(t, err, cluster.ErrClosed)
		require.WithinRange(t, time.Now(), began.Add(closeAfter), began.Add(closeAfter+time.Second))
	})
}
