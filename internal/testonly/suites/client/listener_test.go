package client_test

import (
	"bytes"
	"context"
	"database/sql"
	sqldriver "database/sql/driver"
	"errors"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgconn/ctxwatch"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// listenerFixture is a DB on a simulated cluster, in virtual time.
type listenerFixture struct {
	sim      *simnode.Sim
	db       *sql.DB
	warnings chan string
}

func inListenerFixture(t *testing.T, name string, config simnode.Config, test func(*testing.T, *listenerFixture)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			config.InMemory, config.Latency = true, 100*time.Microsecond
			f := &listenerFixture{sim: drivertest.StartSim(t, config), warnings: make(chan string, 1000)}
			f.open(t, f.sim.DSN())
			test(t, f)
		})
	})
}

func (f *listenerFixture) config(t *testing.T, dsn string) driver.Config {
	config := drivertest.Config(t, dsn)
	config.DialFunc, config.Events.Warned = f.sim.Dial, func(message string) { f.warnings <- message }
	return config
}

// open replaces the fixture's DB.
func (f *listenerFixture) open(t *testing.T, dsn string) {
	longtest.CheckClock(t)
	f.use(t, sql.OpenDB(driver.NewConnector(f.config(t, dsn))))
}

func (f *listenerFixture) use(t *testing.T, db *sql.DB) {
	f.db = db
	t.Cleanup(func() { require.NoError(t, db.Close()) })
}

// listen starts a listener, and waits until it has connected.
func (f *listenerFixture) listen(t *testing.T) *drivertest.Listening {
	t.Helper()
	l := drivertest.StartListener(t.Context(), t, f.db)
	require.Equal(t, "connected", l.Next(t))
	return l
}

func (f *listenerFixture) notify(ctx context.Context, channel, payload string) error {
	_, err := f.db.ExecContext(ctx, "select pg_notify($1, $2)", channel, payload)
	return err
}

// requireHeard checks that a notification is the listener's next event.
func (f *listenerFixture) requireHeard(t *testing.T, l *drivertest.Listening) {
	t.Helper()
	require.NoError(t, f.notify(t.Context(), "news", "heard"))
	require.Equal(t, "heard", l.Next(t))
}

// warningsWith takes the warnings so far, and returns those that contain a text.
func (f *listenerFixture) warningsWith(text string) (found []string) {
	for len(f.warnings) > 0 {
		if message := <-f.warnings; strings.Contains(message, text) {
			found = append(found, message)
		}
	}
	return found
}

// dsnOf returns the simulator's data source name with other hosts.
func (f *listenerFixture) dsnOf(addrs ...string) string {
	login, rest, _ := strings.Cut(f.sim.DSN(), "@")
	_, rest, _ = strings.Cut(rest, "/")
	return login + "@" + strings.Join(addrs, ",") + "/" + rest
}

func ignoreNotification(context.Context, *pgconn.Notification) error { return nil }

var (
	oneSimNode   = simnode.Config{Nodes: 1}
	simWithRoles = simnode.Config{SingleWriter: true}
)

