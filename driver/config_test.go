package driver_test

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

func TestBadDSN(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, dsn := range []string{
			"postgres://u:topsecret@h:1/db?blancer=p2c",
			"postgres://u:topsecret@h:notaport/db",
			"postgres://u:topsecret@h:1,h:2,h:3:4/db",
			"host=h password=topsecret max_conns_per_node=none",
			"postgres://u:topsecret@h:1/db?target_session_attrs=replica",
		} {
			_, err := sql.Open("anywriter", dsn)
			require.Error(t, err, dsn)
			require.NotContains(t, err.Error(), "topsecret")
		}
		_, err := sql.Open("anywriter", "postgres://h/db?blancer=p2c")
		require.ErrorContains(t, err, "balancer", "the nearest key is named")
		db := sql.OpenDB(driver.NewConnector(driver.Config{}))
		require.ErrorContains(t, db.Ping(), "DSNs or Nodes")
		require.NoError(t, db.Close())
	})
}

// TestOddNamesAreWarnedOf checks that warnings about a data source name are logged,
// however it is opened.
func TestOddNamesAreWarnedOf(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const name = "host=127.0.0.1 port=1 user=u password='p\n'"
		parsed, err := driver.ParseConfig(name)
		require.NoError(t, err)
		for _, cfg := range []driver.Config{parsed, {DSNs: []string{name}}} {
			var warned []string
			cfg.Events.Warned = func(message string) { warned = append(warned, message) }
			cfg.DialFunc = func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
			c, err := cluster.Open(t.Context(), cfg)
			require.NoError(t, err)
			c.Close()
			require.Equal(t, []string{"the password ends with a line break, which may come from the file that holds it"}, warned)
		}
	})
}

// TestNothingPrintsAPassword prints whatever holds a configuration, in every way.
func TestNothingPrintsAPassword(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, err := driver.ParseConfig("postgres://u:hunter2@" + pgtest.ReserveAddr(t) + "/db?sslmode=disable")
		require.NoError(t, err)
		c, err := cluster.Open(t.Context(), cfg)
		require.NoError(t, err)
		defer c.Close()
		connector := driver.NewConnector(cfg)
		db := sql.OpenDB(connector)
		defer func() { require.NoError(t, db.Close()) }()
		for _, v := range []any{cfg, &cfg, connector, c, db.Driver()} {
			for _, verb := range []string{"%v", "%+v", "%#v", "%s"} {
				require.NotContains(t, fmt.Sprintf(verb, v), "hunter2", "%T with %s", v, verb)
			}
		}
	})
}

// TestEnvironmentDoesNotMatter gives a complete name and an environment that makes
// no sense: only what the name leaves out is taken from it.
func TestEnvironmentDoesNotMatter(t *testing.T) {
	drivertest.WithShared(t, func(t *testing.T) {
		dsn := drivertest.SharedDSN(t)
		t.Setenv("PGPORT", "abc")
		require.NoError(t, drivertest.OpenDSN(t, dsn).Ping())
	})
}

// TestNoSecretInLaterErrors opens names with a marked password, as it should be written
// and as it shouldn't, at nodes that refuse every connection. A name is refused, or
// neither the errors that follow nor the log show any of the password.
func TestNoSecretInLaterErrors(t *testing.T) {
	t.Parallel()
	const front, back = "Zq7Wk", "x9KjV"
	var names []string
	for c := range strings.SplitSeq("/?#@:%&=+,; '\"\\", "") {
		secret := front + c + back
		names = append(
			names,
			"postgres://app:"+secret+"@n1:1,n2:2/bank?sslmode=disable",
			"postgres://app:12/"+secret+"@n1:1/bank",
			"postgres://app:"+front+"@n1/bank"+c+"postgres://app:"+back+"@n2/bank",
			"postgres://n1/bank"+c+"password="+front+back,
			"postgres://n1/bank?application_name=x"+c+"password="+front+back,
			"host=n1 user=app"+c+"password="+front+back,
			"host=n1 user='app"+c+"password="+front+back+"'",
			"host=n1 dbname=bank"+c+"password="+front+back,
			"host=n1 options=password="+secret,
			"host=n1 user=app password="+secret,
		)
	}
	accepted := 0
	for _, name := range names {
		hide := func(text string) {
			assert.NotContains(t, text, front, name)
			assert.NotContains(t, text, back, name)
		}
		cfg, err := driver.ParseConfig(name)
		if err != nil {
			hide(fmt.Sprintf("%v %+v %#v", err, err, err))
			continue
		}
		accepted++
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			cfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
			cfg.DialFunc = func(_ context.Context, network, address string) (net.Conn, error) {
				return nil, &net.OpError{Op: "dial", Net: network, Err: fmt.Errorf("%s: %w", address, syscall.ECONNREFUSED)}
			}
			db := sql.OpenDB(driver.NewConnector(cfg))
			_, err := db.Exec("select 1")
			require.Error(t, err)
			explained, _ := driver.ExplainError(err)
			hide(fmt.Sprintf("%v %+v %v %+v", err, err, explained, explained))
			require.NoError(t, db.Close())
			hide(log.String())
		})
	}
	require.NotZero(t, accepted)
	require.Less(t, accepted, len(names))
}

