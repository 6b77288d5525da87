package client_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cluster/pgxpool"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// openWithPoolConfig opens a pool of package pgxpool for the length of the test.
func openWithPoolConfig(t *testing.T, name string, change func(*pgxpool.Config)) *pgxpool.Pool {
	t.Helper()
	config, err := pgxpool.ParseConfig(name)
	require.NoError(t, err)
	change(config)
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	*config = pgxpool.Config{} // the pool has a copy
	return pool
}

// dialInMemory makes a configuration reach a simulated cluster, and nothing else.
func dialInMemory(config *pgxpool.Config, sim *simnode.Sim) {
	config.ConnConfig.DialFunc = sim.Dial
	config.ConnConfig.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
}

// queryCounter is a tracer that counts the statements with one text.
type queryCounter struct {
	sql   string
	count atomic.Int64
}

func (c *queryCounter) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	if data.SQL == c.sql {
		c.count.Add(1)
	}
	return ctx
}

func (*queryCounter) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func TestPgxpoolConfigReachesEveryNode(t *testing.T) {
	for name, dsn := range map[string]func(*simnode.Sim) string{
		"listed": func(sim *simnode.Sim) string {
			return "postgres://nobody@" + addressesOfSim(sim) + "/other?sslmode=disable"
		},
		"discovered": func(sim *simnode.Sim) string {
			return "postgres://nobody@" + sim.Node(1).Addr() + "/other?sslmode=disable&discover=sql"
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Database: "bank", Roles: map[string]string{"postgres": "secret"}})
				tracer := &queryCounter{sql: "select concat_ws(' ', current_database(), current_setting('application_name'), " +
					"current_setting('app.before'), current_setting('app.after'), pg_typeof($1))"}
				first := openWithPoolConfig(t, dsn(sim), func(c *pgxpool.Config) {
					dialInMemory(c, sim)
					c.ConnConfig.User, c.ConnConfig.Password, c.ConnConfig.Database = "postgres", "secret", "bank"
					c.ConnConfig.Tracer, c.ConnConfig.RuntimeParams["application_name"] = tracer, "shop"
					c.ConnConfig.DefaultQueryExecMode = pgx.QueryExecModeSimpleProtocol // the others can't type $1
					c.MaxConns = 2
					c.BeforeConnect = func(_ context.Context, conn *pgx.ConnConfig) error {
						conn.RuntimeParams["app.before"] = "before"
						return nil
					}
					c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
						_, err := conn.Exec(ctx, "set app.after = 'after'")
						return err
					}
				})
				first.Config().MaxConns = 9 // that is a copy
				second, err := pgxpool.NewWithConfig(t.Context(), first.Config().Copy())
				require.NoError(t, err)
				defer second.Close()

				for _, pool := range []*pgxpool.Pool{first, second} {
					require.NoError(t, pool.Cluster().WaitDiscovery(t.Context()))
					for _, node := range sim.Nodes() {
						var got string
						require.NoError(t, pool.QueryRow(cluster.WithNode(t.Context(), node.Addr()), tracer.sql, "x").Scan(&got))
						require.Equal(t, "bank shop before after unknown", got)
					}
					require.EqualValues(t, 6, pool.Stat().MaxConns())
					require.NotContains(t, fmt.Sprintf("%v %#v", pool, pool), "secret")
				}
				require.EqualValues(t, 6, tracer.count.Load())
			})
		})
	}
}

func addressesOfSim(sim *simnode.Sim) string {
	var all []string
	for _, node := range sim.Nodes() {
		all = append(all, node.Addr())
	}
	return strings.Join(all, ",")
}

func TestPgxpoolBuiltFromEmptyName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		servers, err := pgx.ParseConfig(sim.DSN())
		require.NoError(t, err)
		sim.Node(1).Kill()
		pool := openWithPoolConfig(t, "", func(c *pgxpool.Config) {
			dialInMemory(c, sim)
			conn := c.ConnConfig
			conn.Host, conn.Port, conn.TLSConfig, conn.Fallbacks = servers.Host, servers.Port, nil, servers.Fallbacks
			conn.User, conn.Database = servers.User, servers.Database
		})
		require.Equal(t, "anywriter configuration of "+strings.ReplaceAll(addressesOfSim(sim), ",", ", "), pool.String())
		require.NoError(t, pool.Ping(t.Context()))
	})
}

