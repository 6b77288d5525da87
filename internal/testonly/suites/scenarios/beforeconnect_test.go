package scenarios_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// changing returns a BeforeConnect that makes a change, and never fails.
func changing(change func(*pgx.ConnConfig)) func(context.Context, *pgx.ConnConfig) error {
	return func(_ context.Context, c *pgx.ConnConfig) error {
		change(c)
		return nil
	}
}

// parsingAgain returns a BeforeConnect that replaces the whole configuration.
func parsingAgain(dsn string) func(context.Context, *pgx.ConnConfig) error {
	return func(_ context.Context, c *pgx.ConnConfig) error {
		parsed, err := pgx.ParseConfig(dsn)
		if err == nil {
			*c = *parsed
		}
		return err
	}
}

func TestTLSOfBeforeConnect(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server, dsn, right := drivertest.StartTLS(t)
	wrong, _ := drivertest.Certificate(t)
	verifying := func(cert string) func(context.Context, *pgx.ConnConfig) error {
		text, err := os.ReadFile(cert)
		require.NoError(t, err)
		roots := x509.NewCertPool()
		require.True(t, roots.AppendCertsFromPEM(text))
		return changing(func(c *pgx.ConnConfig) {
			c.TLSConfig, c.Fallbacks = &tls.Config{RootCAs: roots, ServerName: c.Host}, nil
		})
	}
	list := strings.Replace(dsn, server.Addr(), "localhost:1,"+server.Addr(), 1) + "sslmode=verify-full&sslrootcert="
	for name, c := range map[string]struct {
		mode    string
		hook    func(context.Context, *pgx.ConnConfig) error
		refused bool
	}{
		"prefer, a wrong certificate":   {"prefer", verifying(wrong), true},
		"prefer, the right certificate": {"prefer", verifying(right), false},
		"allow, a wrong certificate":    {"allow", verifying(wrong), true},
		"allow, the right certificate":  {"allow", verifying(right), false},
		"a list, a wrong certificate":   {"prefer", parsingAgain(list + wrong), true},
		"a list, the right certificate": {"prefer", parsingAgain(list + right), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := drivertest.OpenWith(t, dsn+"sslmode="+c.mode, func(cfg *driver.Config) { cfg.BeforeConnect = c.hook })
				var encrypted bool
				err := db.QueryRowContext(t.Context(), "select ssl from pg_stat_ssl where pid = pg_backend_pid()").Scan(&encrypted)
				if c.refused {
					require.ErrorContains(t, err, "certificate")
					return
				}
				require.NoError(t, err)
				require.True(t, encrypted)
			})
		})
	}
}

// The server has no TLS, so each login needs the attempt without it.
func TestShuffledAttemptsAreAllMade(t *testing.T) {
	for _, mode := range []string{"allow", "prefer"} {
		t.Run(mode, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var lost atomic.Int64
				sim := startRows(t)
				dsn := strings.Replace(listSim(sim, "", 1), "disable", mode, 1)
				db := drivertest.OpenWith(t, dsn, func(c *driver.Config) {
					c.DialFunc, c.BeforeConnect = sim.Dial, stdlib.RandomizeHostOrderFunc
					c.Nodes[0].Conn.AfterNetConnect = func(_ context.Context, login *pgconn.Config, conn net.Conn) (net.Conn, error) {
						if (login.TLSConfig == nil) == (login.Fallbacks[0].TLSConfig == nil) {
							lost.Add(1)
						}
						return conn, nil
					}
				})
				drivertest.Hold(t, db, sim.Node(1), 12)()
				require.Zero(t, lost.Load(), "logins that have lost an attempt")
			})
		})
	}
}

