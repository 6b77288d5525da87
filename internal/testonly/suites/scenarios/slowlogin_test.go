package scenarios_test

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"database/sql"
	"fmt"
	"io"
	"math/big"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
)

// gatehouse stands in front of the nodes of a simulator and lets every new connection
// wait, as a cold start or a far proxy does: for the answer to the request for
// encryption, or only for that to the login.
type gatehouse struct {
	sim    *simnode.Sim
	takes  atomic.Int64 // a time.Duration
	later  bool         // the request for encryption is answered at once
	only   string       // the address that it is about; empty for all
	tls    *tls.Config  // nil: encryption is refused
	logins atomic.Int64
}

func (g *gatehouse) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	server, err := g.sim.Dial(ctx, network, addr)
	if err != nil || g.only != "" && g.only != addr {
		return server, err
	}
	client, inner := net.Pipe()
	go func() { // ends when either side hangs up
		defer inner.Close()
		defer server.Close()
		g.serve(inner, server)
	}()
	return client, nil
}

func (g *gatehouse) serve(client, server net.Conn) {
	takes := time.Duration(g.takes.Load())
	head := make([]byte, 8)
	if _, err := io.ReadFull(client, head); err != nil {
		return
	}
	if head[4] == 4 { // the request for encryption
		if !g.later {
			time.Sleep(takes)
			takes = 0
		}
		answer := "N"
		if g.tls != nil {
			answer = "S"
		}
		if _, err := io.WriteString(client, answer); err != nil {
			return
		}
		if g.tls != nil {
			client = tls.Server(client, g.tls)
		}
		if _, err := io.ReadFull(client, head); err != nil {
			return // a liveness check
		}
	}
	g.logins.Add(1)
	time.Sleep(takes)
	if _, err := server.Write(head); err != nil {
		return
	}
	go func() { // ends with either connection
		_, _ = io.Copy(server, client)
		server.Close()
	}()
	_, _ = io.Copy(client, server)
}

// selfSigned returns the configuration of a server with a certificate of its own.
func selfSigned(t *testing.T) *tls.Config {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	require.NoError(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, &private.PublicKey, private)
	require.NoError(t, err)
	return &tls.Config{SessionTicketsDisabled: true, Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}}
}

// TestPatientLogins: where each login takes two seconds, the first statement is answered
// after about two seconds, as with any driver that waits for its connection.
func TestPatientLogins(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, sslmode := range []string{"disable", "require"} {
		for _, later := range []bool{false, true} {
			for _, takes := range []time.Duration{2 * time.Second, 7 * time.Second} {
				t.Run(fmt.Sprintf("%s, %v, answers first: %v", sslmode, takes, later), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) { slowLogins(t, sslmode, later, takes) })
				})
			}
		}
	}
}

func slowLogins(t *testing.T, sslmode string, later bool, takes time.Duration) {
	sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
	g := &gatehouse{sim: sim, later: later}
	g.takes.Store(int64(takes))
	if sslmode == "require" {
		g.tls = selfSigned(t)
	}
	dsn := strings.Replace(sim.DSN(), "sslmode=disable", "sslmode="+sslmode, 1)
	cfg := drivertest.Config(t, dsn+"&acquire_timeout=1m")
	cfg.Seed, cfg.DialFunc = 1, g.Dial
	began := time.Now()
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer time.Sleep(takes) // what still waits in the gatehouse
	defer func() { require.NoError(t, db.Close()) }()
	_, err := db.ExecContext(t.Context(), "select 1")
	require.NoError(t, err)
	require.LessOrEqual(t, time.Since(began), takes+200*time.Millisecond)
	s := drivertest.ClusterOf(t, db).Stats().Nodes[0]
	require.Equal(t, health.Up, s.State)
	require.Zero(t, s.Cuts)
	time.Sleep(10 * time.Second)
	require.Equal(t, health.Up, drivertest.ClusterOf(t, db).Stats().Nodes[0].State)
	require.LessOrEqual(t, g.logins.Load(), int64(12), "five of the prober's and the pool's")
}