// As in pgx, the host gets all work while it lives, whatever kind of server the fallback is.
func TestPgxpoolFallbackToAnotherServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, start := range map[string]func(*testing.T, *pgtest.Server) *pgtest.Server{
		"a copy":    func(t *testing.T, _ *pgtest.Server) *pgtest.Server { return pgtest.Start(t, pgtest.Options{}) },
		"a standby": func(t *testing.T, host *pgtest.Server) *pgtest.Server { return host.Standby(t) },
		"an unrelated server": func(t *testing.T, _ *pgtest.Server) *pgtest.Server {
			server := pgtest.Start(t, pgtest.Options{})
			require.NoError(t, server.Reinitialize())
			return server
		},
	} {
		t.Run(name, func(t *testing.T) {
			host := pgtest.Start(t, pgtest.Options{})
			fallback := start(t, host)
			open := func(host, fallback *pgtest.Server) *pgxpool.Pool {
				return openWithPoolConfig(t, host.DSN(), func(c *pgxpool.Config) {
					c.MaxConns = 1
					c.ConnConfig.Fallbacks = []*pgconn.FallbackConfig{{Host: c.ConnConfig.Host, Port: uint16(fallback.Port())}}
				})
			}
			requireWorkOn := func(server *pgtest.Server, pool *pgxpool.Pool) {
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				var calls sync.WaitGroup
				for range 10 { // more than the host has connections
					calls.Go(func() {
						var port int
						assert.NoError(t, pool.QueryRow(ctx, "select inet_server_port()").Scan(&port))
						assert.Equal(t, server.Port(), port)
					})
				}
				calls.Wait()
			}
			pool := open(host, fallback)
			requireWorkOn(host, pool)
			if name != "a standby" {
				requireWorkOn(fallback, open(fallback, host))
			}

			require.NoError(t, host.Stop())
			if name == "a standby" {
				require.NoError(t, fallback.Promote())
			}
			requireWorkOn(fallback, pool)
			requireWorkOn(fallback, open(host, fallback))

			if name != "a standby" { // the host would return as an old primary
				require.NoError(t, host.Restart())
				require.Eventually(t, func() bool {
					var port int
					return pool.QueryRow(t.Context(), "select inet_server_port()").Scan(&port) == nil && port == host.Port()
				}, 20*time.Second, 50*time.Millisecond)
			}
		})
	}
}

// A server that stalls is alive, and the fallback may have other data.
func TestPgxpoolFallbackGetsNoWorkOfStalledHost(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	host, fallback := pgtest.Start(t, pgtest.Options{}), pgtest.Start(t, pgtest.Options{})
	pool := openWithPoolConfig(t, host.DSN()+"&failover_delay=1h", func(c *pgxpool.Config) {
		c.ConnConfig.Fallbacks = []*pgconn.FallbackConfig{{Host: c.ConnConfig.Host, Port: uint16(fallback.Port())}}
	})
	for _, server := range []*pgtest.Server{host, fallback} {
		_, err := pool.Exec(cluster.WithNode(t.Context(), server.Addr()), "select 1")
		require.NoError(t, err)
	}
	require.NoError(t, host.Freeze())
	defer func() { require.NoError(t, host.Thaw()) }()
	for range 15 { // 3 s, in which the probes notice the stall
		ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
		_, err := pool.Exec(ctx, "create table if not exists t (i int)")
		cancel()
		require.ErrorIs(t, err, context.DeadlineExceeded)
	}
}

func TestPgxpoolRunTxRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		pool := openWithPoolConfig(t, sim.DSN(), func(c *pgxpool.Config) { dialInMemory(c, sim) })
		_, err := pool.Exec(t.Context(), "create table t (i int)")
		require.NoError(t, err)
		_, err = sim.RejectCommits(1)
		require.NoError(t, err)
		runs := 0
		require.NoError(t, pool.RunTx(t.Context(), nil, func(ctx context.Context, tx pgx.Tx) error {
			runs++
			_, err := tx.Exec(ctx, "insert into t values (1)")
			return err
		}))
		require.Equal(t, 2, runs)
	})
}

// The guide gives these figures.
func TestStatOfFullPrimary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, SingleWriter: true})
		pool := openWithPoolConfig(t, sim.DSN(), func(c *pgxpool.Config) {
			dialInMemory(c, sim)
			c.MaxConns = 2
		})
		acquire := func() *pgxpool.Conn {
			conn, err := pool.Acquire(t.Context())
			require.NoError(t, err)
			t.Cleanup(conn.Release)
			return conn
		}
		first, _ := acquire(), acquire()
		before := pool.Stat()
		require.Equal(t, []int32{2, 6}, []int32{before.AcquiredConns(), before.MaxConns()})

		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		_, err := pool.Exec(ctx, "select 1")
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.Equal(t, before.CanceledAcquireCount()+1, pool.Stat().CanceledAcquireCount())
		require.Equal(t, before.EmptyAcquireWaitTime(), pool.Stat().EmptyAcquireWaitTime(), "as in pgx, only a wait that succeeds counts")

		// Queue also shows a call without a deadline.
		time.AfterFunc(time.Second, func() {
			assert.Equal(t, 1, pool.Cluster().Stats().Queue)
			first.Release()
		})
		acquire()
		require.GreaterOrEqual(t, pool.Stat().EmptyAcquireWaitTime()-before.EmptyAcquireWaitTime(), time.Second)
	})
}