func TestListenerFollowsTheWriter(t *testing.T) {
	for name, fault := range map[string]func(*testing.T, *simnode.Sim){
		"killed":     func(_ *testing.T, sim *simnode.Sim) { sim.Writer().Kill() },
		"frozen":     func(_ *testing.T, sim *simnode.Sim) { sim.Writer().Freeze() },
		"switchover": func(t *testing.T, sim *simnode.Sim) { require.NoError(t, sim.Failover(t.Context())) },
	} {
		inListenerFixture(t, name, simnode.Config{SingleWriter: true, PromoteAfter: time.Second}, func(t *testing.T, f *listenerFixture) {
			l := f.listen(t)
			f.requireHeard(t, l)
			began := time.Now()
			fault(t, f.sim)
			require.Equal(t, "connected", l.Next(t))
			require.Less(t, time.Since(began), 4*time.Second, "the probes find the fault, and not the listener's ping")
			f.requireHeard(t, l)
		})
	}
	for name, params := range map[string]string{"behind one endpoint": "&discover=off", "found through an endpoint": ""} {
		inListenerFixture(t, name, simWithRoles, func(t *testing.T, f *listenerFixture) {
			f.open(t, f.sim.ClusterDSN()+params)
			require.NoError(t, f.db.Ping())
			virtualtime.Sleep(time.Second) // discovery replaces the endpoint, which would move the listener too
			l := f.listen(t)
			require.NoError(t, f.sim.Failover(t.Context()))
			require.Equal(t, "connected", l.Next(t))
			f.requireHeard(t, l)
		})
	}
	inListenerFixture(t, "read-only, but still up", simnode.Config{}, func(t *testing.T, f *listenerFixture) {
		f.open(t, f.sim.DSN()+"&max_writers=1")
		l := f.listen(t)
		undo := f.sim.Node(1).SetReadOnly()
		require.Equal(t, "connected", l.Next(t))
		f.requireHeard(t, l)
		undo()
		require.Equal(t, "connected", l.Next(t), "the preferred node is back")
		f.requireHeard(t, l)
	})
	inListenerFixture(t, "removed from the list", simnode.Config{}, func(t *testing.T, f *listenerFixture) {
		f.open(t, f.dsnOf(f.sim.Node(1).Addr()))
		l := f.listen(t)
		require.NoError(t, drivertest.ClusterOf(t, f.db).SetNodes(t.Context(), drivertest.Config(t, f.dsnOf(f.sim.Node(2).Addr()))))
		require.Equal(t, "connected", l.Next(t))
		f.requireHeard(t, l)
	})
	inListenerFixture(t, "WithNode stays", simnode.Config{}, func(t *testing.T, f *listenerFixture) {
		f.open(t, f.sim.DSN()+"&max_writers=1")
		l := drivertest.StartListener(driver.WithNode(t.Context(), f.sim.Node(3).Addr()), t, f.db)
		require.Equal(t, "connected", l.Next(t))
		f.requireHeard(t, l)
		f.sim.Node(3).Reset()
		require.Equal(t, "connected", l.Next(t))
	})
}

func TestListenerOutlastsAnOutage(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inListenerFixture(t, "at the start and later", oneSimNode, func(t *testing.T, f *listenerFixture) {
		restart := f.sim.Node(1).Kill()
		l := drivertest.StartListener(t.Context(), t, f.db)
		virtualtime.Sleep(90 * time.Second)
		require.Len(t, f.warningsWith("the listener gets no notifications, and tries again: no node available"), 2)
		restart()
		require.Equal(t, "connected", l.Next(t))

		thaw := f.sim.Node(1).Freeze()
		virtualtime.Sleep(time.Minute)
		require.Len(t, f.warningsWith("the listener gets no notifications"), 1)
		thaw()
		require.Equal(t, "connected", l.Next(t))
		f.requireHeard(t, l)
	})
}

// droppedConn loses all that is written after a LISTEN, as a firewall does that has forgotten a connection.
type droppedConn struct {
	net.Conn
	dropped atomic.Bool
}

func (c *droppedConn) Write(p []byte) (int, error) {
	if c.dropped.Load() {
		return len(p), nil
	}
	c.dropped.Store(bytes.Contains(p, []byte(`listen "news"`)))
	return c.Conn.Write(p)
}

func TestListenerNoticesADroppedConnection(t *testing.T) {
	inListenerFixture(t, "of a healthy node", oneSimNode, func(t *testing.T, f *listenerFixture) {
		config := f.config(t, f.sim.DSN())
		config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := f.sim.Dial(ctx, network, address)
			return &droppedConn{Conn: conn}, err
		}
		f.use(t, sql.OpenDB(driver.NewConnector(config)))
		l, began := f.listen(t), time.Now()
		require.Equal(t, "connected", l.Next(t))
		require.Less(t, time.Since(began), 16*time.Second)
	})
}

