package driver_test

import (
	"context"
	"crypto/tls"
	"database/sql"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
)

// directTLS starts the canned server behind TLS that begins with the connection's
// first byte and with the protocol name "postgresql", as PostgreSQL 17 has it. A client
// that asks for TLS in the old way, or for no protocol, gets no answer.
func directTLS(t *testing.T) (addr, cert string, refused *atomic.Int64) {
	t.Helper()
	cert, key := drivertest.Certificate(t)
	pair, err := tls.LoadX509KeyPair(cert, key)
	require.NoError(t, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	var running sync.WaitGroup
	refused = &atomic.Int64{}
	server := &drivertest.Canned{ClusterID: "c1", NodeID: "1"}
	running.Go(func() { // ends with the listener
		for {
			raw, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { // ends when the client closes its side
				defer raw.Close()
				conn := tls.Server(raw, &tls.Config{Certificates: []tls.Certificate{pair}, NextProtos: []string{"postgresql"}})
				if conn.Handshake() != nil || conn.ConnectionState().NegotiatedProtocol != "postgresql" {
					refused.Add(1)
					return
				}
				server.Serve(conn)
			})
		}
	})
	t.Cleanup(func() { // after the clients are closed
		require.NoError(t, listener.Close())
		running.Wait()
	})
	return listener.Addr().String(), cert, refused
}

func TestDirectTLS(t *testing.T) {
	addr, cert, refused := directTLS(t)
	dsn := "postgres://u@" + addr + "/db?sslmode=verify-full&sslrootcert=" + cert
	for _, own := range []bool{false, true} {
		db := drivertest.OpenWith(t, dsn+"&sslnegotiation=direct", func(c *driver.Config) {
			if own { // the application dials
				c.DialFunc = (&net.Dialer{Timeout: 10 * time.Second}).DialContext
			}
		})
		var v int
		require.NoError(t, db.QueryRow("select 7").Scan(&v))
		require.Equal(t, 7, v)
		_, err := db.Exec("insert something")
		require.NoError(t, err)
	}
	require.Zero(t, refused.Load())

	old, err := sql.Open(driver.Name, dsn+"&acquire_timeout=200ms")
	require.NoError(t, err)
	require.ErrorIs(t, old.Ping(), driver.ErrNoNode)
	require.Eventually(t, func() bool { return refused.Load() > 0 }, 20*time.Second, time.Millisecond, "the server takes nothing else")
	require.NoError(t, old.Close())
}

// An endpoint of Aurora DSQL that refuses every credential is well, and says so at once.
func TestRefusedForGood(t *testing.T) {
	server := &drivertest.Splitter{Login: func(string) string { return "08006" }}
	t.Cleanup(server.Running.Wait)
	db := drivertest.OpenWith(t, "postgres://u@abc.dsql.us-east-1.on.aws/postgres?sslmode=disable", func(c *driver.Config) { c.DialFunc = server.Dial })
	began := time.Now()
	err := db.Ping()
	require.ErrorContains(t, err, "08006")
	require.Less(t, time.Since(began), 10*time.Second, "it waited for a node that is well")
	require.NotErrorIs(t, err, driver.ErrNoNode)
}

// An expired token at an endpoint of Aurora DSQL, which refuses it with 08006, costs
// no statement: the hook is told and asked for another one.
func TestExpiredToken(t *testing.T) {
	for _, dsn := range []string{
		"postgres://u@abc.dsql.us-east-1.on.aws/postgres?sslmode=disable",
		"postgres://u@tunnel/postgres?sslmode=disable&engine=dsql",
	} {
		expiredToken(t, dsn)
	}
}

func expiredToken(t *testing.T, dsn string) {
	t.Helper()
	server := &drivertest.Splitter{Login: func(user string) string {
		if user == "expired" {
			return "08006"
		}
		return ""
	}}
	token := atomic.Pointer[string]{}
	expired, fresh := "expired", "fresh"
	token.Store(&expired)
	db := server.OpenAs(t, dsn, func(c *driver.Config) {
		c.BeforeConnect = func(ctx context.Context, config *pgx.ConnConfig) error {
			if driver.RefusedCredential(ctx) != nil {
				token.Store(&fresh)
			}
			config.User = *token.Load()
			return nil
		}
	})
	_, err := db.Exec("insert a")
	require.NoError(t, err)
	require.Equal(t, []string{"insert a"}, server.Rows())
}

// A server that takes logins only so often (Aurora DSQL, with 53400) is left alone for a
// while by all dials together, also those of a program without hooks.
func TestLoginLimit(t *testing.T) {
	for _, hooked := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var mu sync.Mutex
			var taken, refused, early int
			var last time.Time // when it has refused a login
			began := time.Now()
			server := &drivertest.Splitter{Login: func(string) string {
				mu.Lock()
				defer mu.Unlock()
				if since := time.Since(last); since > 0 && since < 250*time.Millisecond {
					early++
				}
				if taken >= 2+int(time.Since(began)/(100*time.Millisecond)) {
					refused++
					last = time.Now()
					return "53400"
				}
				taken++
				return ""
			}}
			config, err := driver.ParseConfig("postgres://u@abc.dsql.us-east-1.on.aws/postgres?sslmode=disable&acquire_timeout=30s&min_idle=0")
			require.NoError(t, err)
			config.DialFunc = server.Dial
			if hooked {
				config.BeforeConnect = func(context.Context, *pgx.ConnConfig) error { return nil }
			}
			db := sql.OpenDB(driver.NewConnector(config))
			defer server.Running.Wait()
			defer db.Close()
			var load sync.WaitGroup
			for range 12 {
				load.Go(func() { // ends when it has had a connection for a second
					conn, err := db.Conn(t.Context())
					require.NoError(t, err)
					_, err = conn.ExecContext(t.Context(), "insert a")
					require.NoError(t, err)
					time.Sleep(time.Second)
					require.NoError(t, conn.Close())
				})
			}
			load.Wait()
			mu.Lock() // the pool may still be opening a connection
			defer mu.Unlock()
			require.NotZero(t, refused)
			require.Zero(t, early, "logins soon after a refusal")
		})
	}
}