// Each of two servers has a certificate for its own name only, and accepts a client certificate.
func TestPgxpoolTLS(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	clientCert, clientKey := drivertest.Certificate(t, "postgres")
	var addrs, certs []string
	for _, host := range []string{"a.test", "b.test"} {
		cert, key := drivertest.Certificate(t, host)
		server := pgtest.Start(t, pgtest.Options{
			Settings: map[string]string{"ssl": "on", "ssl_cert_file": cert, "ssl_key_file": key, "ssl_ca_file": clientCert},
		})
		addrs, certs = append(addrs, net.JoinHostPort(host, fmt.Sprint(server.Port()))), append(certs, cert)
	}
	trust := func(roots *x509.CertPool, files ...string) *x509.CertPool {
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			roots.AppendCertsFromPEM(text)
		}
		return roots
	}
	verifyCA := "sslmode=verify-ca&sslrootcert=" + certs[0]
	for name, c := range map[string]struct {
		hosts  int
		params string
		change func(*pgx.ConnConfig)
		want   []string
	}{
		"own names": {2, "", func(c *pgx.ConnConfig) {
			c.TLSConfig = &tls.Config{RootCAs: trust(x509.NewCertPool(), certs...), ServerName: c.Host}
		}, []string{"tls", "tls"}},
		"no fallback for an untrusted host": {2, "", func(c *pgx.ConnConfig) {
			c.TLSConfig = &tls.Config{RootCAs: trust(x509.NewCertPool(), certs[0])}
		}, []string{"tls", "refused"}},
		"an added authority": {2, verifyCA, func(c *pgx.ConnConfig) { trust(c.TLSConfig.RootCAs, certs[1]) }, []string{"tls", "tls"}},
		"other authorities": {2, verifyCA, func(c *pgx.ConnConfig) {
			c.TLSConfig.RootCAs = trust(x509.NewCertPool(), certs[1])
		}, []string{"refused", "tls"}},
		"other authorities for one host": {1, verifyCA, func(c *pgx.ConnConfig) {
			c.TLSConfig.RootCAs = trust(x509.NewCertPool(), certs[1])
		}, []string{"refused"}},
		"sslcert stays": {2, "sslmode=require&sslcert=" + clientCert + "&sslkey=" + clientKey, func(c *pgx.ConnConfig) {
			c.TLSConfig.MinVersion = tls.VersionTLS13
		}, []string{"tls /CN=postgres", "tls /CN=postgres"}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				dsn := "postgres://postgres@" + strings.Join(addrs[:c.hosts], ",") + "/postgres?engine=independent&" + c.params
				pool := openWithPoolConfig(t, strings.TrimSuffix(dsn, "&"), func(config *pgxpool.Config) {
					config.ConnConfig.LookupFunc = func(context.Context, string) ([]string, error) { return []string{"127.0.0.1"}, nil }
					c.change(config.ConnConfig)
				})
				for i, want := range c.want {
					const query = "select concat_ws(' ', case when ssl then 'tls' end, client_dn) from pg_stat_ssl where pid = pg_backend_pid()"
					var got string
					if err := pool.QueryRow(cluster.WithNode(t.Context(), addrs[i]), query).Scan(&got); err != nil {
						require.ErrorContains(t, err, "certificate")
						got = "refused"
					}
					require.Equal(t, want, got, addrs[i])
				}
			})
		})
	}
}

func TestPgxpoolIdleTimeOfZeroKeepsConnectionsBetweenCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Nodes: 1})
		var logins atomic.Int64
		pool := openWithPoolConfig(t, sim.DSN(), func(c *pgxpool.Config) {
			dialInMemory(c, sim)
			c.MaxConnIdleTime = 0
			c.BeforeConnect = func(context.Context, *pgx.ConnConfig) error {
				logins.Add(1)
				return nil
			}
		})
		for range 20 {
			_, err := pool.Exec(t.Context(), "select 1")
			require.NoError(t, err)
			virtualtime.Sleep(200 * time.Millisecond)
		}
		require.EqualValues(t, 1, logins.Load())
	})
}

func TestPgxpoolMinimumKeepsALockUntilTheLifetime(t *testing.T) {
	const idleTime = 2 * time.Second
	for name, c := range map[string]struct {
		minConns int32
		lifetime time.Duration
		// heldFor is how long the unused pool keeps the lock.
		heldFor time.Duration
	}{
		"no minimum":           {0, time.Hour, idleTime},
		"a lifetime":           {2, time.Minute, time.Minute},
		"the default lifetime": {2, time.Hour, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			if c.heldFor == time.Hour {
				longtest.SkipBelow(t, longtest.Full)
			}
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Nodes: 1})
				open := func() *pgxpool.Pool {
					return openWithPoolConfig(t, drivertest.WithParams(sim.DSN(), "probe_interval=5s"), func(config *pgxpool.Config) {
						dialInMemory(config, sim)
						config.MinConns, config.MaxConnIdleTime, config.MaxConnLifetime = c.minConns, idleTime, c.lifetime
					})
				}
				getsLock := func() (got bool) {
					require.NoError(t, open().QueryRow(t.Context(), "select pg_try_advisory_lock(7)").Scan(&got))
					return got
				}
				require.True(t, getsLock())
				virtualtime.Sleep(c.heldFor - time.Second)
				require.False(t, getsLock())
				virtualtime.Sleep(10 * time.Second)
				require.True(t, getsLock())
			})
		})
	}
}
