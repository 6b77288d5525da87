package client_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// outageWait is the default of outage_wait.
const outageWait = 150 * time.Second

// noPromotion is a PromoteAfter that outlasts a test.
const noPromotion = time.Hour

// failoverBed is a DB on a simulated writer and its replica. Its calls have no deadline.
type failoverBed struct {
	*testing.T
	sim *simnode.Sim
	db  *sql.DB
	// noBackend makes each dial behave like a proxy without a server: it accepts and closes.
	noBackend atomic.Bool
	// closed is set by a test that closes db.
	closed atomic.Bool
	// refusal, if set, is the error with which each login is answered.
	refusal atomic.Pointer[pgproto3.ErrorResponse]
}

func withReplica(t *testing.T, promoteAfter time.Duration, params string, test func(*failoverBed)) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 2, SingleWriter: true, InMemory: true, PromoteAfter: promoteAfter})
		b := &failoverBed{T: t, sim: sim}
		b.db = b.open(drivertest.WithParams(sim.DSN(), params))
		require.NoError(t, errorOnly(b.db.Exec("create table items (n int)")))
		virtualtime.Sleep(2 * time.Second) // an outage must not count from the pool's start
		test(b)
	})
}

func (b *failoverBed) open(dsn string) *sql.DB {
	config := drivertest.Config(b.T, dsn)
	config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if refusal := b.refusal.Load(); refusal != nil {
			return refusingConn(refusal), nil
		}
		conn, err := b.sim.Dial(ctx, network, addr)
		if err == nil && b.noBackend.Load() {
			return closedByPeer{conn}, nil
		}
		return conn, err
	}
	db := sql.OpenDB(driver.NewConnector(config))
	b.Cleanup(func() { require.NoError(b, db.Close()) })
	return db
}

// openOn opens a DB with one address.
func (b *failoverBed) openOn(node int, params ...string) *sql.DB {
	return b.open(drivertest.WithParams("postgres://postgres@"+b.sim.Node(node).Addr()+"/postgres?sslmode=disable", params...))
}

// refusingConn returns a connection whose peer answers the login with an error.
func refusingConn(refusal *pgproto3.ErrorResponse) net.Conn {
	client, server := net.Pipe()
	go func() { // ends with the login
		defer server.Close()
		backend := pgproto3.NewBackend(server, server)
		if _, err := backend.ReceiveStartupMessage(); err == nil {
			backend.Send(refusal)
			_ = backend.Flush() // the client may have left
		}
	}()
	return client
}

type closedByPeer struct{ net.Conn }

func (closedByPeer) Read([]byte) (int, error) { return 0, net.ErrClosed }

// kill kills nodes, and gives the pool the time to notice its broken connections.
func (b *failoverBed) kill(nodes ...int) {
	for _, n := range nodes {
		b.sim.Node(n).Kill()
	}
	virtualtime.Sleep(10 * time.Millisecond)
}

func (b *failoverBed) write() error {
	return inPlainTx(b.Context(), b.db, func(tx *sql.Tx) error { return errorOnly(tx.Exec(addItem)) })
}

func (b *failoverBed) read() error {
	return b.db.QueryRow("select count(*) from items").Scan(new(int))
}

// restartAfter starts a killed node again. The simulator's own start takes up to a second.
func (b *failoverBed) restartAfter(outage time.Duration, node int) {
	time.AfterFunc(outage, func() { assert.NoError(b, b.sim.Node(node).Start()) })
}

// isHeld checks that a call succeeds soon after an outage of the given length.
func (b *failoverBed) isHeld(outage time.Duration, call func() error) {
	b.Helper()
	began := time.Now()
	assert.NoError(b, call())
	assert.WithinRange(b, time.Now(), began.Add(outage-time.Second), began.Add(outage+5*time.Second))
}

// takes checks a call's error, and its duration to half a second.
func (b *failoverBed) takes(want time.Duration, wantErr error, call func() error) {
	b.Helper()
	began := time.Now()
	assert.ErrorIs(b, call(), wantErr)
	assert.InDelta(b, want.Seconds(), time.Since(began).Seconds(), 0.5)
}