func TestOnPgErrorOfBeforeConnectRepeatsNoWrite(t *testing.T) {
	const schema = `drop sequence if exists runs_in_doubt; create sequence runs_in_doubt;
		create table if not exists rows_in_doubt (n int);
		create or replace function write_in_doubt() returns int language plpgsql as $$ begin
			perform nextval('runs_in_doubt');
			raise warning 'in doubt' using errcode = '08007';
			raise exception 'conflict' using errcode = '40001';
		end $$`
	var calls atomic.Int64
	counting := func(next pgconn.PgErrorHandler) pgconn.PgErrorHandler {
		return func(conn *pgconn.PgConn, err *pgconn.PgError) bool {
			if err.Code == "40001" {
				calls.Add(1)
			}
			return next == nil || next(conn, err)
		}
	}
	for name, c := range map[string]struct {
		hook  func(context.Context, *pgx.ConnConfig) error
		calls int64
	}{
		"replaced":     {changing(func(c *pgx.ConnConfig) { c.OnPgError = counting(nil) }), 1},
		"wrapped":      {changing(func(c *pgx.ConnConfig) { c.OnPgError = counting(c.OnPgError) }), 1},
		"removed":      {changing(func(c *pgx.ConnConfig) { c.OnPgError, c.OnNotice, c.Tracer = nil, nil, nil }), 0},
		"parsed again": {parsingAgain(drivertest.SharedDSN(t)), 0},
	} {
		t.Run(name, func(t *testing.T) {
			drivertest.WithShared(t, func(t *testing.T) {
				calls.Store(0)
				db := drivertest.OpenWith(t, drivertest.SharedDSN(t), func(cfg *driver.Config) { cfg.BeforeConnect = c.hook })
				_, err := db.ExecContext(t.Context(), schema)
				require.NoError(t, err)
				_, err = db.ExecContext(t.Context(), "insert into rows_in_doubt values (write_in_doubt())")
				require.Equal(t, []string{"1"}, firstColumn(t, db, "select last_value from runs_in_doubt"))
				require.ErrorAs(t, err, new(*driver.OutcomeUnknownError))
				require.Equal(t, c.calls, calls.Load())
			})
		})
	}
}

func firstColumn(t *testing.T, db *sql.DB, query string) (values []string) {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), query)
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		var value string
		require.NoError(t, rows.Scan(&value))
		values = append(values, value)
	}
	require.NoError(t, rows.Err())
	return values
}

// textTracer records the texts that it is told of.
type textTracer struct {
	mu                sync.Mutex
	queries, prepares []string
}

func (r *textTracer) TraceQueryStart(ctx context.Context, _ *pgx.Conn, data pgx.TraceQueryStartData) context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.queries = append(r.queries, data.SQL)
	return ctx
}

func (r *textTracer) TracePrepareStart(ctx context.Context, _ *pgx.Conn, data pgx.TracePrepareStartData) context.Context {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.prepares = append(r.prepares, data.SQL)
	return ctx
}

func (*textTracer) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

func (*textTracer) TracePrepareEnd(context.Context, *pgx.Conn, pgx.TracePrepareEndData) {}

func TestTracerOfBeforeConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var ofNode, ofHook textTracer
		db := openHooked(t, startRows(t), "", func(c *driver.Config) {
			c.Nodes[0].Conn.Tracer = &ofNode
			c.BeforeConnect = changing(func(c *pgx.ConnConfig) { c.Tracer = &ofHook })
		})
		defer db.Close()
		firstColumn(t, db, "select 1")
		_, err := drivertest.ClusterOf(t, db).Exec(t.Context(), "select 2")
		require.NoError(t, err)
		require.Equal(t, []string{"select 1", "select 2"}, ofHook.queries)
		require.Empty(t, ofNode.queries)
	})
}

