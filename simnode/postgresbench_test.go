package simnode_test

import (
	"io"
	"math/rand/v2"
	"net"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
)

// BenchmarkNode measures what a node in front of PostgreSQL adds to a statement, and what
// PgBouncer and a proxy that only copies bytes add. All take turns, in an order that
// changes: a statement's time depends on which processes the one before it has left awake.
//
//	go test ./simnode -run '^$' -bench 'Node$' -benchtime 2s
//
// Most of what a node adds is the time to wake threads. While a commit fault is set, or a fault may keep
// nodes from voting, each statement takes three more round trips to the server.
func BenchmarkNode(b *testing.B) {
	server := pgtest.Start(b, pgtest.Options{})
	sim, err := simnode.Start(b.Context(), simnode.Config{Postgres: server.DSN()})
	require.NoError(b, err)
	defer func() { require.NoError(b, sim.Close()) }()
	ways := []string{server.DSN(), toNode(sim, 1), server.Bouncer(b, pgtest.BouncerOptions{}).DSN(), bareProxy(b, server.DSN())}
	conns, took := make([]*pgx.Conn, len(ways)), make([][]time.Duration, len(ways))
	for i, dsn := range ways {
		config, err := pgx.ParseConfig(dsn)
		require.NoError(b, err)
		config.DefaultQueryExecMode = pgx.QueryExecModeExec // PgBouncer forgets prepared statements
		conns[i], err = pgx.ConnectConfig(b.Context(), config)
		require.NoError(b, err)
		defer func() { _ = conns[i].Close(b.Context()) }()
	}
	turns := rand.New(rand.NewPCG(1, 1))
	for b.Loop() {
		for _, i := range turns.Perm(len(conns)) {
			began := time.Now()
			_, err := conns[i].Exec(b.Context(), "select 1")
			took[i] = append(took[i], time.Since(began))
			require.NoError(b, err)
		}
	}
	median := func(i int) float64 {
		slices.Sort(took[i])
		return float64(took[i][len(took[i])/2]) / 1e3
	}
	b.ReportMetric(median(0), "µs-direct")
	b.ReportMetric(median(1)-median(0), "µs-more-by-node")
	b.ReportMetric(median(2)-median(0), "µs-more-by-PgBouncer")
	b.ReportMetric(median(3)-median(0), "µs-more-by-copying")
}

// bareProxy passes one connection on to the server of a URL, and gives the URL that leads there.
func bareProxy(b *testing.B, dsn string) string {
	u, err := url.Parse(dsn)
	require.NoError(b, err)
	server, err := net.Dial("tcp", u.Host)
	require.NoError(b, err)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(b, err)
	b.Cleanup(func() { _, _ = listener.Close(), server.Close() })
	pass := func(to, from net.Conn) {
		_, _ = io.Copy(struct{ io.Writer }{to}, struct{ io.Reader }{from}) // read and write, not splice
		_ = to.Close()
	}
	go func() { // ends with the listener or the connection
		if client, err := listener.Accept(); err == nil {
			go pass(server, client) // ends with the connection
			pass(client, server)
		}
	}()
	u.Host = listener.Addr().String()
	return u.String()
}
