package scenarios_test

import (
	"context"
	"crypto/tls"
	"database/sql"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// named opens a host name that stands for the given servers, which may change.
func named(t *testing.T, servers *addressList, options ...string) *sql.DB {
	t.Helper()
	return drivertest.OpenWith(t, drivertest.WithParams("postgres://postgres@bank.example/postgres?sslmode=disable", options...), func(c *driver.Config) {
		c.Nodes[0].Conn.LookupFunc = servers.lookup
	})
}

// addressList answers lookups of a name.
type addressList struct {
	mu    sync.Mutex
	addrs []string
}

func addressesOf(servers ...*pgtest.Server) *addressList {
	l := &addressList{}
	for i, s := range servers {
		l.addrs = append(l.addrs, net.JoinHostPort(fmt.Sprintf("127.0.0.%d", i+1), fmt.Sprint(s.Port())))
	}
	return l
}

func (l *addressList) set(addrs ...string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.addrs = addrs
}

func (l *addressList) lookup(context.Context, string) ([]string, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.addrs, nil
}

// everywhere lets a server listen on the whole loopback network.
var everywhere = pgtest.Options{Settings: map[string]string{"listen_addresses": "127.0.0.1,127.0.0.2,127.0.0.3"}}

// TestNameOfPrimaryAndStandby has one name for a primary and its standby. Everything runs
// on the primary, and on the standby once that has been promoted.
func TestNameOfPrimaryAndStandby(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, everywhere)
	standby := primary.Standby(t)
	db := named(t, addressesOf(standby, primary), "min_idle=4", "read_from=any")
	_, err := db.Exec("create table seen (v int)")
	require.NoError(t, err)
	var held []*sql.Conn // each has a server connection of its own
	for i := range 8 {
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		held = append(held, conn)
		_, err = conn.ExecContext(t.Context(), "insert into seen values ($1)", i)
		require.NoError(t, err)
		var n int
		require.NoError(t, db.QueryRow("select count(*) from seen").Scan(&n))
		require.Equal(t, i+1, n, "a read on the standby")
	}
	for _, conn := range held {
		require.NoError(t, conn.Close())
	}
	drivertest.RequireNoFault(t, db)
	drivertest.Replicated(t, standby, "select count(*) from seen", "8")
	require.NoError(t, primary.Kill())
	require.NoError(t, standby.Promote())
	began := time.Now()
	require.Eventually(t, func() bool {
		_, err := db.Exec("insert into seen values (100)")
		return err == nil
	}, 20*time.Second, 10*time.Millisecond)
	t.Logf("writes go on %v after the promotion", time.Since(began).Round(time.Millisecond))

	// The old primary comes back as it was, and knows nothing of the promotion.
	require.NoError(t, primary.Restart())
	for range 8 {
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		_, err = conn.ExecContext(t.Context(), "insert into seen values (101)")
		require.NoError(t, err)
	}
	old := drivertest.OpenWith(t, primary.DSN(), func(*driver.Config) {})
	var n int
	require.NoError(t, old.QueryRow("select count(*) from seen where v > 99").Scan(&n))
	require.Zero(t, n, "written to the old primary")
}

// TestNameOfTwoClusters has one name for servers of different clusters: neither gets a
// statement until the name is corrected.
func TestNameOfTwoClusters(t *testing.T) {
	for name, delay := range map[string]time.Duration{"at once": 0, "one later": 100 * time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var mu sync.Mutex
				got := map[string]int{}
				servers := map[string]*drivertest.Canned{}
				for addr, id := range map[string]string{"10.0.0.1:1": "blue", "10.0.0.2:1": "green", "10.0.0.3:1": "blue"} {
					servers[addr] = &drivertest.Canned{ClusterID: id, NodeID: addr, End: func(sql string) string {
						mu.Lock()
						defer mu.Unlock()
						if strings.HasPrefix(sql, "insert") {
							got[addr]++
						}
						return ""
					}}
				}
				list := &addressList{addrs: []string{"10.0.0.1", "10.0.0.2"}}
				config, err := driver.ParseConfig("postgres://u@bank.example:1/db?sslmode=disable&min_idle=4")
				require.NoError(t, err)
				config.Nodes[0].Conn.LookupFunc = list.lookup
				config.Nodes[0].Conn.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
					if addr == "10.0.0.2:1" {
						time.Sleep(delay)
					}
					return servers[addr].Dial(ctx, network, addr)
				}
				db := sql.OpenDB(driver.NewConnector(config))
				defer db.Close()
				for range 10 {
					_, err = db.Exec("insert a")
					var identity *cluster.IdentityError
					require.ErrorAs(t, err, &identity)
					require.Equal(t, "blue", identity.ClusterA)
					require.Equal(t, "green", identity.ClusterB)
					time.Sleep(100 * time.Millisecond)
				}
				require.Empty(t, got)
				list.set("10.0.0.1", "10.0.0.3")
				time.Sleep(2 * time.Minute)
				for range 20 {
					_, err = db.Exec("insert a")
					require.NoError(t, err)
				}
				require.Zero(t, got["10.0.0.2:1"])
				require.NoError(t, db.Close())
				for _, s := range servers {
					s.Running.Wait()
				}
			})
		})
	}
}