func TestCallsWithoutDeadlineWaitForAFailover(t *testing.T) {
	const outage = 10 * time.Second
	t.Run("a replica answers", func(t *testing.T) {
		withReplica(t, outage, "", func(b *failoverBed) {
			b.kill(1)
			b.takes(outage, nil, b.write)
			require.Equal(b, 1, countItems(b.T, b.db))
		})
	})
	t.Run("the only server is restarting", func(t *testing.T) {
		withReplica(t, noPromotion, "", func(b *failoverBed) {
			b.db = b.openOn(1)
			require.NoError(b, b.write())
			resume, err := b.sim.Node(1).Drain(b.Context())
			require.NoError(b, err)
			time.AfterFunc(outage, resume)
			b.takes(outage, nil, b.write)
		})
	})
	t.Run("a proxy has no server", func(t *testing.T) {
		withReplica(t, noPromotion, "", func(b *failoverBed) {
			b.db = b.openOn(1)
			require.NoError(b, b.write())
			b.noBackend.Store(true)
			b.sim.Node(1).Reset()
			time.AfterFunc(outage, func() { b.noBackend.Store(false) })
			b.takes(outage, nil, b.write)
		})
	})
	for _, outage := range []time.Duration{5 * time.Second, 34 * time.Second} {
		t.Run("the only address refuses for "+outage.String(), func(t *testing.T) {
			withReplica(t, noPromotion, "", func(b *failoverBed) {
				b.db = b.openOn(1)
				require.NoError(b, b.write())
				b.kill(1)
				b.restartAfter(outage, 1)
				b.isHeld(outage, b.write)
			})
		})
	}
	t.Run("a DB for standbys has raised outage_wait", func(t *testing.T) {
		withReplica(t, noPromotion, "", func(b *failoverBed) {
			b.db = b.open(drivertest.WithParams(b.sim.DSN(), "target_session_attrs=standby", "outage_wait=1m"))
			require.NoError(b, b.read())
			b.kill(2)
			b.restartAfter(outage, 2)
			b.isHeld(outage, b.read)
		})
	})
	t.Run("the program starts meanwhile", func(t *testing.T) {
		withReplica(t, outage, "", func(b *failoverBed) {
			b.kill(1)
			b.db = b.open(b.sim.DSN())
			b.takes(outage, nil, b.write)
		})
	})
}

func TestTheWaitForAFailoverIsThePools(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	withReplica(t, noPromotion, "", func(b *failoverBed) {
		for range 2 { // each outage has its own time
			b.kill(1)
			var callers sync.WaitGroup
			for after, wait := range map[time.Duration]time.Duration{0: outageWait, outageWait - 10*time.Second: 10 * time.Second, outageWait + 10*time.Second: time.Second} {
				callers.Go(func() { // ends with its call
					virtualtime.Sleep(after)
					b.takes(wait, driver.ErrNoNode, b.write)
				})
			}
			callers.Wait()
			require.NoError(b, b.sim.Node(1).Start())
			virtualtime.Sleep(5 * time.Second)
			require.NoError(b, b.write())
		}
	})
}

func TestCallsThatDoNotWaitForAFailover(t *testing.T) {
	for name, c := range map[string]struct {
		params string
		test   func(*failoverBed)
	}{
		"Ping": {test: func(b *failoverBed) {
			b.kill(1)
			b.takes(time.Second, driver.ErrNoNode, b.db.Ping)
		}},
		"Ping of an acquired connection": {test: func(b *failoverBed) {
			conn, err := drivertest.ClusterOf(b.T, b.db).Acquire(b.Context())
			require.NoError(b, err)
			defer conn.Release()
			b.kill(1)
			b.takes(time.Second, driver.ErrNoNode, func() error { return conn.Ping(b.Context()) })
		}},
		"no node has worked yet": {test: func(b *failoverBed) {
			b.kill(1, 2)
			b.db = b.open(b.sim.DSN())
			b.takes(time.Second, driver.ErrNoNode, b.write)
		}},
		"a DB for standbys": {test: func(b *failoverBed) {
			b.db = b.open(drivertest.WithParams(b.sim.DSN(), "target_session_attrs=standby"))
			require.NoError(b, b.read())
			b.kill(2)
			b.takes(time.Second, driver.ErrNoNode, b.read)
		}},
		"outage_wait": {params: "outage_wait=1s", test: func(b *failoverBed) {
			b.kill(1)
			b.takes(time.Second, driver.ErrNoNode, b.write)
		}},
		"acquire_timeout": {params: "acquire_timeout=1s&outage_wait=1m", test: func(b *failoverBed) {
			b.kill(1)
			b.takes(time.Second, driver.ErrNoNode, b.write)
		}},
		"Ping of a silent node, with a deadline": {test: func(b *failoverBed) {
			b.db = b.openOn(1)
			require.NoError(b, b.write())
			symptoms["silent"](b)
			ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
			defer cancel()
			b.takes(time.Second, driver.ErrNoNode, func() error { return b.db.PingContext(ctx) })
		}},
		"WithNode": {test: func(b *failoverBed) {
			b.kill(1)
			ctx := driver.WithNode(b.Context(), b.sim.Node(1).Addr())
			b.takes(time.Second, driver.ErrNoNode, func() error { return errorOnly(b.db.ExecContext(ctx, addItem)) })
		}},
		"the list has only a replica": {test: func(b *failoverBed) {
			b.db = b.openOn(2)
			b.takes(time.Second, driver.ErrNoNode, b.write)
		}},
	} {
		t.Run(name, func(t *testing.T) { withReplica(t, noPromotion, c.params, c.test) })
	}
}

