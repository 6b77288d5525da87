package scenarios_test

import (
	"context"
	"crypto/x509"
	"database/sql"
	"errors"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// TestDenialsAreReportedAtOnce: the driver doesn't wait if waiting can't help, and the
// error has the cause. When the cause is removed, the same DB works.
func TestDenialsAreReportedAtOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	plain := server.DSN()
	secure, _, _ := drivertest.StartTLS(t)
	bouncer := server.Bouncer(t, pgtest.BouncerOptions{Users: []string{"barred"}})
	drivertest.Control(t, server, "create role barred nologin")
	untrusted := strings.Replace(secure.DSN(), "sslmode=disable", "sslmode=verify-full", 1)
	other := func(dsn string) string { return strings.Replace(dsn, "/postgres?", "/absent?", 1) }
	http, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer http.Close()
	go func() { // ends when the listener is closed
		for {
			c, err := http.Accept()
			if err != nil {
				return
			}
			_, _ = c.Read(make([]byte, 100))
			_, _ = c.Write([]byte("HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n"))
			_ = c.Close()
		}
	}()
	for name, c := range map[string]struct {
		dsn, want, code string
	}{
		"wrong database":                {other(plain), `database "absent" does not exist`, "3D000"},
		"wrong parameter":               {plain + "&options=-c%20wrong_parameter%3D1", `unrecognized configuration parameter "wrong_parameter"`, "42704"},
		"wrong value":                   {plain + "&statement_timeout=soon", "invalid value", "22023"},
		"parameter of the server":       {plain + "&options=-c%20max_connections%3D3", "cannot be changed", "55P02"},
		"untrusted certificate":         {untrusted, "certificate", ""},
		"no TLS":                        {strings.Replace(plain, "sslmode=disable", "sslmode=require", 1), "refused TLS", ""},
		"not a PostgreSQL server":       {"postgres://u@" + http.Addr().String() + "/db?sslmode=disable", http.Addr().String(), ""},
		"PgBouncer: wrong parameter":    {bouncer.DSN() + "&statement_timeout=5000", "unsupported startup parameter", "08P01"},
		"PgBouncer: unknown user":       {strings.Replace(bouncer.DSN(), "postgres@", "absent@", 1), "authentication failed", "08P01"},
		"PgBouncer: role without LOGIN": {strings.Replace(bouncer.DSN(), "postgres@", "barred@", 1), "not permitted to log in", "08P01"},
		"PgBouncer: closed database":    {strings.Replace(bouncer.DSN(), "/postgres?", "/template0?", 1), "not currently accepting", "08P01"},
		"PgBouncer: wrong value":        {bouncer.DSN() + "&timezone=Mars", "invalid server parameter", "08P01"},
		"PgBouncer: newer protocol":     {bouncer.DSN() + "&max_protocol_version=3.2", "bad packet header", "08P01"},
		"PgBouncer: another database":   {other(bouncer.DSN()), `database "absent" does not exist`, "08P01"},
	} {
		t.Run(name, func(t *testing.T) {
			db := drivertest.OpenWith(t, c.dsn, withoutNames)
			began := time.Now()
			err := db.Ping()
			require.Error(t, err)
			t.Log(time.Since(began), err)
			require.Less(t, time.Since(began), 10*time.Second, "it doesn't wait for acquire_timeout")
			require.NotErrorIs(t, err, driver.ErrNoNode)
			require.ErrorContains(t, err, c.want)
			require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
			loggedIn := name == "PgBouncer: wrong value" // it passes settings on with the first statement
			require.Equal(t, !loggedIn, errors.As(err, new(*pgconn.ConnectError)))
			if c.code != "" {
				var server *pgconn.PgError
				require.ErrorAs(t, err, &server)
				require.Equal(t, c.code, server.Code)
			}
			if c.want == "certificate" {
				var authority x509.UnknownAuthorityError
				require.ErrorAs(t, err, &authority)
			}
		})
	}
}

// The standby's denial alone would hide that the primary is down.
func TestDenialNamesTheOtherNodes(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	standby := primary.Standby(t)
	conn, err := pgx.Connect(t.Context(), standby.DSN())
	require.NoError(t, err)
	var hba string
	require.NoError(t, conn.QueryRow(t.Context(), "show hba_file").Scan(&hba))
	require.NoError(t, conn.Close(t.Context()))
	require.NoError(t, os.WriteFile(hba, []byte("local all all trust\n"), 0o600))
	require.NoError(t, standby.Stop())
	require.NoError(t, standby.Restart())

	requireBoth := func(t *testing.T, db *sql.DB, ofPrimary string) {
		_, execErr := db.Exec("create table t (n int)")
		for _, err := range []error{db.Ping(), execErr} {
			t.Log(err)
			require.ErrorContains(t, err, "no pg_hba.conf entry")
			require.ErrorContains(t, err, standby.Addr())
			require.ErrorContains(t, err, primary.Addr())
			require.ErrorContains(t, err, ofPrimary)
		}
	}
	lists := []string{primary.Addr() + "," + standby.Addr(), standby.Addr() + "," + primary.Addr()}
	open := func(t *testing.T, list, database string) *sql.DB {
		db := sql.OpenDB(driver.NewConnector(drivertest.Config(t, "postgres://postgres@"+list+"/"+database+"?sslmode=disable")))
		t.Cleanup(func() { require.NoError(t, db.Close()) })
		return db
	}
	for _, list := range lists {
		synctest.Test(t, func(t *testing.T) { requireBoth(t, open(t, list, "absent"), `database "absent" does not exist`) })
	}
	drivertest.WithRealServers(t, func(t *testing.T, outside func(func() error)) {
		db := open(t, lists[0], "postgres")
		require.NoError(t, db.Ping())
		outside(primary.Stop)
		drivertest.WaitState(t, db, 0, health.Down)
		require.ErrorContains(t, db.Ping(), primary.Addr())
	})
	for _, list := range lists {
		synctest.Test(t, func(t *testing.T) {
			db := open(t, list, "postgres")
			requireBoth(t, db, "connection refused")
			err := db.Ping()
			var op *driver.OpError
			require.ErrorAs(t, err, &op)
			require.Equal(t, standby.Addr(), op.Node)
			var server *pgconn.PgError
			require.ErrorAs(t, err, &server)
			require.Equal(t, "28000", server.Code)
			require.NotErrorIs(t, err, driver.ErrNoNode)
			require.False(t, errors.As(err, new(*net.OpError)), "a program would take the denial for a network error")
		})
	}
}

func TestSameDenialOfAllNodesIsReportedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Roles: map[string]string{"postgres": "right"}})
		db := drivertest.OpenSim(t, sim, true, "password=wrong")
		defer func() { require.NoError(t, db.Close()) }()
		err := db.Ping()
		require.ErrorContains(t, err, "28P01")
		require.NotContains(t, err.Error(), "\n")
	})
}

// withoutNames makes every look-up of a name fail, without asking a resolver.
func withoutNames(c *driver.Config) {
	for _, n := range c.Nodes {
		n.Conn.LookupFunc = func(_ context.Context, host string) ([]string, error) {
			if net.ParseIP(host) != nil {
				return []string{host}, nil
			}
			return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
		}
	}
}

// TestDenialPasses: the cause of a denial may be put right while the program runs, and a
// node that lets the client in is used meanwhile.
func TestDenialPasses(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	dsn := strings.Replace(server.DSN(), "/postgres?", "/later?", 1)
	db := drivertest.OpenDSN(t, dsn)
	require.ErrorContains(t, db.Ping(), "does not exist")
	drivertest.Control(t, server, "create database later")
	defer drivertest.Control(t, server, "drop database later with (force)")
	require.Eventually(t, func() bool { return db.Ping() == nil }, 10*time.Second, 10*time.Millisecond)

	cfg := drivertest.Config(t, strings.Replace(drivertest.Patient(server.DSN()), "@", "@absent.invalid:1,", 1))
	withoutNames(&cfg)
	warned := make(chan string, 10)
	cfg.Events.Warned = func(message string) { warned <- message }
	some := sql.OpenDB(driver.NewConnector(cfg))
	defer func() { require.NoError(t, some.Close()) }()
	for range 10 {
		require.NoError(t, some.Ping())
	}
	require.Contains(t, <-warned, "absent.invalid:1")
	require.Empty(t, warned, "it is said once")
}

// PgBouncer holds the login after a denied one for server_login_retry, which is 15 s by default.
func TestFirstOperationNeedsOneLogin(t *testing.T) {
	t.Parallel()
	for name, operation := range map[string]func(*sql.Conn, context.Context) error{
		"ping": (*sql.Conn).PingContext,
		"exec": func(conn *sql.Conn, ctx context.Context) error {
			_, err := conn.ExecContext(ctx, "select 1")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				db, logins, create := openAbsentDatabase(t)
				conn, err := db.Conn(t.Context())
				require.NoError(t, err)
				defer conn.Close()
				virtualtime.Sleep(50 * time.Millisecond) // on a busy machine the prober overtakes the caller
				drivertest.RequireState(t, operation(conn, t.Context()), "3D000")
				require.EqualValues(t, 1, logins.Load())

				create()
				require.NoError(t, operation(conn, t.Context()))
			})
		})
	}
}

func TestDenialBeforeTheFirstHandleIsNotReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		db, logins, create := openAbsentDatabase(t)
		drivertest.ClusterOf(t, db)
		virtualtime.Sleep(50 * time.Millisecond)
		require.EqualValues(t, 1, logins.Load())
		create()
		require.NoError(t, db.Ping())
	})
}

// openAbsentDatabase opens a DB whose database doesn't exist until create is called.
func openAbsentDatabase(t *testing.T) (db *sql.DB, logins *atomic.Int64, create func()) {
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
	logins = new(atomic.Int64)
	db = drivertest.OpenWith(t, strings.Replace(sim.DSN(), "/postgres?", "/later?", 1), func(c *driver.Config) {
		c.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
			logins.Add(1)
			return sim.Dial(ctx, network, address)
		}
	})
	return db, logins, func() {
		admin := drivertest.OpenSim(t, sim, true)
		defer admin.Close()
		_, err := admin.Exec("create database later")
		require.NoError(t, err)
	}
}

func TestFailingHookLeavesTheProbersConnection(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
		var fails atomic.Bool
		db := drivertest.OpenWith(t, drivertest.WithParams(sim.DSN(), "min_idle=0"), func(c *driver.Config) {
			c.DialFunc = sim.Dial
			c.BeforeConnect = func(context.Context, *pgx.ConnConfig) error {
				if fails.Load() {
					return errors.New("no token")
				}
				return nil
			}
		})
		drivertest.WaitState(t, db, 0, health.Up)
		virtualtime.Sleep(500 * time.Millisecond)
		fails.Store(true)
		_, err := db.Exec("select 1")
		require.NoError(t, err)
	})
}