func overwrite(t *testing.T, path, text string) {
	t.Helper()
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
}

func contents(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	require.NoError(t, err)
	return string(text)
}

// The server gets another password and certificate authority, and the client's files follow.
func TestRenewedFilesAreUsed(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cert, key := drivertest.Certificate(t, "localhost")
	server := pgtest.Start(t, pgtest.Options{Password: "secret", Settings: map[string]string{"ssl": "on", "ssl_cert_file": cert, "ssl_key_file": key}})
	drivertest.Control(t, server, "create role app login password 'first'")
	dir := t.TempDir()
	roots, passfile, services := filepath.Join(dir, "roots"), filepath.Join(dir, "passwords"), filepath.Join(dir, "services")
	renew := func(password string) {
		overwrite(t, roots, contents(t, cert))
		overwrite(t, passfile, "127.0.0.1:*:*:app:"+password+"\n")
		overwrite(t, services, "[bank]\nuser=app\npassword="+password+"\n")
	}
	renew("first")
	base := fmt.Sprintf("host=127.0.0.1 port=%d dbname=postgres sslrootcert=%s passfile=%s dial_timeout=1m ", server.Port(), roots, passfile)
	dbs := map[string]*sql.DB{}
	for _, keys := range []string{
		"user=app sslmode=verify-full", "user=app sslmode=verify-ca", "user=app sslmode=require",
		"user=app sslmode=verify-full discover=func", "service=bank sslmode=verify-full servicefile=" + services,
	} {
		cfg, err := driver.ParseConfig(base + keys)
		require.NoError(t, err)
		if cfg.Settings.Discover == "func" {
			cfg.Discover = func(context.Context) ([]cluster.DiscoveredNode, error) {
				return []cluster.DiscoveredNode{{Addr: "localhost"}}, nil
			}
		}
		dbs[keys] = closeLater(t, sql.OpenDB(driver.NewConnector(cfg)))
		require.NoError(t, dbs[keys].PingContext(patiently(t)), keys)
		require.NoError(t, drivertest.ClusterOf(t, dbs[keys]).WaitDiscovery(patiently(t)), keys)
	}
	requireLogins := func(when string) {
		for keys, db := range dbs {
			drivertest.ClusterOf(t, db).Reset()
			require.Eventually(t, func() bool { return db.PingContext(patiently(t)) == nil }, 20*time.Second, 10*time.Millisecond, "%s: %s", when, keys)
			drivertest.WaitState(t, db, 0, health.Up)
		}
	}

	newCert, newKey := drivertest.Certificate(t, "localhost")
	overwrite(t, cert, contents(t, newCert))
	overwrite(t, key, contents(t, newKey))
	drivertest.Control(t, server, "alter role app password 'second'")
	overwrite(t, roots, contents(t, cert))
	require.NoError(t, server.Restart())
	for keys, db := range dbs { // the password's file is late
		require.Eventually(t, func() bool {
			var refusal *pgconn.PgError
			return errors.As(db.PingContext(patiently(t)), &refusal) && refusal.Code == "28P01"
		}, 20*time.Second, 10*time.Millisecond, keys)
	}
	renew("second")
	requireLogins("renewed")

	overwrite(t, roots, contents(t, cert)[:100])
	overwrite(t, services, "[bank]\nuser=app\n")
	require.NoError(t, os.Remove(passfile))
	requireLogins("half written or missing")
}

func patiently(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// A role for each lease: the old one keeps its sessions, but loses its privileges.
func TestConnMaxLifetimeFollowsLeasedRoles(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{Password: "secret"})
	drivertest.Control(t, server, `do $$ begin create table t (n int); create role lease1 login password 'first';
		create role lease2 login password 'second'; grant insert on t to lease1, lease2; end $$`)
	services := filepath.Join(t.TempDir(), "services")
	overwrite(t, services, "[bank]\nuser=lease1\npassword=first\n")
	db, err := sql.Open(driver.Name, fmt.Sprintf("host=127.0.0.1 port=%d dbname=postgres max_conns_per_node=1 service=bank servicefile=%s", server.Port(), services))
	require.NoError(t, err)
	closeLater(t, db)
	const lifetime = 300 * time.Millisecond
	db.SetConnMaxLifetime(lifetime)
	write := func() error {
		_, err := db.ExecContext(patiently(t), "insert into t values (1)")
		return err
	}
	require.NoError(t, write())
	overwrite(t, services, "[bank]\nuser=lease2\npassword=second\n")
	require.Eventually(t, func() bool {
		var old int
		err := db.QueryRowContext(patiently(t), "select count(*) from pg_stat_activity where usename = 'lease1'").Scan(&old)
		return err == nil && old == 0
	}, 20*time.Second, 10*time.Millisecond)
	drivertest.Control(t, server, "revoke insert on t from lease1")
	for range 20 {
		require.NoError(t, write())
	}
}