// addressed is an in-memory connection that knows the address at its other end.
type addressed struct {
	net.Conn
	addr string
}

func (c addressed) RemoteAddr() net.Addr { return c }
func (c addressed) Network() string      { return "tcp" }
func (c addressed) String() string       { return c.addr }

// TestNameWithSickServer has a name for three servers, one of which is sick from the
// beginning, or gets sick later.
func TestNameWithSickServer(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		dial func(context.Context) (net.Conn, error) // of the sick server
		wait time.Duration                           // what the first operation waits at most
	}{
		"refuses": {func(context.Context) (net.Conn, error) { return nil, syscall.ECONNREFUSED }, 0},
		"black hole": {func(ctx context.Context) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}, 260 * ms},
		"frozen": {func(context.Context) (net.Conn, error) {
			client, server := net.Pipe()
			go func() { _, _ = io.Copy(io.Discard, server) }() // ends with the client's side
			return client, nil
		}, 260 * ms},
	} {
		for _, later := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, later: %v", name, later), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var sick atomic.Bool
					sick.Store(!later)
					logins := map[string]*atomic.Int64{"10.0.0.1:1": {}, "10.0.0.2:1": {}, "10.0.0.3:1": {}}
					server := &drivertest.Canned{ClusterID: "blue", NodeID: "1"}
					config, err := driver.ParseConfig("postgres://u@bank.example:1/db?sslmode=disable&min_idle=1")
					require.NoError(t, err)
					list := &addressList{addrs: []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}}
					config.Nodes[0].Conn.LookupFunc = list.lookup
					config.Nodes[0].Conn.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
						if addr == "10.0.0.2:1" && sick.Load() {
							conn, err := c.dial(ctx)
							return addressed{conn, addr}, err
						}
						logins[addr].Add(1)
						conn, err := server.Dial(ctx, network, addr)
						return addressed{conn, addr}, err
					}
					config.Events.StateChanged = func(_ string, to health.State, reason health.Reason) {
						if !to.Serving() {
							t.Errorf("%v: %v", to, reason)
						}
					}
					db := sql.OpenDB(driver.NewConnector(config))
					defer db.Close()
					began := time.Now()
					_, err = db.Exec("insert a")
					require.NoError(t, err)
					if later {
						c.wait = 0
					}
					require.LessOrEqual(t, time.Since(began), c.wait)
					sick.Store(true)
					before := map[string]int64{}
					for addr, n := range logins {
						before[addr] = n.Load()
					}
					var held []*sql.Conn
					var longest time.Duration
					for range 12 {
						began := time.Now()
						conn, err := db.Conn(t.Context())
						require.NoError(t, err)
						_, err = conn.ExecContext(t.Context(), "insert a")
						require.NoError(t, err)
						held = append(held, conn)
						longest = max(longest, time.Since(began))
					}
					t.Log(longest, time.Since(began), logins["10.0.0.1:1"].Load(), logins["10.0.0.2:1"].Load(), logins["10.0.0.3:1"].Load())
					for _, addr := range []string{"10.0.0.1:1", "10.0.0.3:1"} {
						require.GreaterOrEqual(t, logins[addr].Load()-before[addr], int64(4), addr)
					}
					for _, conn := range held {
						require.NoError(t, conn.Close())
					}
					require.NoError(t, db.Close())
					server.Running.Wait()
				})
			})
		}
	}
}