// TestPatientByDefault: an operation waits for the first login to an only server as long as
// that may take, unless acquire_timeout is given; a program that begins with a Ping starts.
func TestPatientByDefault(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for name, c := range map[string]struct {
		params       string
		takes, ended time.Duration // ended: when the first operation ends without a node; 0: it is answered
	}{
		"a cold start":             {"", 2 * time.Second, 0},
		"a very cold start":        {"", 7 * time.Second, 0},
		"never":                    {"", 3 * time.Minute, 2 * time.Minute},
		"longer than dial_timeout": {"&dial_timeout=10s", time.Minute, 10 * time.Second},
		"a database that resumes":  {"", 15 * time.Second, 0},
		"longer than a login may":  {"&connect_timeout=4", time.Minute, 4 * time.Second},
		"longer than was asked of": {"&acquire_timeout=1500ms", 2 * time.Second, 1500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{Nodes: 1, InMemory: true})
				g := &gatehouse{sim: sim}
				g.takes.Store(int64(c.takes))
				cfg := drivertest.Config(t, sim.DSN()+c.params)
				cfg.Seed, cfg.DialFunc = 1, g.Dial
				began := time.Now()
				db := sql.OpenDB(driver.NewConnector(cfg))
				defer time.Sleep(c.takes) // what still waits in the gatehouse
				defer func() { require.NoError(t, db.Close()) }()
				errs := make(chan error, 1)
				go func() { // ends with the statement
					_, err := db.ExecContext(t.Context(), "select 1")
					errs <- err
				}()
				err := db.PingContext(t.Context())
				require.Equal(t, err == nil, <-errs == nil)
				if c.ended == 0 {
					require.NoError(t, err)
					// The two share the prober's connection. Each may first wait 100 ms for a login of its own,
					// and then pause for 20 ms. The second login ends 250 ms after the prober's.
					require.LessOrEqual(t, time.Since(began), c.takes+2*120*time.Millisecond)
					return
				}
				require.ErrorIs(t, err, driver.ErrNoNode)
				require.GreaterOrEqual(t, time.Since(began), c.ended)
				require.LessOrEqual(t, time.Since(began), c.ended+300*time.Millisecond, "the first round of questions comes before")
			})
		})
	}
}

// TestPatientLoginsOfOne: a node whose logins take long, or are never answered, keeps
// no operation from the others. It is Down after two seconds, and Up when it has
// answered.
func TestPatientLoginsOfOne(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, takes := range []time.Duration{5 * time.Second, time.Minute} {
		t.Run(fmt.Sprint(takes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{Nodes: 3, InMemory: true})
				g := &gatehouse{sim: sim, only: sim.Node(1).Addr()}
				g.takes.Store(int64(takes))
				cfg := drivertest.Config(t, sim.DSN())
				cfg.Seed, cfg.DialFunc = 1, g.Dial
				db := sql.OpenDB(driver.NewConnector(cfg))
				defer time.Sleep(takes) // what still waits in the gatehouse
				defer func() { require.NoError(t, db.Close()) }()
				began := time.Now()
				_, err := db.ExecContext(t.Context(), "select 1")
				require.NoError(t, err)
				require.LessOrEqual(t, time.Since(began), 800*time.Millisecond, "the nodes may belong to different clusters")
				time.Sleep(2100*time.Millisecond - time.Since(began))
				s := drivertest.ClusterOf(t, db).Stats().Nodes[0]
				require.Equal(t, []any{health.Down, health.ReasonLate}, []any{s.State, s.Reason})
				_, waits, _ := work(t, db, 8, 10*time.Second)
				require.LessOrEqual(t, waits, 8, "new connections to the one that came late")
				s = drivertest.ClusterOf(t, db).Stats().Nodes[0]
				require.Zero(t, s.Cuts)
				if takes == time.Minute {
					require.Equal(t, health.Down, s.State)
					g.takes.Store(0)
					time.Sleep(2 * time.Second)
				}
				require.Equal(t, health.Up, drivertest.ClusterOf(t, db).Stats().Nodes[0].State)
			})
		})
	}
}
