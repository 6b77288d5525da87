package differential_test

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

const (
	createOrders = "create table orders (id int)"
	insertOrder  = "insert into orders values (1)"
	countOrders  = "select count(*) from orders"
)

// startPrimary starts a server with an empty table of orders.
func startPrimary(t *testing.T) *pgtest.Server {
	t.Helper()
	primary := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, primary, createOrders)
	return primary
}

// A proxy that sends plain SELECTs to a standby looks like a standby to a probe, but it
// takes writes.
func TestSplittingProxy(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := startPrimary(t)
	standby := primary.Standby(t)
	for mode, transactionMode := range map[string]bool{"session mode": false, "transaction mode": true} {
		t.Run(mode, func(t *testing.T) {
			withBothPools(t, func(t *testing.T, open openFunc) {
				drivertest.Control(t, primary, "delete from orders")
				proxy := &pooler{primary: dialTCP(primary.Addr()), standby: dialTCP(standby.Addr()), transactionMode: transactionMode}
				p := open(t, proxy.listen(t), nil)
				rounds := 0
				repeatFor(3*probeInterval, func() {
					rounds++
					var inRecovery bool
					assert.NoError(t, p.QueryRow(within(t, usualTimeout), "select pg_is_in_recovery()").Scan(&inRecovery), "read")
					assert.NoError(t, exec(t, p, "insert into orders values ($1)", rounds), "write")
					assert.NoError(t, p.Ping(within(t, usualTimeout)), "Ping")
					assert.NoError(t, execInTx(within(t, usualTimeout), p, pgx.TxOptions{}, countOrders, insertOrder), "transaction")
					require.True(t, inRecovery, "the proxy sends a plain SELECT to the standby")
				})
				require.Equal(t, strconv.Itoa(2*rounds), drivertest.Control(t, primary, countOrders))
			})
		})
	}
}

// BEGIN must not share its flush with a read, or the whole transaction runs on the standby.
func TestProxyThatRoutesByTheLastText(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := startPrimary(t)
	standby := primary.Standby(t)
	for name, c := range map[string]struct {
		hidesStandby bool
		refusals     int
	}{"probes show the standby": {false, 0}, "only a refused write shows it": {true, 1}} {
		proxy := &pooler{
			primary: dialTCP(primary.Addr()), standby: dialTCP(standby.Addr()),
			transactionMode: true, routesByLastText: true, hidesStandby: c.hidesStandby,
		}
		dsn := proxy.listen(t)
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db := drivertest.OpenDSN(t, dsn+"&max_conns_per_node=1")
				refusals := 0
				for range 10 {
					if err := readThenWrite(db); err != nil {
						drivertest.RequireState(t, err, "25006")
						refusals++
					}
					virtualtime.Sleep(probeInterval)
				}
				require.Equal(t, c.refusals, refusals)
			})
		})
	}
}

func readThenWrite(db *sql.DB) error {
	tx, err := db.Begin()
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := tx.QueryRow(countOrders+" where id = $1", 1).Scan(new(int)); err != nil {
		return err
	}
	if _, err := tx.Exec(insertOrder); err != nil {
		return err
	}
	return tx.Commit()
}

// When the pool's connections fill a pooler, the prober can't log in. The connections
// still work.
func TestFullPooler(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := startPrimary(t)
	for _, seconds := range []string{"0.01", "0.03", "0.1"} { // the race for the last slot depends on the length
		t.Run("statements of "+seconds+" s", func(t *testing.T) {
			withBothPools(t, func(t *testing.T, open openFunc) {
				full := &pooler{primary: dialTCP(server.Addr()), maxClients: 15, fullCode: "XX000", refusedAsFull: new(atomic.Int64)}
				p := open(t, full.listen(t), nil)
				var burst sync.WaitGroup
				for range 24 {
					burst.Go(func() { assert.NoError(t, exec(t, p, "select pg_sleep("+seconds+")"), "in the burst") })
				}
				burst.Wait()
				repeatFor(time.Second, func() {
					require.NoError(t, exec(t, p, countOrders), "after the burst")
					require.NoError(t, exec(t, p, insertOrder), "after the burst")
					require.NoError(t, p.Ping(within(t, usualTimeout)), "after the burst")
				})
			})
		})
	}
}