// TestNameOfCopies has one name for two servers that both take writes, as those of a
// distributed database do. A cancel request finds its server, and when one dies the
// other goes on without a break.
func TestNameOfCopies(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	servers := []*pgtest.Server{pgtest.Start(t, everywhere), pgtest.Start(t, everywhere)}
	db := drivertest.OpenWith(t, drivertest.WithParams("postgres://postgres@bank.example/postgres?sslmode=disable", "min_idle=0"), func(c *driver.Config) {
		c.Nodes[0].Conn.LookupFunc = addressesOf(servers...).lookup
		c.Events.StateChanged = func(_ string, to health.State, reason health.Reason) {
			if to == health.Down {
				t.Errorf("%v: %v", to, reason)
			}
		}
	})
	ports := map[int]int{}
	var held []*sql.Conn
	for range 14 {
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		held = append(held, conn)
		var port int
		require.NoError(t, conn.QueryRowContext(t.Context(), "select inet_server_port()").Scan(&port))
		ports[port]++
		server := servers[slices.IndexFunc(servers, func(s *pgtest.Server) bool { return s.Port() == port })]
		sleeping := fmt.Sprint("select count(*) from pg_stat_activity where wait_event = 'PgSleep' and pid = ", drivertest.BackendPID(t, conn))
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { // ends with ctx
			_, err := conn.ExecContext(ctx, "select pg_sleep(60)")
			ended <- err
		}()
		drivertest.Replicated(t, server, sleeping, "1") // a server ignores a cancel that precedes the statement
		cancel()
		require.ErrorIs(t, <-ended, context.Canceled)
	}
	require.Len(t, ports, 2)
	for _, s := range servers {
		// The prober's logins take turns too, and so do those that begin beside a slow one.
		require.GreaterOrEqual(t, ports[s.Port()], 4, "%v", ports)
		own, err := pgconn.Connect(t.Context(), s.DSN())
		require.NoError(t, err)
		require.Eventually(t, func() bool {
			r := own.ExecParams(t.Context(), "select count(*) from pg_stat_activity where query = 'select pg_sleep(60)' and state = 'active'", nil, nil, nil, nil).Read()
			return r.Err == nil && string(r.Rows[0][0]) == "0"
		}, 10*time.Second, 10*time.Millisecond, "a cancelled statement goes on")
		require.NoError(t, own.Close(t.Context()))
	}
	for _, conn := range held {
		_ = conn.Close() // some were lost with their statement
	}

	var lost atomic.Int64
	stop := make(chan struct{})
	var load sync.WaitGroup
	for range 4 {
		load.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
				}
				if _, err := db.Exec("select pg_advisory_xact_lock_shared(1)"); err != nil {
					lost.Add(1)
					t.Log(err)
				}
			}
		})
	}
	for _, s := range servers {
		require.NoError(t, s.Kill())
		began := drivertest.ClusterOf(t, db).Stats().Nodes[0].Picks
		require.Eventually(t, func() bool { return drivertest.ClusterOf(t, db).Stats().Nodes[0].Picks > began+1000 }, 20*time.Second, time.Millisecond)
		require.NoError(t, s.Restart())
	}
	close(stop)
	load.Wait()
	require.Less(t, lost.Load(), int64(9), "those under way on a server that dies")
}

// TestNameBesideItsServer lists a name and one of its servers: neither is the other.
func TestNameBesideItsServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		servers := map[string]*drivertest.Canned{
			"10.0.0.1:1": {ClusterID: "blue", NodeID: "1"}, "10.0.0.2:1": {ClusterID: "blue", NodeID: "2"},
		}
		db := drivertest.OpenWith(t, "postgres://u@bank.example:1,10.0.0.1:1/db?sslmode=disable", func(c *driver.Config) {
			list := &addressList{addrs: []string{"10.0.0.1", "10.0.0.2"}}
			c.Nodes[0].Conn.LookupFunc = list.lookup
			for _, n := range c.Nodes {
				n.Conn.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
					return servers[addr].Dial(ctx, network, addr)
				}
			}
		})
		for calls, bothUsed := 0, false; !bothUsed; calls++ {
			require.Less(t, calls, 1000)
			_, err := db.Exec("insert a")
			require.NoError(t, err)
			nodes := drivertest.ClusterOf(t, db).Stats().Nodes
			require.Empty(t, nodes[0].Note+nodes[1].Note)
			bothUsed = nodes[0].Picks > 0 && nodes[1].Picks > 0
			virtualtime.Sleep(time.Millisecond)
		}
	})
}

// TestNameIsVerified has servers whose certificate is for their common name.
func TestNameIsVerified(t *testing.T) {
	longtest.NeedsRealTime(t) // its servers listen on TCP
	cert, key := drivertest.Certificate(t, "bank.example")
	pair, err := tls.LoadX509KeyPair(cert, key)
	require.NoError(t, err)
	server := &drivertest.Canned{ClusterID: "blue", NodeID: "1"}
	t.Cleanup(server.Running.Wait) // after the listeners are closed
	list := &addressList{}
	var mu sync.Mutex
	seen := map[string]bool{}
	for _, host := range []string{"127.0.0.1", "127.0.0.2"} {
		listener, err := net.Listen("tcp", host+":0")
		require.NoError(t, err)
		list.addrs = append(list.addrs, listener.Addr().String())
		server.Running.Go(func() { // ends with the listener
			for {
				raw, err := listener.Accept()
				if err != nil {
					return
				}
				server.Running.Go(func() { // ends when the client closes its side
					defer raw.Close()
					conn := tls.Server(raw, &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"postgresql"}})
					if conn.Handshake() == nil {
						mu.Lock()
						seen[host] = true
						mu.Unlock()
						server.Serve(conn)
					}
				})
			}
		})
		t.Cleanup(func() { require.NoError(t, listener.Close()) })
	}
	open := func(host string) *sql.DB {
		return drivertest.OpenWith(t, "postgres://u@"+host+"/db?min_idle=4&sslmode=verify-full&sslnegotiation=direct&sslrootcert="+cert, func(c *driver.Config) {
			c.Nodes[0].Conn.LookupFunc = list.lookup
		})
	}
	require.NoError(t, open("bank.example").Ping())
	require.Eventually(t, func() bool {
		mu.Lock()
		defer mu.Unlock()
		return len(seen) == 2
	}, 20*time.Second, time.Millisecond)
	require.ErrorContains(t, open("other.example").Ping(), "certificate is valid for")
}