func TestListenerAndThePoolsLimits(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inListenerFixture(t, "one connection", oneSimNode, func(t *testing.T, f *listenerFixture) {
		f.open(t, f.sim.DSN()+"&max_conns_per_node=1")
		f.db.SetMaxOpenConns(1)
		first, second := f.listen(t), f.listen(t)
		f.requireHeard(t, first)
		require.Equal(t, "heard", second.Next(t))
		defer drivertest.Hold(t, f.db, f.sim.Node(1), 1)()
		_, err := drivertest.ClusterOf(t, f.db).Exec(drivertest.Briefly(t), "select 1")
		require.ErrorIs(t, err, cluster.ErrNoNode, "the limit still holds for work")
	})
	inListenerFixture(t, "lifetimes and an unused pool", oneSimNode, func(t *testing.T, f *listenerFixture) {
		f.open(t, f.sim.DSN()+"&pool_max_conn_lifetime=5s&min_idle=0&idle_session_timeout=10s")
		f.db.SetMaxIdleConns(0)
		f.db.SetConnMaxLifetime(time.Second)
		l := f.listen(t)
		virtualtime.Sleep(time.Minute)
		f.requireHeard(t, l)
	})
	inListenerFixture(t, "an unused pool doesn't sleep", simnode.Config{}, func(t *testing.T, f *listenerFixture) {
		f.open(t, f.sim.DSN()+"&max_writers=1&min_idle=0")
		l := f.listen(t)
		virtualtime.Sleep(3 * time.Second)
		began := time.Now()
		f.sim.Node(1).Freeze()
		require.Equal(t, "connected", l.Next(t))
		require.Less(t, time.Since(began), 2*time.Second)
	})
	inListenerFixture(t, "a pool with one address doesn't rest", oneSimNode, func(t *testing.T, f *listenerFixture) {
		f.listen(t)
		virtualtime.Sleep(35 * time.Second)
		f.sim.Node(1).Freeze()
		virtualtime.Sleep(4 * time.Second)
		require.False(t, drivertest.ClusterOf(t, f.db).Stats().Nodes[0].State.Serving())
	})
	inListenerFixture(t, "the handle keeps its own connection", oneSimNode, func(t *testing.T, f *listenerFixture) {
		var logins atomic.Int64
		config := f.config(t, f.sim.DSN())
		config.AfterConnect = func(context.Context, *pgx.Conn) error { logins.Add(1); return nil }
		f.use(t, sql.OpenDB(driver.NewConnector(config)))
		l := f.listen(t)
		f.requireHeard(t, l)
		virtualtime.Sleep(10 * time.Second)
		before := logins.Load()
		for range 3 {
			f.requireHeard(t, l)
			virtualtime.Sleep(5 * time.Second)
		}
		require.Equal(t, before, logins.Load())
	})
	inListenerFixture(t, "Reset", oneSimNode, func(t *testing.T, f *listenerFixture) {
		l := f.listen(t)
		drivertest.ClusterOf(t, f.db).Reset()
		require.Equal(t, "connected", l.Next(t))
	})
}

// Slots limit only the work. The pool's own limit keeps min_idle from opening a connection beside a held one.
func TestEndedListenerRestoresThePoolsLimit(t *testing.T) {
	inListenerFixture(t, "one connection", oneSimNode, func(t *testing.T, f *listenerFixture) {
		f.open(t, f.sim.DSN()+"&max_conns_per_node=1&min_idle=1")
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		l := drivertest.StartListener(ctx, t, f.db)
		require.Equal(t, "connected", l.Next(t))
		stop()
		require.ErrorIs(t, l.Err(t), context.Canceled)

		defer drivertest.Hold(t, f.db, f.sim.Node(1), 1)()
		virtualtime.Sleep(5 * time.Second)
		require.EqualValues(t, 1, drivertest.ClusterOf(t, f.db).Stats().Nodes[0].Conns)
	})
}