// A description that shares BEGIN's request would come from the pooler, without parameters or columns.
func TestPoolerThatAnswersBegin(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table visits (name text)")
	proxy := &pooler{primary: dialTCP(server.Addr()), transactionMode: true, answersBegin: true}
	dsn, ctx := drivertest.Patient(proxy.listen(t)), t.Context()
	const insert = "insert into visits values ($1) returning name"
	query := func(tx pgx.Tx, name string) error { return tx.QueryRow(ctx, insert, name).Scan(&name) }
	for kind, first := range map[string]func(tx pgx.Tx, name string) error{
		"query": query,
		"batch": func(tx pgx.Tx, name string) error {
			var batch pgx.Batch
			batch.Queue(insert, name)
			return tx.SendBatch(ctx, &batch).Close()
		},
		"prepare": func(tx pgx.Tx, name string) error {
			if desc, err := tx.Prepare(ctx, "visit", insert); err != nil || len(desc.ParamOIDs) != 1 {
				return fmt.Errorf("described as %v: %v", desc, err)
			}
			return query(tx, name)
		},
		"cut after BEGIN": func(tx pgx.Tx, name string) error {
			proxy.cutAfterBegin.Store(true)
			defer proxy.cutAfterBegin.Store(false)
			return query(tx, name)
		},
	} {
		for _, mode := range []string{"cache_statement", "describe_exec"} {
			t.Run(kind+"/"+mode, func(t *testing.T) {
				pool := drivertest.ClusterOf(t, drivertest.OpenDSN(t, dsn+"&default_query_exec_mode="+mode))
				for _, end := range []func(pgx.Tx, context.Context) error{pgx.Tx.Rollback, pgx.Tx.Commit} {
					tx, err := pool.Begin(ctx)
					require.NoError(t, err)
					defer tx.Rollback(ctx)
					require.NoError(t, first(tx, t.Name()))
					require.NoError(t, end(tx, ctx))
				}
				require.Equal(t, "1", drivertest.Control(t, server, "select count(*) from visits where name = '"+t.Name()+"'"))
			})
		}
	}
}

// replicaParameters is what PgDog reports at a login if it has asked a replica.
var replicaParameters = map[string]string{"in_hot_standby": "on", "default_transaction_read_only": "off"}

// openWithHook opens a DB with one handle, whose AfterConnect runs a statement. Its probes use that session.
func openWithHook(t *testing.T, dsn, statement string) *sql.DB {
	db := drivertest.OpenWith(t, dsn, func(c *driver.Config) {
		c.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error { return conn.PgConn().Exec(ctx, statement).Close() }
	})
	db.SetMaxOpenConns(1)
	return db
}

// requireWritesAs checks, over several rounds of all probes, that writes succeed under a role.
func requireWritesAs(t *testing.T, db *sql.DB, want string) {
	t.Helper()
	for range 12 {
		var user string
		require.NoError(t, db.QueryRowContext(within(t, usualTimeout), insertOrder+" returning current_user").Scan(&user))
		require.Equal(t, want, user)
		virtualtime.Sleep(time.Second)
		node := drivertest.ClusterOf(t, db).Stats().Nodes[0]
		require.Equal(t, health.Up, node.State)
		require.Equal(t, cluster.RoleWriter, node.Role)
	}
}

func TestPoolerThatMishandlesSetLocal(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := startPrimary(t)
	drivertest.Control(t, primary, "create role tenant")
	drivertest.Control(t, primary, "grant insert on orders to tenant")
	standby := primary.Standby(t)
	for kind, handling := range map[string]mixedSetHandling{"refuses it": refusesMixedSet, "keeps it": keepsMixedSet} {
		for servers, toStandby := range map[string]serverDialer{"one server": nil, "split reads": dialTCP(standby.Addr())} {
			proxy := &pooler{primary: dialTCP(primary.Addr()), standby: toStandby, parameters: replicaParameters, mixedSet: handling}
			dsn := proxy.listen(t)
			t.Run(kind+"/"+servers+"/AfterConnect", func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { requireWritesAs(t, openWithHook(t, dsn, "set role tenant"), "tenant") })
			})
			t.Run(kind+"/"+servers+"/session_reset=off", func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					db := drivertest.OpenDSN(t, dsn+"&session_reset=off&max_conns_per_node=1")
					_, err := db.Exec("set role tenant")
					require.NoError(t, err)
					requireWritesAs(t, db, "tenant")
				})
			})
		}
	}
}

// Behind a pooler the probes run under the hook's role, and the login's report may be that of another server.
func TestRefusedProbeBehindAPoolerKeepsTheWriter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := startPrimary(t)
	drivertest.Control(t, primary, "create role tenant")
	drivertest.Control(t, primary, "grant insert on orders to tenant")
	drivertest.Control(t, primary, "revoke execute on function pg_is_in_recovery() from public")
	dsn := (&pooler{primary: dialTCP(primary.Addr()), parameters: replicaParameters, mixedSet: refusesMixedSet}).listen(t)
	synctest.Test(t, func(t *testing.T) { requireWritesAs(t, openWithHook(t, dsn, "set role tenant"), "tenant") })
}
