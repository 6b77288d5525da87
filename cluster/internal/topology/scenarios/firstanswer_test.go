package scenarios_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// firstAnswer opens a DB, asks it one thing and closes it, and returns how long the
// answer and the whole took.
func firstAnswer(t testing.TB, name, dsn string) (answer, whole time.Duration) {
	t.Helper()
	longtest.CheckClock(t)
	began := time.Now()
	db, err := sql.Open(name, dsn)
	require.NoError(t, err)
	var one int
	require.NoError(t, db.QueryRow("select 1").Scan(&one))
	answer = time.Since(began)
	require.NoError(t, db.Close())
	return answer, time.Since(began)
}

// BenchmarkFirstAnswer opens a DB for one query, as each test of a suite does, in turns
// with the driver and with pgx's stdlib. It reports the lower quartiles, which other
// work on the machine changes least. The goal is a ratio of at most 1.5.
func BenchmarkFirstAnswer(b *testing.B) {
	_, plain, encrypted := drivertest.StartSecured(b)
	for _, login := range []struct{ name, dsn string }{
		{"no password", pgtest.Start(b, pgtest.Options{}).DSN()}, {"password", plain}, {"TLS", encrypted},
	} {
		b.Run(login.name, func(b *testing.B) {
			b.ReportAllocs()
			var answers, wholes [2][]time.Duration // ours, then pgx's
			for b.Loop() {
				for i, db := range [][2]string{{driver.Name, drivertest.Patient(login.dsn)}, {"pgx", login.dsn}} {
					answer, whole := firstAnswer(b, db[0], db[1])
					answers[i], wholes[i] = append(answers[i], answer), append(wholes[i], whole)
				}
			}
			quartile := func(took []time.Duration) float64 { slices.Sort(took); return float64(took[len(took)/4]) }
			b.ReportMetric(quartile(answers[0]), "ns/op")
			b.ReportMetric(quartile(answers[1]), "pgx-ns/op")
			b.ReportMetric(quartile(answers[0])/quartile(answers[1]), "of-pgx")
			b.ReportMetric(quartile(wholes[0])/quartile(wholes[1]), "of-pgx-with-close")
		})
	}
}

// TestFirstAnswerFromAfar: with three nodes that are far away, the first answer takes at most
// 1.5 times as long as with pgx. The prober's own login comes afterwards.
func TestFirstAnswerFromAfar(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, roundTrip := range []time.Duration{10, 100, 200, 300, 450} {
		virtualtime.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{Nodes: 3, InMemory: true, Roles: map[string]string{"postgres": "secret"}})
			for i := range 3 {
				sim.SetLatency(simnode.AtClients(), simnode.AtNode(i+1), roundTrip*time.Millisecond/2, 0)
			}
			cfg := drivertest.Config(t, drivertest.Patient(strings.Replace(sim.DSN(), "postgres@", "postgres:secret@", 1)))
			cfg.DialFunc = sim.Dial
			cfg.Events.StateChanged = func(node string, to health.State, reason health.Reason) {
				if !to.Serving() {
					t.Errorf("%v away, %s is %v: %v", roundTrip*time.Millisecond, node, to, reason)
				}
			}
			theirs := cfg.Nodes[0].Conn.Copy()
			theirs.DialFunc = sim.Dial
			theirs.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
			var took [2]time.Duration
			for i, db := range []*sql.DB{sql.OpenDB(driver.NewConnector(cfg)), stdlib.OpenDB(*theirs)} {
				began := time.Now()
				var one int
				require.NoError(t, db.QueryRow("select 1").Scan(&one))
				took[i] = time.Since(began)
				time.Sleep(5 * time.Second)
				require.NoError(t, db.Close())
			}
			t.Logf("ours takes %v, pgx %v", took[0], took[1])
			require.LessOrEqual(t, took[0], took[1]*3/2)
		})
	}
}

