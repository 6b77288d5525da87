//go:build unix

package topology_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
)

// awaitPort waits until an address accepts connections, or no longer does.
func awaitPort(t *testing.T, addr string, open bool) {
	t.Helper()
	require.Eventually(t, func() bool {
		conn, err := net.Dial("tcp", addr)
		if err == nil {
			_ = conn.Close()
		}
		return (err == nil) == open
	}, 20*time.Second, 5*time.Millisecond)
}

func TestSoftStopOfHAProxy(t *testing.T) {
	longtest.Skip(t)
	program, err := exec.LookPath("haproxy")
	if err != nil {
		t.Skip("no haproxy found in PATH")
	}
	server := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, server, "create table rows (id int primary key)")
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	addr, file := l.Addr().String(), filepath.Join(t.TempDir(), "haproxy.cfg")
	require.NoError(t, l.Close())
	require.NoError(t, os.WriteFile(file, fmt.Appendf(nil, "global\n maxconn 100\nlisten pg\n mode tcp\n bind %s\n server pg %s\n", addr, server.Addr()), 0o600))
	proxy := exec.CommandContext(t.Context(), program, "-db", "-f", file)
	require.NoError(t, proxy.Start())
	t.Cleanup(func() { _ = proxy.Wait() }) // the end of the context kills it
	awaitPort(t, addr, true)

	db := drivertest.OpenDSN(t, "postgres://postgres@"+addr+"/postgres?sslmode=disable")
	workThrough(t, db, "insert into rows select 1 from pg_sleep(3)", func() {
		require.NoError(t, proxy.Process.Signal(syscall.SIGUSR1))
		awaitPort(t, addr, false)
	})
}

func TestShutdownOfPgBouncer(t *testing.T) {
	longtest.Skip(t)
	// With three server connections the probes queue behind the work.
	for _, size := range []string{"20", "3"} {
		t.Run(size+" server connections", func(t *testing.T) {
			server := pgtest.Start(t, pgtest.Options{})
			drivertest.Control(t, server, "create table rows (id int primary key)")
			bouncer := server.Bouncer(t, pgtest.BouncerOptions{Settings: map[string]string{"pool_mode": "transaction", "default_pool_size": size}})
			version, err := bouncer.Command(t.Context(), "show version")
			require.NoError(t, err)
			var major, minor int
			_, err = fmt.Sscanf(string(version[0][0]), "PgBouncer %d.%d", &major, &minor)
			require.NoError(t, err)
			if major == 1 && minor < 23 {
				t.Skip("PgBouncer serves its clients during a shutdown from version 1.23 on")
			}
			db := drivertest.OpenDSN(t, bouncer.DSN())
			workThrough(t, db, "insert into rows select 1 from pg_sleep(3)", func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				_, _ = bouncer.Command(ctx, "shutdown wait_for_clients") // it may not answer
				awaitPort(t, bouncer.Addr(), false)
			})
		})
	}
}
