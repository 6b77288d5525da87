package scenarios_test

import (
	"context"
	"database/sql"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// endpoints stands for proxies or DNS names: each host leads new connections to one address.
type endpoints struct {
	targets sync.Map
	dials   atomic.Int64
}

func (e *endpoints) lead(host string, to interface{ Addr() string }) {
	e.targets.Store(host+":1", to.Addr())
}

// open opens a DB with no key set on a list of the hosts.
func (e *endpoints) open(t *testing.T, hosts string, params ...string) *sql.DB {
	config := drivertest.Config(t, drivertest.WithParams("postgres://postgres@"+hosts+"/postgres?sslmode=disable", params...))
	config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
		to, _ := e.targets.Load(address)
		e.dials.Add(1)
		return new(net.Dialer).DialContext(ctx, network, to.(string))
	}
	db := sql.OpenDB(driver.NewConnector(config))
	t.Cleanup(func() { assert.NoError(t, db.Close()) })
	return db
}

// pair starts a primary with the table ledger, and its standby.
func pair(t *testing.T, setup ...string) (primary, standby *pgtest.Server) {
	longtest.SkipBelow(t, longtest.Full)
	primary = pgtest.Start(t, pgtest.Options{})
	for _, statement := range append(setup, "create table ledger (id int)") {
		drivertest.Control(t, primary, statement)
	}
	return primary, primary.Standby(t)
}

// demote restarts a server as a standby of no other.
func demote(t *testing.T, s *pgtest.Server) {
	signal := filepath.Join(drivertest.Control(t, s, "show data_directory"), "standby.signal")
	require.NoError(t, s.Set("primary_conninfo", ""))
	require.NoError(t, s.Kill())
	require.NoError(t, os.WriteFile(signal, nil, 0o666))
	require.NoError(t, s.Restart())
}

func within(t *testing.T, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

func insert(t *testing.T, db *sql.DB, id int) {
	t.Helper()
	_, err := db.ExecContext(within(t, 20*time.Second), "insert into ledger values ($1)", id)
	require.NoError(t, err)
}

// holdSessions keeps n connections in use, so that the pool has to grow.
func holdSessions(t *testing.T, db *sql.DB, n int) (ports []int) {
	for range n {
		tx, err := db.BeginTx(within(t, 20*time.Second), nil)
		require.NoError(t, err)
		defer func() { _ = tx.Rollback() }() // it may have been cut
		var port int
		require.NoError(t, tx.QueryRowContext(within(t, 20*time.Second), "select inet_server_port()").Scan(&port))
		ports = append(ports, port)
	}
	return ports
}

func TestAddressFollowsFailover(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*testing.T, *pgtest.Server){
		"restarted as a standby": demote,
		"made read-only": func(t *testing.T, s *pgtest.Server) {
			require.NoError(t, s.Set("default_transaction_read_only", "on"))
		},
	} {
		for _, pooled := range []bool{false, true} {
			t.Run(name+map[bool]string{true: ", behind poolers"}[pooled], func(t *testing.T) {
				old, promoted := pair(t)
				var first, second interface{ Addr() string } = old, promoted
				if pooled {
					first, second = poolerOf(t, old), poolerOf(t, promoted)
				}
				var e endpoints
				e.lead("rw", first)
				db := e.open(t, "rw:1")
				insert(t, db, 1)
				drivertest.Probed(t, db, 2)

				lose(t, old)
				require.NoError(t, promoted.Promote())
				drivertest.WaitRoles(t, db, cluster.RoleReadOnly)
				e.lead("rw", second)
				for range 10 {
					insert(t, db, 2)
				}
				require.Equal(t, "10", drivertest.Control(t, promoted, "select count(*) from ledger where id = 2"))
			})
		}
	}
}

func TestAddressLeadsToStandbyForAMoment(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"direct", "behind poolers", "engine=mesh"} {
		t.Run(kind, func(t *testing.T) {
			primary, standby := pair(t)
			drivertest.Control(t, standby, "select pg_wal_replay_pause()::text")
			var first, second interface{ Addr() string } = primary, standby
			params := []string{"probe_interval=20ms"}
			if kind == "behind poolers" {
				first, second = poolerOf(t, primary), poolerOf(t, standby)
			} else if kind != "direct" {
				params = append(params, kind)
			}
			var e endpoints
			e.lead("rw", first)
			db := e.open(t, "rw:1", params...)
			insert(t, db, 1)
			drivertest.Probed(t, db, 3)

			e.lead("rw", second)
			before := e.dials.Load()
			var reads sync.WaitGroup
			for range 8 {
				reads.Go(func() { // ends with its read
					var rows int
					assert.NoError(t, db.QueryRowContext(within(t, 20*time.Second), "select count(*) from ledger, pg_sleep(0.1)").Scan(&rows))
					assert.Equal(t, 1, rows)
				})
			}
			eventually(t, func(t *assert.CollectT) { assert.Greater(t, e.dials.Load(), before, "the pool grows") })
			e.lead("rw", first)
			reads.Wait()
			for _, port := range holdSessions(t, db, 6) {
				require.Equal(t, primary.Port(), port)
			}
		})
	}
}