func TestCacheCapacitiesOfBeforeConnect(t *testing.T) {
	const describing = "&default_query_exec_mode=cache_describe"
	for name, c := range map[string]struct {
		params string
		change func(*pgx.ConnConfig)
		// prepares counts the preparations in two rounds of three statements.
		prepares int
	}{
		"no change":         {"", func(*pgx.ConnConfig) {}, 3},
		"fewer statements":  {"", func(c *pgx.ConnConfig) { c.StatementCacheCapacity = 1 }, 6},
		"no statements":     {"", func(c *pgx.ConnConfig) { c.StatementCacheCapacity = 0 }, 6},
		"a negative number": {"", func(c *pgx.ConnConfig) { c.StatementCacheCapacity = -1 }, 6},
		"more statements":   {"&statement_cache_capacity=1", func(c *pgx.ConnConfig) { c.StatementCacheCapacity = 9 }, 3},
		"descriptions":      {describing, func(c *pgx.ConnConfig) { c.DescriptionCacheCapacity = 1 }, 6},
		"the other cache":   {describing, func(c *pgx.ConnConfig) { c.StatementCacheCapacity = 0 }, 3},
		"with another mode": {"", func(c *pgx.ConnConfig) {
			c.DefaultQueryExecMode, c.StatementCacheCapacity, c.DescriptionCacheCapacity = pgx.QueryExecModeExec, 0, 0
		}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var traced textTracer
				db := openHooked(t, startRows(t), c.params, func(cfg *driver.Config) {
					cfg.Nodes[0].Conn.Tracer, cfg.BeforeConnect = &traced, changing(c.change)
					cfg.Events.Warned = func(string) {}
				})
				defer db.Close()
				for i := range 6 {
					_, err := db.ExecContext(t.Context(), fmt.Sprintf("delete from rows where id = $1 + %d", i%3), 1)
					require.NoError(t, err)
				}
				require.Len(t, traced.prepares, c.prepares)
			})
		})
	}
}

// With pgx, such a hook leads the login to another server.
func TestLoginFailsIfBeforeConnectLeadsElsewhere(t *testing.T) {
	dial := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("the hook's dialer") }
	lookup := func(context.Context, string) ([]string, error) { return nil, errors.New("the hook's lookup") }
	for name, c := range map[string]struct {
		change func(*pgx.ConnConfig)
		remedy string
	}{
		"host":   {func(c *pgx.ConnConfig) { c.Host = "elsewhere" }, "SetNodes"},
		"port":   {func(c *pgx.ConnConfig) { c.Port = 1 }, "SetNodes"},
		"dialer": {func(c *pgx.ConnConfig) { c.DialFunc = dial }, "Config.DialFunc"},
		"lookup": {func(c *pgx.ConnConfig) { c.LookupFunc = lookup }, "Config.Resolver"},

		"net.Dialer":   {func(c *pgx.ConnConfig) { c.DialFunc = (&net.Dialer{Resolver: new(net.Resolver)}).DialContext }, "Config.DialFunc"},
		"net.Resolver": {func(c *pgx.ConnConfig) { c.LookupFunc = (&net.Resolver{PreferGo: true}).LookupHost }, "Config.Resolver"},
	} {
		runWithoutStalls(t, name, func(t *testing.T) {
			db := openHooked(t, startRows(t), "", func(cfg *driver.Config) { cfg.BeforeConnect = changing(c.change) })
			defer db.Close()
			_, err := db.ExecContext(within(t, time.Minute), "delete from rows")
			require.ErrorAs(t, err, new(*cluster.HookError))
			require.ErrorContains(t, err, c.remedy)
		})
	}
}

// With pgx, all logins would go to the hook's host. So the other nodes get no work.
func TestLoginFailsIfBeforeConnectSetsAnotherListedHost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 3, InMemory: true})
		second, err := pgx.ParseConfig(listSim(sim, "", 2))
		require.NoError(t, err)
		db := drivertest.OpenWith(t, listSim(sim, "", 1, 2, 3), func(cfg *driver.Config) {
			cfg.DialFunc, cfg.Events.Warned = sim.Dial, func(string) {}
			cfg.BeforeConnect = changing(func(c *pgx.ConnConfig) { c.Host, c.Port = second.Host, second.Port })
		})
		_, err = db.ExecContext(driver.WithNode(within(t, time.Minute), sim.Node(1).Addr()), "select 1")
		require.ErrorAs(t, err, new(*cluster.HookError))
		require.ErrorContains(t, err, "it can't change the address")
		for range 10 {
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			defer conn.Close()
			_, err = conn.ExecContext(within(t, time.Minute), "select 1")
			require.NoError(t, err)
		}
		for _, n := range drivertest.ClusterOf(t, db).Stats().Nodes {
			require.Equal(t, n.Addr == sim.Node(2).Addr(), n.Picks > 0, n.Addr)
		}
	})
}