// symptoms has the ways in which the only server can be away. Each function returns once the pool has noticed.
var symptoms = map[string]func(*failoverBed){
	"refused": func(b *failoverBed) { b.kill(1) },
	"silent": func(b *failoverBed) {
		b.Cleanup(b.sim.Node(1).Freeze())
		virtualtime.Sleep(3 * time.Second)
	},
	"a proxy has no server": func(b *failoverBed) {
		b.noBackend.Store(true)
		b.kill(1)
	},
	"a pooler has no server": func(b *failoverBed) {
		b.refuseWith("08P01", "server login has been failing, cached error: connect failed (server_login_retry)")
	},
	"full":     func(b *failoverBed) { b.refuseWith("53300", "sorry, too many clients already") },
	"starting": func(b *failoverBed) { b.refuseWith("57P03", "the database system is starting up") },
}

// refuseWith ends the sessions of the first node, and has all logins refused.
func (b *failoverBed) refuseWith(code, message string) {
	b.refusal.Store(&pgproto3.ErrorResponse{Severity: "FATAL", Code: code, Message: message})
	b.kill(1)
}

func TestOutageWaitHoldsWhateverTheSymptom(t *testing.T) {
	for name, begin := range symptoms {
		t.Run(name, func(t *testing.T) {
			withReplica(t, noPromotion, "", func(b *failoverBed) {
				b.db = b.openOn(1, "outage_wait=7s")
				require.NoError(b, b.write())
				begin(b)
				var callers sync.WaitGroup
				for range 100 { // most of them wait in the queue, and never try the node
					callers.Go(func() { b.takes(7*time.Second, driver.ErrNoNode, b.write) }) // ends with outage_wait
				}
				callers.Wait()
				began := time.Now()
				require.ErrorContains(b, b.write(), "outage_wait=7s")
				require.Less(b, time.Since(began), 2*time.Second, "a later call of the same outage")
			})
		})
	}
}

func TestCloseEndsTheWaitForAnOutage(t *testing.T) {
	const closeAfter = 5 * time.Second
	calls := map[string]func(*failoverBed) error{
		"a write": (*failoverBed).write,
		"a write with a deadline": func(b *failoverBed) error {
			ctx, cancel := context.WithTimeout(b.Context(), time.Hour)
			defer cancel()
			return errorOnly(b.db.ExecContext(ctx, addItem))
		},
		"the Pool's Close": func(b *failoverBed) error {
			pool := drivertest.ClusterOf(b.T, b.db)
			time.AfterFunc(closeAfter-time.Millisecond, pool.Close)
			return errorOnly(pool.Exec(b.Context(), addItem))
		},
		"a DB on a Pool": func(b *failoverBed) error {
			db := driver.OpenDBFromPool(drivertest.ClusterOf(b.T, b.db))
			time.AfterFunc(closeAfter/2, func() { assert.NoError(b, db.Close()) })
			err := errorOnly(db.Exec(addItem))
			assert.False(b, b.closed.Load(), "the call has waited for the Pool's end")
			virtualtime.Sleep(closeAfter / 2)
			return err
		},
	}
	for symptom := range symptoms {
		for name, call := range calls {
			t.Run(symptom+"/"+name, func(t *testing.T) { closeDuring(t, symptom, closeAfter, call) })
		}
	}
	t.Run("silent/Ping", func(t *testing.T) {
		closeDuring(t, "silent", closeAfter, func(b *failoverBed) error { return b.db.Ping() })
	})
}

