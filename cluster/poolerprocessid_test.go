//go:build unix

package cluster_test

import (
	"bytes"
	"context"
	"database/sql"
	"net"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// smallProcess is a connection whose BackendKeyData has the process ID 1.
type smallProcess struct{ net.Conn }

func (s smallProcess) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	if _, key, found := bytes.Cut(b[:n], []byte{'K', 0, 0, 0, 12}); found {
		copy(key, []byte{0, 0, 0, 1})
	}
	return n, err
}

// TestPoolerWithSmallProcessID: one in a thousand of a pooler's random numbers looks like a
// process ID. The pooler is recognised even if that happens at the first login.
func TestPoolerWithSmallProcessID(t *testing.T) {
	b := startBouncerOf(t, "transaction", 1)
	virtualtime.Test(t, func(t *testing.T) {
		neighbour, err := sql.Open("pgx", b.DSN())
		require.NoError(t, err)
		defer neighbour.Close()
		_, err = neighbour.Exec("prepare theirs as select 1")
		require.NoError(t, err)
		db := drivertest.OpenWith(t, b.DSN(), func(c *driver.Config) {
			c.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
				conn, err := new(net.Dialer).DialContext(ctx, network, addr)
				if err != nil {
					return nil, err
				}
				return smallProcess{conn}, nil
			}
		})
		_, err = db.Exec("prepare ours as select 1")
		require.NoError(t, err)
		drivertest.CheckIdle(t, db) // after the session's reset
		_, err = neighbour.Exec("execute theirs")
		require.NoError(t, err)
	})
}