// TestOneLogin: the first answer takes one login on each node. Virtual time stands still while a
// goroutine waits for a socket, so the idle connections can't come first on a busy machine.
func TestOneLogin(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 3})
	for nodes, dsn := range map[int64]string{1: pgtest.Start(t, pgtest.Options{}).DSN(), 3: sim.DSN()} {
		virtualtime.Test(t, func(t *testing.T) {
			config := drivertest.Config(t, drivertest.Patient(dsn))
			var dials atomic.Int64
			config.DialFunc = func(ctx context.Context, network, address string) (net.Conn, error) {
				dials.Add(1)
				return (&net.Dialer{}).DialContext(ctx, network, address)
			}
			db := sql.OpenDB(driver.NewConnector(config))
			var one int
			require.NoError(t, db.QueryRow("select 1").Scan(&one))
			require.NoError(t, db.Close())
			require.Equal(t, nodes, dials.Load())
		})
	}
}

// notingDialer notes its connections.
type notingDialer struct {
	mu    sync.Mutex
	conns []*net.TCPConn
}

func (d *notingDialer) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.conns = append(d.conns, conn.(*net.TCPConn))
	}
	return conn, err
}

func (d *notingDialer) forgetClosed() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.conns = slices.DeleteFunc(d.conns, func(conn *net.TCPConn) bool { return errors.Is(conn.SetNoDelay(true), net.ErrClosed) })
}

// clients returns the local addresses, in the form of the log's %r.
func (d *notingDialer) clients() (addrs []string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, conn := range d.conns {
		host, port, _ := net.SplitHostPort(conn.LocalAddr().String())
		addrs = append(addrs, host+"("+port+")")
	}
	return addrs
}

// TestCloseIsQuiet: a server logs nothing when a client closes its DB, whatever the DB
// is doing: it has idle connections, is in the middle of a probe, or opens connections.
// Those that a busy machine doesn't open within the time that Close has for them don't
// count.
func TestCloseIsQuiet(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	s, plain, encrypted := drivertest.StartSecured(t)
	require.NoError(t, s.Set("log_line_prefix", "%r "))
	for name, use := range map[string]func(t *testing.T, db *sql.DB, i int){
		"at once": func(t *testing.T, db *sql.DB, _ int) { require.NoError(t, db.Ping()) },
		"in the middle of a probe": func(t *testing.T, db *sql.DB, i int) {
			require.NoError(t, db.Ping())
			if i < 2 {
				require.Eventually(t, func() bool { return drivertest.ClusterOf(t, db).Stats().Nodes[0].Idle >= 3 }, 20*time.Second, time.Millisecond)
			}
			for range i {
				_, err := db.Exec("set application_name = 'n'") // the session is reset
				require.NoError(t, err)
			}
		},
		"in the middle of logins": func(t *testing.T, db *sql.DB, i int) {
			for range 8 {
				go func() { _ = db.Ping() }() // ends when the DB is closed
			}
			longtest.Elapse(t, time.Duration(i)*time.Millisecond)
		},
	} {
		t.Run(name, func(t *testing.T) {
			var quiet []string // the clients' addresses, as the log has them
			for i := range 20 {
				dsn := []string{plain, encrypted}[i%2]
				cfg := drivertest.Config(t, drivertest.WithParams(drivertest.Patient(dsn), "probe_interval=10ms", "min_idle=3"))
				var dialer notingDialer
				cfg.DialFunc = dialer.dial
				db := sql.OpenDB(driver.NewConnector(cfg))
				use(t, db, i)
				dialer.forgetClosed() // after a late probe, the driver may have abandoned a check in its TLS handshake
				under, began := drivertest.ClusterOf(t, db), time.Now()
				require.NoError(t, db.Close())
				under.Close() // waits also for what the DB has left to the background
				if time.Since(began) < 200*time.Millisecond {
					quiet = append(quiet, dialer.clients()...)
				}
			}
			for line := range strings.Lines(s.Log()) {
				client, _, _ := strings.Cut(line, " ")
				if slices.Contains(quiet, client) {
					require.NotRegexp(t, "reset by peer|unexpected EOF|connection to client lost", line)
				}
			}
		})
	}
}