func TestListenerStartsOnAFullNode(t *testing.T) {
	inListenerFixture(t, "beside 16 held sessions", oneSimNode, func(t *testing.T, f *listenerFixture) {
		defer drivertest.Hold(t, f.db, f.sim.Node(1), 16)()
		f.requireHeard(t, f.listen(t))
	})
	inListenerFixture(t, "ahead of waiting work", oneSimNode, func(t *testing.T, f *listenerFixture) {
		f.open(t, f.sim.DSN()+"&max_conns_per_node=2")
		release := drivertest.Hold(t, f.db, f.sim.Node(1), 2)
		defer release()
		notified := make(chan error, 1)
		go func() { notified <- f.notify(t.Context(), "news", "waited") }() // ends after release
		virtualtime.Sleep(time.Second)
		first, second := f.listen(t), f.listen(t)
		virtualtime.Sleep(time.Second)
		require.Empty(t, notified, "the limit still holds for work")
		release()
		require.NoError(t, <-notified)
		require.Equal(t, "waited", first.Next(t))
		require.Equal(t, "waited", second.Next(t))
	})
	inListenerFixture(t, "behind a wrapper, with slow logins", oneSimNode, func(t *testing.T, f *listenerFixture) {
		config := f.config(t, f.sim.DSN()+"&max_conns_per_node=1")
		config.AfterConnect = func(context.Context, *pgx.Conn) error { virtualtime.Sleep(2 * time.Second); return nil }
		connector := driver.NewConnector(config)
		defer connector.Close()
		f.use(t, sql.OpenDB(closelessConnector{connector}))
		defer drivertest.Hold(t, f.db, f.sim.Node(1), 1)()
		f.listen(t)
		require.Empty(t, f.warningsWith("listener"))
		require.EqualValues(t, 2, drivertest.ClusterOf(t, f.db).Stats().Nodes[0].Conns)
	})
	inListenerFixture(t, "again after a restart", oneSimNode, func(t *testing.T, f *listenerFixture) {
		f.open(t, f.sim.DSN()+"&max_conns_per_node=1")
		l := f.listen(t)
		release := drivertest.Hold(t, f.db, f.sim.Node(1), 1)
		defer release()
		restart := f.sim.Node(1).Kill()
		virtualtime.Sleep(2 * time.Second)
		restart()
		require.Equal(t, "connected", l.Next(t))
		require.Empty(t, f.warningsWith("the listener gets no notifications"))
		release()
		f.requireHeard(t, l)
	})
	inListenerFixture(t, "of a Pool", oneSimNode, func(t *testing.T, f *listenerFixture) {
		pool, err := cluster.Open(t.Context(), f.config(t, f.sim.DSN()))
		require.NoError(t, err)
		defer pool.Close()
		for range 16 {
			tx, err := pool.Begin(t.Context())
			require.NoError(t, err)
			defer tx.Rollback(t.Context())
			_, err = tx.Exec(t.Context(), "select 1")
			require.NoError(t, err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		listener := &cluster.Listener{
			Channels:       []string{"news"},
			OnConnect:      func(context.Context) error { return f.notify(t.Context(), "news", "") },
			OnNotification: func(context.Context, *pgconn.Notification) error { cancel(); return nil },
		}
		require.ErrorIs(t, listener.Listen(ctx, pool), context.Canceled)
		_, err = pool.Exec(drivertest.Briefly(t), "select 1")
		require.ErrorIs(t, err, cluster.ErrNoNode, "the listener has left no slot behind")
	})
}

// closelessConnector is a wrapper that doesn't forward Close.
type closelessConnector struct{ sqldriver.Connector }

func (closelessConnector) Driver() sqldriver.Driver { return driver.Driver{} }

func TestListenerDoesNotHoldUpClose(t *testing.T) {
	requireClosesAtOnce := func(t *testing.T, f *listenerFixture, l *drivertest.Listening) {
		began := time.Now()
		require.NoError(t, f.db.Close())
		require.ErrorIs(t, l.Err(t), driver.ErrClosed)
		require.LessOrEqual(t, time.Since(began), time.Second)
	}
	inListenerFixture(t, "listening", oneSimNode, func(t *testing.T, f *listenerFixture) {
		l, pool := f.listen(t), drivertest.ClusterOf(t, f.db)
		require.NoError(t, f.db.Close())
		require.Zero(t, pool.Leases(), "Close has closed the listener's connection")
		requireClosesAtOnce(t, f, l)
		require.ErrorIs(t, drivertest.StartListener(t.Context(), t, f.db).Err(t), driver.ErrClosed)
		require.ErrorIs(t, (&cluster.Listener{Channels: []string{"a"}, OnNotification: ignoreNotification}).Listen(t.Context(), pool), cluster.ErrClosed)
	})
	for name, fault := range map[string]func(*simnode.Node) simnode.Undo{"frozen": (*simnode.Node).Freeze, "reconnecting": (*simnode.Node).Kill} {
		inListenerFixture(t, name, oneSimNode, func(t *testing.T, f *listenerFixture) {
			l := f.listen(t)
			fault(f.sim.Node(1))
			virtualtime.Sleep(6 * time.Second)
			requireClosesAtOnce(t, f, l)
		})
	}
	inListenerFixture(t, "a handle is still open", oneSimNode, func(t *testing.T, f *listenerFixture) {
		defer drivertest.Hold(t, f.db, f.sim.Node(1), 1)()
		requireClosesAtOnce(t, f, f.listen(t))
	})
	inListenerFixture(t, "a wrapper hides Close", oneSimNode, func(t *testing.T, f *listenerFixture) {
		connector := driver.NewConnector(f.config(t, f.sim.DSN()))
		defer connector.Close()
		f.use(t, sql.OpenDB(closelessConnector{connector}))
		f.db.SetMaxOpenConns(1)
		l := f.listen(t)
		f.requireHeard(t, l)
		requireClosesAtOnce(t, f, l)
	})
	inListenerFixture(t, "from a callback", oneSimNode, func(t *testing.T, f *listenerFixture) {
		pool, err := cluster.Open(t.Context(), f.config(t, f.sim.DSN()))
		require.NoError(t, err)
		listener := &cluster.Listener{
			Channels: []string{"news"},
			OnConnect: func(ctx context.Context) error {
				return errors.Join(f.notify(ctx, "news", "1"), f.notify(ctx, "news", "2"))
			},
			OnNotification: func(ctx context.Context, _ *pgconn.Notification) error {
				pool.Close()
				require.NoError(t, ctx.Err())
				return nil
			},
		}
		require.ErrorIs(t, listener.Listen(t.Context(), pool), cluster.ErrClosed)
	})
}

// The cluster of Driver.Open lives only as long as it has handles.
func TestListenerBehindAWrapperWithoutConnector(t *testing.T) {
	longtest.NeedsRealTime(t) // the listener waits for a socket
	sim := drivertest.StartSim(t, oneSimNode)
	for _, wrapper := range drivertest.Wrappers() {
		t.Run(wrapper.Name, func(t *testing.T) {
			t.Parallel()
			name := drivertest.Patient(sim.DSN()) + "&application_name=" + strings.ReplaceAll(wrapper.Name, " ", "_")
			db := sql.OpenDB(openingConnector{wrapper.Wrap(driver.Driver{}), name})
			defer db.Close()
			db.SetMaxIdleConns(0)
			l := drivertest.StartListener(t.Context(), t, db)
			require.Equal(t, "connected", l.Next(t))
			l.Hears(t, db, wrapper.Name)
			require.NoError(t, db.Close())
			require.ErrorIs(t, l.Err(t), driver.ErrClosed)
		})
	}
}

// openingConnector is what sql.Open makes of a driver without OpenConnector.
type openingConnector struct {
	driver sqldriver.Driver
	name   string
}

func (c openingConnector) Connect(context.Context) (sqldriver.Conn, error) {
	return c.driver.Open(c.name)
}

func (c openingConnector) Driver() sqldriver.Driver { return c.driver }

func TestListenerCallbacks(t *testing.T) {
	inListenerFixture(t, "slow and failing", oneSimNode, func(t *testing.T, f *listenerFixture) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var calls []string
		listener := &driver.Listener{
			Channels: []string{"news"},
			OnConnect: func(ctx context.Context) error {
				calls = append(calls, "connected")
				if len(calls) < 3 {
					return driver.ErrClosed // of another DB
				}
				return errors.Join(f.notify(ctx, "news", "1"), f.notify(ctx, "news", "2"), f.notify(ctx, "news", "3"))
			},
			OnNotification: func(_ context.Context, n *pgconn.Notification) error {
				calls = append(calls, n.Payload)
				virtualtime.Sleep(20 * time.Second)
				if n.Payload == "3" {
					cancel()
				}
				return errors.New("no such order")
			},
		}
		require.ErrorIs(t, listener.Listen(ctx, f.db), context.Canceled)
		require.Equal(t, []string{"connected", "connected", "connected", "1", "2", "3"}, calls)
		failed := `the listener's OnNotification has failed for channel "news": no such order`
		require.Equal(t, []string{
			"the listener gets no notifications, and tries again: OnConnect: the cluster is closed", failed, failed,
		}, f.warningsWith("listener"))
	})
	inListenerFixture(t, "a panic", oneSimNode, func(t *testing.T, f *listenerFixture) {
		listener := &driver.Listener{
			Channels: []string{"news"}, OnConnect: func(context.Context) error { panic("bug") }, OnNotification: ignoreNotification,
		}
		require.PanicsWithValue(t, "bug", func() { _ = listener.Listen(t.Context(), f.db) })
		f.requireHeard(t, f.listen(t))
	})
}

func TestListenerChannelNames(t *testing.T) {
	inListenerFixture(t, "stay text", oneSimNode, func(t *testing.T, f *listenerFixture) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		names := []string{"Orders", `a"; select 1/0; --`, "a.b", "*", `größe\`, strings.Repeat("x", 63)}
		var heard []string
		listener := &driver.Listener{
			Channels: names,
			OnConnect: func(ctx context.Context) error {
				for _, name := range append([]string{"orders"}, names...) {
					require.NoError(t, f.notify(ctx, name, ""))
				}
				return nil
			},
			OnNotification: func(_ context.Context, n *pgconn.Notification) error { heard = append(heard, n.Channel); return nil },
		}
		require.ErrorIs(t, listener.Listen(ctx, f.db), context.DeadlineExceeded)
		require.Equal(t, names, heard)

		for _, name := range []string{"", "a\x00b", "\xff", strings.Repeat("x", 64)} {
			listener.Channels = []string{name}
			require.ErrorContains(t, listener.Listen(t.Context(), f.db), "must be 1 to 63 bytes of UTF-8 without NUL")
		}
		require.ErrorContains(t, new(driver.Listener).Listen(t.Context(), f.db), "needs Channels and OnNotification")
	})
}

func TestListenerSaysWhyItCannotListen(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	requireCannot := func(t *testing.T, l *drivertest.Listening, why string) {
		err := l.Err(t)
		require.ErrorIs(t, err, driver.ErrCannotListen)
		require.ErrorContains(t, err, why)
		t.Log(err)
	}
	inListenerFixture(t, "DSQL", simnode.Config{DSQL: true}, func(t *testing.T, f *listenerFixture) {
		requireCannot(t, drivertest.StartListener(t.Context(), t, f.db), "0A000")
	})
	inListenerFixture(t, "only standbys", simnode.Config{SingleWriter: true, Nodes: 2}, func(t *testing.T, f *listenerFixture) {
		f.open(t, f.dsnOf(f.sim.Node(2).Addr())+"&read_from=any")
		requireCannot(t, drivertest.StartListener(t.Context(), t, f.db), "a standby gets no notifications")
	})
	inListenerFixture(t, "pgx's own handler", oneSimNode, func(t *testing.T, f *listenerFixture) {
		config := f.config(t, f.sim.DSN())
		config.Nodes[0].Conn.OnNotification = func(*pgconn.PgConn, *pgconn.Notification) {}
		f.use(t, sql.OpenDB(driver.NewConnector(config)))
		l := f.listen(t)
		require.NoError(t, f.notify(t.Context(), "news", ""))
		requireCannot(t, l, "OnNotification of pgx's configuration")
	})
	inListenerFixture(t, "a refused login", oneSimNode, func(t *testing.T, f *listenerFixture) {
		f.open(t, f.sim.DSN()+"&dbname=missing")
		require.ErrorContains(t, drivertest.StartListener(t.Context(), t, f.db).Err(t), "3D000")
	})
}

// A trigger notifies on the node that gets the write.
func TestListenerWarnsOfOtherWriters(t *testing.T) {
	for params, warnings := range map[string]int{
		"balancer=p2c":                           0, // the simulator tells all nodes
		"engine=mesh":                            0,
		"engine=mesh&balancer=p2c":               0,
		"engine=mesh&max_writers=3":              1,
		"engine=mesh&balancer=p2c&max_writers=3": 1,
		"engine=synchronous":                     1,
		"engine=synchronous&max_writers=1":       0,
		"engine=synchronous&max_writers=2":       1,
	} {
		inListenerFixture(t, params, simnode.Config{}, func(t *testing.T, f *listenerFixture) {
			f.open(t, f.sim.DSN()+"&"+params)
			f.listen(t)
			require.Len(t, f.warningsWith("other servers get writes too"), warnings)

			named := drivertest.StartListener(driver.WithNode(t.Context(), f.sim.Node(2).Addr()), t, f.db)
			require.Equal(t, "connected", named.Next(t))
			require.Empty(t, f.warningsWith("listener"))
		})
	}
}

// cancelCountingConn counts the cancel requests that are written to it.
type cancelCountingConn struct {
	net.Conn
	requests *atomic.Int64
}

func (c cancelCountingConn) Write(p []byte) (int, error) {
	if len(p) > 4 && new(pgproto3.CancelRequest).Decode(p[4:]) == nil {
		c.requests.Add(1)
	}
	return c.Conn.Write(p)
}

func TestListenerWithPgxsCancelRequestHandler(t *testing.T) {
	open := func(t *testing.T, f *listenerFixture) (requests *atomic.Int64) {
		requests = new(atomic.Int64)
		config := f.config(t, f.sim.DSN())
		config.Nodes[0].Conn.BuildContextWatcherHandler = func(conn *pgconn.PgConn) ctxwatch.Handler {
			return &pgconn.CancelRequestContextWatcherHandler{Conn: conn, DeadlineDelay: 5 * time.Second}
		}
		config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := f.sim.Dial(ctx, network, address)
			return cancelCountingConn{conn, requests}, err
		}
		f.use(t, sql.OpenDB(driver.NewConnector(config)))
		return requests
	}
	inListenerFixture(t, "idle", oneSimNode, func(t *testing.T, f *listenerFixture) {
		requests := open(t, f)
		l := f.listen(t)
		virtualtime.Sleep(12 * time.Second)
		f.requireHeard(t, l)
		began := time.Now()
		require.NoError(t, f.db.Close())
		require.ErrorIs(t, l.Err(t), driver.ErrClosed)
		assert.Less(t, time.Since(began), time.Second)
		assert.Zero(t, requests.Load())
	})
	inListenerFixture(t, "its ping gets no response", oneSimNode, func(t *testing.T, f *listenerFixture) {
		open(t, f)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		l := drivertest.StartListener(ctx, t, f.db)
		require.Equal(t, "connected", l.Next(t))
		virtualtime.Sleep(4900 * time.Millisecond)
		defer f.sim.Node(1).Freeze()()
		virtualtime.Sleep(200 * time.Millisecond)
		began := time.Now()
		cancel()
		require.ErrorIs(t, l.Err(t), context.Canceled)
		require.Less(t, time.Since(began), time.Second)
	})
}

func TestListenerFollowsAPromotedStandby(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, fault := range map[string]func(*pgtest.Server) error{
		"killed":   (*pgtest.Server).Kill,
		"frozen":   (*pgtest.Server).Freeze,
		"still up": func(*pgtest.Server) error { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			primary := pgtest.Start(t, pgtest.Options{})
			standby := primary.Standby(t)
			db := drivertest.OpenDSN(t, drivertest.Listed([]*pgtest.Server{standby, primary}, "read_from=prefer_replicas"))
			l := drivertest.StartListener(t.Context(), t, db)
			require.Equal(t, "connected", l.Next(t))
			l.Hears(t, db, "before")

			require.NoError(t, fault(primary))
			require.NoError(t, standby.Promote())
			drivertest.Replicated(t, standby, "select count(*) from pg_stat_activity where pid <> pg_backend_pid() and query like '%listen \"news\"%'", "1")
			l.Hears(t, db, "after")
		})
	}
}

func TestListenerBehindPgBouncer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	for _, mode := range []string{"session", "transaction", "statement"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			bouncer := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": mode}})
			db := drivertest.OpenDSN(t, bouncer.DSN()+"&max_conns_per_node=1")
			l := drivertest.StartListener(t.Context(), t, db)
			if mode == "session" {
				require.Equal(t, "connected", l.Next(t))
				l.Hears(t, db, "through the pooler")
				return
			}
			require.ErrorIs(t, l.Err(t), driver.ErrCannotListen)
			require.ErrorContains(t, l.Err(t), "as in transaction mode")
			var polluted bool
			require.NoError(t, db.QueryRow("select 'news' in (select pg_listening_channels())").Scan(&polluted))
			require.False(t, polluted, "the pooler's other clients would get the notifications")
		})
	}
}

// Pgpool sends a SELECT to a standby, whose session listens to nothing.
func TestListenerBehindPgpool(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	pgpool := pgtest.StartPgpool(t, pgtest.PgpoolOptions{SpareFirst: true}, primary, primary.Standby(t))
	l := drivertest.StartListener(t.Context(), t, drivertest.OpenDSN(t, pgpool.DSN()))
	require.Equal(t, "connected", l.Next(t))
	l.Hears(t, drivertest.OpenDSN(t, primary.DSN()), "through Pgpool")
}

// A server may accept LISTEN for compatibility, and do nothing.
func TestListenerOnAServerThatIgnoresListen(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "alter function pg_catalog.pg_listening_channels rename to original")
	drivertest.Control(t, server, "create function pg_catalog.pg_listening_channels() returns setof text language sql as 'select null::text where false'")
	err := drivertest.StartListener(t.Context(), t, drivertest.OpenDSN(t, server.DSN())).Err(t)
	require.ErrorIs(t, err, driver.ErrCannotListen)
	require.ErrorContains(t, err, "ignores it")
}
