package topology_test

import (
	"bytes"
	"context"
	"database/sql"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
)

// probeHookConn calls beforeProbe with the number of each probe that is sent on it.
type probeHookConn struct {
	net.Conn
	probes      int
	beforeProbe func(number int)
}

func (c *probeHookConn) Write(p []byte) (int, error) {
	if bytes.Contains(p, []byte("then 'standby'")) {
		c.probes++
		c.beforeProbe(c.probes)
	}
	return c.Conn.Write(p)
}

// The address leads one login to a standby, and all later ones to the promoted server. The node
// moves there while the driver is still checking the standby's connection.
func TestNodeMovesWhileConnIsVerified(t *testing.T) {
	old, promoted := pair(t)
	standby := old.Standby(t)
	require.NoError(t, promoted.Promote())

	type operationKey struct{}
	var target atomic.Value // an empty address refuses the prober's dials
	target.Store(old.Addr())
	var standbyDialed atomic.Bool
	checking, moved, connected := make(chan struct{}), make(chan struct{}), make(chan struct{})
	config := drivertest.Config(t, drivertest.Patient("postgres://postgres@rw:1/postgres?sslmode=disable"))
	config.DialFunc = func(ctx context.Context, network, _ string) (net.Conn, error) {
		if address := target.Load().(string); address != "" {
			return new(net.Dialer).DialContext(ctx, network, address)
		}
		if ctx.Value(operationKey{}) == nil || standbyDialed.Swap(true) {
			return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
		}
		conn, err := new(net.Dialer).DialContext(ctx, network, standby.Addr())
		if err != nil {
			return nil, err
		}
		return &probeHookConn{Conn: conn, beforeProbe: func(number int) {
			if number == 2 { // the first one has made the standby the node's server
				close(checking)
				<-moved
			}
		}}, nil
	}
	config.AfterConnect = func(_ context.Context, conn *pgx.Conn) error {
		if conn.PgConn().ParameterStatus("in_hot_standby") == "on" {
			close(connected)
		}
		return nil
	}
	db := sql.OpenDB(driver.NewConnector(config))
	defer func() { assert.NoError(t, db.Close()) }()
	finishCheck := sync.OnceFunc(func() { close(moved) })
	defer finishCheck()
	insert(t, db, 1)

	target.Store("")
	require.NoError(t, old.Kill())
	drivertest.WaitState(t, db, 0, health.Down)
	inserted := make(chan error, 1)
	go func() { // ends with the statement
		_, err := db.ExecContext(context.WithValue(t.Context(), operationKey{}, true), "insert into ledger values (2)")
		inserted <- err
	}()
	awaitClose(t, checking)
	target.Store(promoted.Addr())
	drivertest.WaitRoles(t, db, cluster.RoleWriter)
	finishCheck()
	awaitClose(t, connected)

	require.NoError(t, <-inserted)
	for _, port := range holdSessions(t, db, 8) {
		require.Equal(t, promoted.Port(), port)
	}
}

func awaitClose(t *testing.T, c <-chan struct{}) {
	t.Helper()
	select {
	case <-c:
	case <-time.After(20 * time.Second):
		require.FailNow(t, "timed out")
	}
}