// The old primary lives on, and the prober's connection with it.
func TestAddressLeadsToPromotedServer(t *testing.T) {
	t.Parallel()
	old, promoted := pair(t)
	var e endpoints
	e.lead("rw", old)
	db := e.open(t, "rw:1")
	insert(t, db, 1)
	drivertest.Probed(t, db, 3)
	held, err := db.Conn(t.Context())
	require.NoError(t, err)
	_, err = held.ExecContext(t.Context(), "set work_mem = '7MB'") // without state, it may move after an idle second
	require.NoError(t, err)
	require.NoError(t, promoted.Promote())
	e.lead("rw", promoted)
	holdSessions(t, db, 5)
	_, err = held.ExecContext(t.Context(), "insert into ledger values (2)")
	require.Error(t, err, "it would be lost")
	require.NoError(t, held.Close())
	for range 10 {
		insert(t, db, 2)
	}
	require.Equal(t, "10", drivertest.Control(t, promoted, "select count(*) from ledger where id = 2"))

	// A stale answer of the name service leads back.
	e.lead("rw", old)
	require.NoError(t, promoted.Restart())
	drivertest.WaitRoles(t, db, cluster.RoleSuperseded)
	_, err = db.ExecContext(drivertest.Briefly(t), "insert into ledger values (3)")
	require.ErrorContains(t, err, "old primary")
	e.lead("rw", promoted)
	insert(t, db, 3)
	require.Equal(t, "1", drivertest.Control(t, old, "select count(*) from ledger"))
}

// A switchover exchanges the servers behind two names, and open connections stay as they are.
func TestAddressesAreExchanged(t *testing.T) {
	t.Parallel()
	old, promoted := pair(t)
	var e endpoints
	e.lead("rw", old)
	e.lead("ro", promoted)
	db := e.open(t, "rw:1,ro:1")
	insert(t, db, 1)
	drivertest.Probed(t, db, 3)
	demote(t, old)
	require.NoError(t, promoted.Promote())
	drivertest.WaitRoles(t, db, cluster.RoleReadOnly, cluster.RoleWriter)
	e.lead("rw", promoted)
	e.lead("ro", old)
	eventually(t, func(t *assert.CollectT) { // the transactions need more connections than are open
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
		defer cancel()
		for range 6 {
			tx, err := db.BeginTx(ctx, nil)
			require.NoError(t, err)
			_, err = tx.ExecContext(ctx, "insert into ledger values (2)")
			require.NoError(t, err)
		}
	})
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
}

func TestTimelinesWhateverIsInstalled(t *testing.T) {
	t.Parallel()
	for _, extension := range []string{"pglogical", "spock", "citus"} {
		t.Run(extension, func(t *testing.T) {
			old, promoted := pair(t, "update pg_extension set extname = '"+extension+"'")
			db, _ := drivertest.OpenRoles(t, drivertest.Listed([]*pgtest.Server{old, promoted}))
			drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
			require.NoError(t, promoted.Promote())
			drivertest.WaitRoles(t, db, cluster.RoleSuperseded, cluster.RoleWriter)
			for range 10 {
				insert(t, db, 1)
			}
			require.Equal(t, "0", drivertest.Control(t, old, "select count(*) from ledger"))
		})
	}
}

func TestStandbyOnLaterTimeline(t *testing.T) {
	t.Parallel()
	a, b := pair(t, "create role plain login")
	var e endpoints
	e.lead("a", a)
	e.lead("b", b)
	db := e.open(t, "a:1,b:1", "user=plain")
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
	require.NoError(t, b.Promote())
	drivertest.WaitRoles(t, db, cluster.RoleSuperseded, cluster.RoleWriter)

	demote(t, b)
	drivertest.WaitRoles(t, db, cluster.RoleSuperseded, cluster.RoleReadOnly)
	drivertest.WaitRoles(t, e.open(t, "a:1,b:1", "user=plain"), cluster.RoleSuperseded, cluster.RoleReadOnly)

	e.lead("b", a.Standby(t)) // it has been rebuilt
	require.NoError(t, b.Stop())
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
}

func TestCopiesBehindOneAddressAreDivided(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	copies, _ := drivertest.Servers(t, 2)
	var e endpoints
	e.lead("rw", copies[0])
	db := e.open(t, "rw:1", "probe_interval=20ms")
	drivertest.Probed(t, db, 3)
	ctx := driver.WithCausality(t.Context(), new(driver.Token))
	_, err := db.ExecContext(ctx, "select 1")
	require.NoError(t, err)
	e.lead("rw", copies[1])
	holdSessions(t, db, 5)
	eventually(t, func(t *assert.CollectT) {
		_, err := db.ExecContext(ctx, "select 1")
		assert.ErrorIs(t, err, driver.ErrNoCausality)
	})
}

// Two names of a server that restarts are one server again, also behind a pooler.
func TestRestartDividesNothing(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	s := pgtest.Start(t, pgtest.Options{})
	var e endpoints
	e.lead("a", s)
	e.lead("b", poolerOf(t, s))
	db := e.open(t, "a:1,b:1", "probe_interval=20ms")
	c := drivertest.ClusterOf(t, db)
	for range 2 {
		eventually(t, func(t *assert.CollectT) {
			_, err := db.ExecContext(driver.WithCausality(context.Background(), new(driver.Token)), "select 1")
			assert.NoError(t, err)
			nodes := c.Stats().Nodes
			assert.True(t, nodes[0].State.Serving() && nodes[1].State.Serving())
			assert.Len(t, strings.Fields(nodes[0].SameAs+" "+nodes[1].SameAs), 1)
		})
		require.NoError(t, s.Restart())
	}
}

func eventually(t *testing.T, condition func(*assert.CollectT)) {
	t.Helper()
	require.EventuallyWithT(t, condition, time.Minute, 5*time.Millisecond)
}

func poolerOf(t *testing.T, s *pgtest.Server) *pgtest.Bouncer {
	return s.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction", "server_login_retry": "0.1"}})
}
