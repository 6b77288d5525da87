package scenarios_test

import (
	"context"
	"database/sql"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// moving opens a DB on one address, which leads to the server that to names, and returns its
// warnings too.
func moving(t *testing.T, to *atomic.Pointer[pgconn.DialFunc]) (*sql.DB, <-chan string) {
	warned := make(chan string, 100)
	return drivertest.OpenWith(t, "postgres://postgres@a:1/postgres?sslmode=disable&acquire_timeout=1s", func(c *driver.Config) {
		c.DialFunc = func(ctx context.Context, network, _ string) (net.Conn, error) { return (*to.Load())(ctx, network, "") }
		c.Events.Warned = func(message string) { warned <- message }
	}), warned
}

func leadingTo(dial pgconn.DialFunc, addr string) *pgconn.DialFunc {
	to := pgconn.DialFunc(func(ctx context.Context, network, _ string) (net.Conn, error) { return dial(ctx, network, addr) })
	return &to
}

// refusedBeside checks that an operation which needs a new connection fails, while open ones work.
func refusedBeside(t *testing.T, db *sql.DB, move func()) {
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), "insert into rows values (1)")
	require.NoError(t, err)
	move()
	for held := 0; held < 8 && err == nil; held++ { // the idle ones come first
		var conn *cluster.Conn
		if conn, err = drivertest.ClusterOf(t, db).Acquire(t.Context()); err == nil {
			defer conn.Release()
		}
	}
	require.Error(t, err)
	_, err = db.ExecContext(t.Context(), "insert into rows values (2)")
	require.ErrorAs(t, err, new(*cluster.IdentityError))
	require.ErrorContains(t, err, "new connections to a:1 lead to cluster")
	require.ErrorAs(t, drivertest.ClusterOf(t, db).Stats().Nodes[0].Err, new(*cluster.IdentityError))
	require.NoError(t, tx.Commit())
}

func TestAddressLeadsToAnotherCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		blue, green := startRows(t), startRows(t)
		var to atomic.Pointer[pgconn.DialFunc]
		to.Store(leadingTo(blue.Dial, blue.Node(1).Addr()))
		var dials atomic.Int32
		counted := func(ctx context.Context, network, addr string) (net.Conn, error) {
			dials.Add(1)
			return green.Dial(ctx, network, addr)
		}
		db, warned := moving(t, &to)
		defer db.Close()
		require.NoError(t, db.Ping())
		time.Sleep(time.Second) // the prober keeps its connection from now on
		refusedBeside(t, db, func() { to.Store(leadingTo(counted, green.Node(1).Addr())) })
		require.LessOrEqual(t, dials.Load(), int32(12), "two seconds of waiting")
		require.Equal(t, [2]int{1, 0}, [2]int{written(t, blue), written(t, green)})
		require.Len(t, warned, 1)
		require.Contains(t, <-warned, "call Cluster.Reset")

		drivertest.ClusterOf(t, db).Reset()
		_, err := db.ExecContext(t.Context(), "insert into rows values (3)")
		require.NoError(t, err)
		require.Equal(t, [2]int{1, 1}, [2]int{written(t, blue), written(t, green)})
		require.Contains(t, <-warned, "now belongs to cluster")
	})
}

func TestAddressLeadsToAnotherServer(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var to atomic.Pointer[pgconn.DialFunc]
	lead := func(s *pgtest.Server) { to.Store(leadingTo(new(net.Dialer).DialContext, s.Addr())) }
	blue, green := pgtest.Start(t, pgtest.Options{}), pgtest.Start(t, pgtest.Options{})
	for _, s := range []*pgtest.Server{blue, green} {
		drivertest.Control(t, s, "create table rows (id int)")
	}
	// Both are copies of one template.
	drivertest.Control(t, green, "alter function pg_control_system rename to control")
	drivertest.Control(t, green, "create function pg_catalog.pg_control_system(out system_identifier int8) language sql as 'select 7'")
	lead(blue)
	synctest.Test(t, func(t *testing.T) {
		db, warned := moving(t, &to)
		require.NoError(t, db.Ping())
		virtualtime.Sleep(time.Second) // the prober keeps its connection from now on
		refusedBeside(t, db, func() { lead(green) })
		require.Equal(t, "0", drivertest.Control(t, green, "select count(*) from rows"))

		// Once its sessions have ended, the node is the other cluster.
		<-warned
		drivertest.Control(t, blue, "select count(pg_terminate_backend(pid)) from pg_stat_activity where pid <> pg_backend_pid() and datname is not null")
		require.Contains(t, <-warned, "now belongs to cluster")
		for range 4 {
			_, err := db.ExecContext(t.Context(), "insert into rows values (3)")
			require.NoError(t, err)
		}
		require.Equal(t, "4", drivertest.Control(t, green, "select count(*) from rows"))
	})
}