func closeDuring(t *testing.T, symptom string, after time.Duration, call func(*failoverBed) error) {
	withReplica(t, noPromotion, "", func(b *failoverBed) {
		b.db = b.openOn(1)
		require.NoError(b, b.write())
		symptoms[symptom](b)
		time.AfterFunc(after, func() {
			b.closed.Store(true)
			assert.NoError(b, b.db.Close())
		})
		b.takes(after, driver.ErrClosed, func() error { return call(b) })
	})
}

func TestDenialEndsTheWaitForAnOutage(t *testing.T) {
	const deniedAfter = 5 * time.Second
	for _, refusal := range []pgproto3.ErrorResponse{
		{Code: "28P01", Message: `password authentication failed for user "postgres"`},
		{Code: "3D000", Message: `database "postgres" does not exist`},
		{Code: "08P01", Message: `server login has been failing, cached error: password authentication failed for user "postgres" (server_login_retry)`},
		{Code: "08P01", Message: `server login has been failing, cached error: database "postgres" does not exist (server_login_retry)`},
	} {
		t.Run(refusal.Message, func(t *testing.T) {
			withReplica(t, noPromotion, "", func(b *failoverBed) {
				b.db = b.openOn(1)
				require.NoError(b, b.write())
				symptoms["starting"](b)
				refusal.Severity = "FATAL"
				time.AfterFunc(deniedAfter, func() { b.refusal.Store(&refusal) })
				began := time.Now()
				require.ErrorContains(b, b.write(), refusal.Message)
				require.WithinRange(b, time.Now(), began.Add(deniedAfter), began.Add(deniedAfter+2*time.Second))
			})
		})
	}
}

func TestSlowLoginAfterASleepOutlastsOutageWait(t *testing.T) {
	const loginTime = 5 * time.Second
	withReplica(t, noPromotion, "", func(b *failoverBed) {
		b.db = b.openOn(1, "outage_wait=1s", "min_idle=0")
		require.NoError(b, b.write())
		virtualtime.Sleep(5 * time.Second) // the pool closes its connections
		time.AfterFunc(loginTime, b.sim.Node(1).Freeze())
		b.isHeld(loginTime, b.write)
	})
}

func TestOutdatedDenialEndsNoWait(t *testing.T) {
	const outage = 10 * time.Second
	withReplica(t, noPromotion, "", func(b *failoverBed) {
		b.db = b.openOn(1)
		require.NoError(b, b.write())
		b.refuseWith("28P01", "password authentication failed")
		require.ErrorContains(b, b.write(), "28P01")
		symptoms["starting"](b)
		time.AfterFunc(outage, func() { b.refusal.Store(nil) })
		b.restartAfter(outage, 1)
		b.isHeld(outage, b.write)
	})
}

// No call sees the first outage end. The probes do, unless the pool has stopped them.
func TestEachOutageHasItsOwnWait(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		listsReplica  bool
		params        string
		outage, pause time.Duration
	}{
		"the probes go on":        {listsReplica: true, outage: 5 * time.Second, pause: 200 * time.Second},
		"the pool rests":          {outage: 100 * time.Second, pause: 200 * time.Second},
		"the pool sleeps":         {params: "min_idle=0", outage: 10 * time.Second, pause: 200 * time.Second},
		"the pool sleeps briefly": {params: "min_idle=0", outage: 10 * time.Second, pause: 145 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			withReplica(t, noPromotion, "", func(b *failoverBed) {
				if !c.listsReplica {
					b.db = b.openOn(1, c.params)
				}
				require.NoError(b, b.write())
				b.kill(1)
				b.restartAfter(c.outage, 1)
				require.ErrorIs(b, errorOnly(b.db.ExecContext(drivertest.Briefly(b), addItem)), driver.ErrNoNode)
				virtualtime.Sleep(c.pause)
				b.kill(1)
				b.restartAfter(30*time.Second, 1)
				b.isHeld(30*time.Second, b.write)
			})
		})
	}
}

func TestHeldCallsAreLimited(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const maxHeld = 10_000
	withReplica(t, noPromotion, "", func(b *failoverBed) {
		pool := drivertest.ClusterOf(b.T, b.db)
		read := func(ctx context.Context) error { return errorOnly(pool.Exec(ctx, "select 1")) }
		b.kill(1)
		virtualtime.Sleep(time.Second)
		var callers sync.WaitGroup
		for range maxHeld {
			callers.Go(func() { assert.NoError(b, read(b.Context())) }) // ends with the outage
		}
		synctest.Wait()
		b.takes(0, driver.ErrNoNode, func() error {
			err := read(b.Context())
			assert.ErrorContains(b, err, "10000 calls already wait")
			return err
		})
		b.restartAfter(2*time.Second, 1)
		ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
		defer cancel()
		assert.NoError(b, read(ctx), "a call with a deadline waits")
		callers.Wait()
	})
}

