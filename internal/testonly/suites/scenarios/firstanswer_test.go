package scenarios_test

import (
	"context"
	"database/sql"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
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
// Most of the difference is the query for the server's identity, which each connection runs.
//
//	go test ./internal/testonly/suites/scenarios -run '^$' -bench FirstAnswer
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
		synctest.Test(t, func(t *testing.T) {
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
		synctest.Test(t, func(t *testing.T) {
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

// pacedConn is a socket that pauses for a millisecond of virtual time before each read. So a test can
// act while a response is on its way.
type pacedConn struct{ *net.TCPConn }

func dialPaced(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	return pacedConn{conn.(*net.TCPConn)}, nil
}

func (c pacedConn) Read(b []byte) (int, error) {
	virtualtime.Sleep(time.Millisecond)
	return c.TCPConn.Read(b)
}

func (pacedConn) SupportsDeadlines() bool { return true }

// TestCloseIsQuiet: a server logs nothing when a client closes its DB, whatever the DB
// is doing: it has idle connections, is in the middle of a probe, or opens connections.
// In virtual time a busy machine can't use up the time that Close gives them.
func TestCloseIsQuiet(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	s, plain, encrypted := drivertest.StartSecured(t)
	require.NoError(t, s.Set("log_min_messages", "debug1")) // for an idle session that ends without Terminate
	for name, use := range map[string]func(t *testing.T, db *sql.DB){
		"after a call": func(t *testing.T, db *sql.DB) { require.NoError(t, db.Ping()) },
		"in the middle of a reset or a probe": func(t *testing.T, db *sql.DB) {
			require.NoError(t, db.Ping())
			require.Eventually(t, func() bool { return drivertest.ClusterOf(t, db).Stats().Nodes[0].Idle >= 3 }, 20*time.Second, time.Millisecond)
			_, err := db.Exec("select 1; set work_mem = '7MB'") // the session is reset
			require.NoError(t, err)
		},
		"with a lock on the DB": func(t *testing.T, db *sql.DB) {
			_, err := db.Exec("select pg_advisory_lock_shared(1)")
			require.NoError(t, err)
		},
		"in the middle of logins": func(t *testing.T, db *sql.DB) {
			for range 8 {
				go func() { _ = db.Ping() }() // ends when the DB is closed
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			logged := len(s.Log())
			for i := range 24 {
				synctest.Test(t, func(t *testing.T) {
					dsn := drivertest.WithParams([]string{plain, encrypted}[i%2], "probe_interval=10ms", "min_idle=3")
					db := drivertest.OpenWith(t, dsn, func(c *driver.Config) { c.DialFunc = dialPaced })
					under := drivertest.ClusterOf(t, db)
					use(t, db)
					virtualtime.Sleep(time.Duration(i/2)*time.Millisecond + time.Millisecond/2) // between two reads
					began := time.Now()
					require.NoError(t, db.Close())
					under.Close() // waits also for what the DB has left to the background
					require.Less(t, time.Since(began), 100*time.Millisecond, "Close waits only for responses")
				})
			}
			drivertest.Replicated(t, s, "select count(*) from pg_stat_activity where backend_type = 'client backend'", "1")
			for line := range strings.Lines(s.Log()[logged:]) {
				require.NotRegexp(t, "reset by peer|Broken pipe|unexpected EOF|EOF detected|connection to client lost", line)
			}
		})
	}
}