func TestIgnoredChangesOfBeforeConnectGetOneWarning(t *testing.T) {
	shuffling := func(dsn string) func(context.Context, *pgx.ConnConfig) error {
		return func(ctx context.Context, c *pgx.ConnConfig) error {
			return errors.Join(parsingAgain(dsn)(ctx, c), stdlib.RandomizeHostOrderFunc(ctx, c))
		}
	}
	remedies := []string{"SetNodes", "default_query_exec_mode"}
	for name, c := range map[string]struct {
		change   func(*pgx.ConnConfig)
		fromDSN  func(string) func(context.Context, *pgx.ConnConfig) error
		remedies []string
	}{
		"exec mode":    {change: func(c *pgx.ConnConfig) { c.DefaultQueryExecMode = pgx.QueryExecModeExec }, remedies: remedies[1:]},
		"password":     {change: func(c *pgx.ConnConfig) { c.Password = "secret" }},
		"parsed again": {fromDSN: parsingAgain},
		"shuffled":     {fromDSN: shuffling},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{Nodes: 3, InMemory: true})
				dsn := strings.Replace(listSim(sim, "", 1, 2, 3), "disable", "prefer", 1)
				warned := make(chan string, 100)
				db := drivertest.OpenWith(t, dsn, func(cfg *driver.Config) {
					cfg.DialFunc, cfg.BeforeConnect = sim.Dial, changing(c.change)
					if c.fromDSN != nil {
						cfg.BeforeConnect = c.fromDSN(dsn)
					}
					cfg.Events.Warned = func(message string) { warned <- message }
				})
				for node := 1; node <= 3; node++ {
					drivertest.Hold(t, db, sim.Node(node), 2)()
				}
				require.Len(t, warned, min(len(c.remedies), 1))
				if len(warned) > 0 {
					message := <-warned
					named := slices.DeleteFunc(slices.Clone(remedies), func(r string) bool { return !strings.Contains(message, r) })
					require.Equal(t, c.remedies, named, message)
				}
			})
		})
	}
}

// For three seconds, each call of the hook hangs. A worker's session keeps the node in use.
func TestHangingBeforeConnectIsCalledAgain(t *testing.T) {
	const (
		hangTime     = 3 * time.Second
		recoveryTime = hangTime + 11*time.Second // the second call begins after 10 s
	)
	for _, name := range []string{"until its context ends", "whatever its context says"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var hangs atomic.Bool
				sim, ended := startRows(t), make(chan struct{})
				defer close(ended)
				config := drivertest.Config(t, listSim(sim, "&max_conns_per_node=4&min_idle=0", 1))
				config.DialFunc = sim.Dial
				config.BeforeConnect = func(ctx context.Context, _ *pgx.ConnConfig) error {
					if !hangs.Load() {
						return nil
					}
					if name == "whatever its context says" {
						ctx = context.WithoutCancel(ctx)
					}
					select {
					case <-ctx.Done():
					case <-ended:
					}
					return errors.New("the vault doesn't respond")
				}
				db := sql.OpenDB(driver.NewConnector(config))
				t.Cleanup(drivertest.ClusterOf(t, db).Close)
				t.Cleanup(func() { require.NoError(t, db.Close()) })
				worker, err := db.BeginTx(t.Context(), nil)
				require.NoError(t, err)
				work := func() {
					_, err := worker.ExecContext(t.Context(), "select 1")
					require.NoError(t, err)
				}
				work()

				hangs.Store(true)
				var failedAt atomic.Int64 // the start of the last request that has failed
				var requests sync.WaitGroup
				for began := time.Now(); time.Since(began) < 2*recoveryTime; virtualtime.Sleep(100 * time.Millisecond) {
					at := time.Since(began)
					hangs.Store(at < hangTime)
					work()
					requests.Go(func() { // ends with its deadline
						ctx, cancel := context.WithTimeout(t.Context(), time.Second)
						defer cancel()
						if _, err := db.ExecContext(ctx, "select 1"); err != nil {
							failedAt.Store(int64(at))
						}
					})
				}
				requests.Wait()
				lastFailure := time.Duration(failedAt.Load())
				require.NoError(t, worker.Commit())
				require.Greater(t, lastFailure, hangTime+time.Second, "the hanging calls must fill the pool")
				require.Less(t, lastFailure, recoveryTime)
			})
		})
	}
}