// Just after an outage the queue moves slowly, so its estimate of the wait is far too high.
func TestShortCallAfterAnOutageIsNotShed(t *testing.T) {
	const conns, coldTime = 2, 1200 * time.Millisecond // the first statement of each connection takes that long
	withReplica(t, noPromotion, "", func(b *failoverBed) {
		b.db = b.openOn(1, "acquire_timeout=60s", fmt.Sprint("max_conns_per_node=", conns))
		require.NoError(b, b.write())
		b.kill(1)
		b.restartAfter(10*time.Second, 1)
		var callers sync.WaitGroup
		recovered := make(chan struct{})
		markRecovered := sync.OnceFunc(func() { close(recovered) })
		for i := range 100 {
			takes := time.Millisecond
			if i < conns {
				takes += coldTime
			}
			callers.Go(func() { // ends with the outage
				defer markRecovered()
				assert.NoError(b, errorOnly(b.db.Exec("select pg_sleep($1)", takes.Seconds())))
			})
			synctest.Wait()
		}
		<-recovered
		virtualtime.Sleep(5 * time.Millisecond) // the next calls have had their turn
		ctx, cancel := context.WithTimeout(b.Context(), 2*time.Second)
		defer cancel()
		assert.NoError(b, errorOnly(b.db.ExecContext(ctx, addItem)))
		callers.Wait()
	})
}

func TestResolverWaitsForAFailover(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const outage = 10 * time.Second
	for name, c := range map[string]struct {
		params                      string
		promoteAfter, cancel, close time.Duration
		killed                      []int
		want                        driver.Outcome
		took                        time.Duration
	}{
		"a promotion":        {promoteAfter: outage, killed: []int{1}, want: driver.Committed, took: outage},
		"no promotion":       {promoteAfter: noPromotion, killed: []int{1}, want: driver.CommitSent, took: outageWait},
		"every node refuses": {params: "&outage_wait=20s", promoteAfter: outage, killed: []int{1, 2}, want: driver.CommitSent, took: 20 * time.Second},
		"cancelled":          {promoteAfter: outage, killed: []int{1}, cancel: 6 * time.Second, want: driver.CommitSent, took: 6 * time.Second},
		"Close":              {promoteAfter: outage, killed: []int{1}, close: time.Second, want: driver.CommitSent, took: 3 * time.Second},
		"the key is set": {
			params: "&fence_resolve_timeout=2s", promoteAfter: outage, killed: []int{1}, want: driver.CommitSent, took: 2 * time.Second,
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReplica(t, c.promoteAfter, "", func(b *failoverBed) {
				dsn := drivertest.WithParams(b.sim.DSN(), "commit_fence=table") + c.params
				config := drivertest.Config(b.T, dsn)
				config.DialFunc = b.sim.Dial
				require.NoError(b, cluster.InstallFence(b.Context(), config))
				var cutAtCommit atomic.Bool
				config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
					conn, err := b.sim.Dial(ctx, network, addr)
					if err != nil {
						return nil, err
					}
					return responseHook{conn, func(response string) bool {
						lost := strings.Contains(response, "COMMIT") && cutAtCommit.CompareAndSwap(true, false)
						if lost {
							b.kill(c.killed...)
						}
						return lost
					}}, nil
				}
				pool, err := cluster.Open(b.Context(), config)
				require.NoError(b, err)
				defer pool.Close()
				ctx, cancel := context.WithCancel(b.Context())
				defer cancel()
				if c.cancel > 0 {
					defer time.AfterFunc(c.cancel, cancel).Stop()
				}
				if c.close > 0 {
					defer time.AfterFunc(c.close, pool.Close).Stop()
				}
				began := time.Now()
				err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
					defer cutAtCommit.Store(true)
					return errorOnly(tx.Exec(ctx, addItem))
				})
				assert.Equal(b, c.want, driver.OutcomeOf(err), "%v", err)
				assert.InDelta(b, c.took.Seconds(), time.Since(began).Seconds(), 0.5)
			})
		})
	}
}

// responseHook is a connection that breaks instead of delivering a response for which lose returns true.
type responseHook struct {
	net.Conn
	lose func(response string) bool
}

func (c responseHook) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.lose(string(p[:n])) {
		return 0, net.ErrClosed
	}
	return n, err
}
