package driver_test

import (
	"context"
	"crypto/tls"
	"database/sql"
	"expvar"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/tracelog"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/simnode"
)

// The figures of the cluster behind a *sql.DB, in the text format that Prometheus
// reads.
func ExampleFromDB_metrics() {
	_, db, stop := openBank(context.Background())
	defer stop()
	mux := http.NewServeMux()

	c, err := driver.FromDB(db)
	if err != nil {
		log.Fatal(err)
	}
	mux.HandleFunc("/metrics", func(w http.ResponseWriter, _ *http.Request) {
		for _, n := range c.Stats().Nodes {
			up := 0
			if n.State == health.Up {
				up = 1
			}
			fmt.Fprintf(w, "anywriter_node_up{node=%q} %d\n", n.Addr, up)
			fmt.Fprintf(w, "anywriter_node_statements_total{node=%q} %d\n", n.Addr, n.Ops)
			fmt.Fprintf(w, "anywriter_node_connections{node=%q} %d\n", n.Addr, n.Conns)
		}
	})

	fmt.Println(strings.Count(get(mux, "/metrics"), "anywriter_node_up"))
	// Output: 3
}

// The same as JSON, among the other variables of the process.
func ExampleFromDB_expvar() {
	_, db, stop := openBank(context.Background())
	defer stop()

	c, err := driver.FromDB(db)
	if err != nil {
		log.Fatal(err)
	}
	expvar.Publish("anywriter", expvar.Func(func() any { return c.Stats() }))

	fmt.Println(strings.Contains(get(expvar.Handler(), "/debug/vars"), `"Leases":0`))
	// Output: true
}

// The program waits for the database at its start. Afterwards neither endpoint asks the database, because
// a Ping fails during a failover, while the driver holds the program's calls.
func Example_healthEndpoints() {
	_, db, stop := openBank(context.Background())
	defer stop()
	mux := http.NewServeMux()

	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	for err := db.PingContext(ctx); err != nil; err = db.PingContext(ctx) {
		log.Print("waiting for the database: ", err)
		select {
		case <-time.After(time.Second):
		case <-ctx.Done():
			log.Fatal("no database")
		}
	}

	mux.HandleFunc("/livez", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("/readyz", func(http.ResponseWriter, *http.Request) {})

	fmt.Printf("%q\n", get(mux, "/readyz"))
	// Output: ""
}

// A call without a deadline waits through a failover. The renewal of a lease must not, because its holder
// has to stop working before the lease runs out.
func Example_leaseRenewal() {
	ctx := context.Background()
	_, db, stop := openBank(ctx)
	defer stop()
	const leaseTime, holder = 30 * time.Second, "worker-1"
	if _, err := db.ExecContext(ctx, "create table leases (holder text primary key, renewed_at timestamptz)"); err != nil {
		log.Fatal(err)
	}

	ctx, cancel := context.WithTimeout(ctx, leaseTime/3)
	defer cancel()
	_, err := db.ExecContext(ctx, "update leases set renewed_at = now() where holder = $1", holder)

	fmt.Println(err)
	// Output: <nil>
}

// State changes of nodes and warnings go to the application's logger.
func ExampleFromDB_logger() {
	ctx := context.Background()
	sim, db, stop := openBank(ctx)
	defer stop()

	c, err := driver.FromDB(db)
	if err != nil {
		log.Fatal(err)
	}
	c.SetLogger(slog.New(slog.NewJSONHandler(os.Stderr, nil)))

	fmt.Println(len(sim.Nodes()), db.PingContext(ctx))
	// Output: 3 <nil>
}

// At the debug level, the logger also gets each retry and each change of a circuit breaker.
func ExampleFromDB_debugLog() {
	ctx := context.Background()
	_, db, stop := openBank(ctx)
	defer stop()

	c, err := driver.FromDB(db)
	if err != nil {
		log.Fatal(err)
	}
	var level slog.LevelVar
	c.SetLogger(slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: &level})))
	level.Set(slog.LevelDebug) // at any time

	fmt.Println(db.PingContext(ctx))
	// Output: <nil>
}

// pgx's tracers are told of every statement, prepare and connection.
func ExampleNewConnector_tracing() {
	sim, stop := startSimulator()
	defer stop()

	cfg, err := driver.ParseConfig(sim.DSN())
	if err != nil {
		log.Fatal(err)
	}
	tracer := &tracelog.TraceLog{LogLevel: tracelog.LogLevelInfo, Logger: tracelog.LoggerFunc(
		func(_ context.Context, level tracelog.LogLevel, msg string, data map[string]any) {
			if msg == "Query" {
				fmt.Println(level, data["sql"])
			}
		})}
	for _, n := range cfg.Nodes {
		n.Conn.Tracer = tracer
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer db.Close()

	if _, err := db.Exec("create table events (id int primary key)"); err != nil {
		log.Fatal(err)
	}
	// Output: info create table events (id int primary key)
}

// Each node has a TLS configuration of its own.
func ExampleNewConnector_tlsPerNode() {
	cfg, err := driver.ParseConfig("postgres://app@10.0.0.1,10.0.0.2/bank?sslmode=verify-full")
	if err != nil {
		log.Fatal(err)
	}
	names := map[string]string{"10.0.0.1": "n1.db.example.com", "10.0.0.2": "n2.db.example.com"}
	certificate := func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair("/etc/app/client.crt", "/etc/app/client.key") // read for each connection
		return &pair, err
	}
	for _, n := range cfg.Nodes {
		n.Conn.TLSConfig.ServerName = names[n.Conn.Host]
		n.Conn.TLSConfig.GetClientCertificate = certificate
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer db.Close()

	fmt.Println(cfg.Nodes[1].Conn.TLSConfig.ServerName)
	// Output: n2.db.example.com
}

// A password or token from a service is fetched for each new connection.
func ExampleNewConnector_token() {
	sim, stop := startSimulator()
	defer stop()
	fetchToken := func(context.Context) (string, error) { return "token", nil }

	cfg, err := driver.ParseConfig(sim.DSN())
	if err != nil {
		log.Fatal(err)
	}
	cfg.BeforeConnect = func(ctx context.Context, c *pgx.ConnConfig) (err error) {
		c.Password, err = fetchToken(ctx)
		return err
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer db.Close()

	fmt.Println(db.Ping())
	// Output: <nil>
}

// A node is taken out of the list before its server is restarted, and put back
// afterwards. No operation fails. On a mesh and on multimaster, this would split the writes
// of several instances; make the server read-only there, as docs/guides/one-writer.md shows.
func ExampleFromDB_rollingRestart() {
	ctx := context.Background()
	sim, stop := startSimulator()
	defer stop()
	db, err := sql.Open("anywriter", sim.DSN())
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	all, without2 := sim.DSN(), strings.Replace(sim.DSN(), sim.Node(2).Addr()+",", "", 1)
	restart := func() { sim.Node(2).Kill()() }

	c, err := driver.FromDB(db)
	if err != nil {
		log.Fatal(err)
	}
	setNodes := func(name string) {
		next, err := driver.ParseConfig(name)
		if err != nil {
			log.Fatal(err)
		}
		if err := c.SetNodes(ctx, next); err != nil {
			log.Fatal(err)
		}
	}
	setNodes(without2)
	poll := time.NewTicker(100 * time.Millisecond)
	defer poll.Stop()
	for len(c.Stats().Nodes) > 2 { // transactions that began before still run on the node
		<-poll.C
	}
	restart()
	setNodes(all)

	fmt.Println(strings.Count(c.String(), "127.0.0.1:"))
	// Output: 3
}

// startSimulator starts three simulated nodes, in place of your cluster.
func startSimulator() (*simnode.Sim, func()) {
	sim, err := simnode.Start(context.Background(), simnode.Config{Nodes: 3})
	if err != nil {
		log.Fatal(err)
	}
	return sim, func() {
		if err := sim.Close(); err != nil {
			log.Fatal(err)
		}
	}
}

// get returns the body of a handler's answer.
func get(handler http.Handler, path string) string {
	answer := httptest.NewRecorder()
	handler.ServeHTTP(answer, httptest.NewRequest(http.MethodGet, path, nil))
	body, err := io.ReadAll(answer.Result().Body)
	if err != nil {
		log.Fatal(err)
	}
	return string(body)
}
