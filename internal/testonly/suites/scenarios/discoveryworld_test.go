package scenarios_test

import (
	"context"
	"database/sql"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/simnode"
)

// world is a simulated cluster in virtual time, with a network and a DNS in front of it.
// At first the hosts a, b and c lead to its nodes.
type world struct {
	*testing.T
	sim     *simnode.Sim
	db      *sql.DB
	cluster *cluster.Cluster

	routes   sync.Map // host → func(context.Context) (net.Conn, error)
	records  sync.Map // name → []string, []*net.SRV or error
	warnings sync.Map // message → true
	answers  chan func() ([]cluster.DiscoveredNode, error)
}

func inWorld(t *testing.T, test func(*world)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{T: t, answers: make(chan func() ([]cluster.DiscoveredNode, error))}
		w.sim = w.start(simnode.Config{})
		for i, host := range []string{"a", "b", "c"} {
			w.route(host, w.sim, i+1)
		}
		test(w)
	})
}

func (w *world) start(config simnode.Config) *simnode.Sim {
	config.InMemory = true
	sim, err := simnode.Start(w.Context(), config)
	require.NoError(w, err)
	w.Cleanup(func() { assert.NoError(w, sim.Close()) })
	return sim
}

func (w *world) route(host string, sim *simnode.Sim, node int) {
	w.routes.Store(host, func(ctx context.Context) (net.Conn, error) { return sim.Dial(ctx, "tcp", sim.Node(node).Addr()) })
}

func (w *world) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	host, _, _ := net.SplitHostPort(addr)
	if to, ok := w.routes.Load(host); ok {
		return to.(func(context.Context) (net.Conn, error))(ctx)
	}
	switch host {
	case "127.0.0.1":
		return w.sim.Dial(ctx, network, addr)
	case "silent":
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
}

func lookup[T any](w *world, name string) (found T, err error) {
	switch v, _ := w.records.Load(name); v := v.(type) {
	case T:
		return v, nil
	case func() T:
		return v(), nil
	case error:
		return found, v
	}
	return found, &net.DNSError{Name: name, Err: "no such host", IsNotFound: true}
}

func (w *world) LookupHost(_ context.Context, host string) ([]string, error) {
	return lookup[[]string](w, host)
}

func (w *world) LookupSRV(_ context.Context, _, _, name string) (string, []*net.SRV, error) {
	found, err := lookup[[]*net.SRV](w, name)
	return name, found, err
}

func (w *world) config(keys string) driver.Config {
	if !strings.Contains(keys, "discover_interval") {
		keys += " discover_interval=200ms"
	}
	cfg, err := driver.ParseConfig("user=postgres dbname=postgres sslmode=disable " + keys)
	require.NoError(w, err)
	return cfg
}

// open opens the driver. With discover=func, each request waits for a call of answer.
func (w *world) open(keys string) {
	cfg := w.config(keys)
	cfg.Seed, cfg.DialFunc, cfg.Resolver = 1, w.dial, w
	cfg.Events.Warned = func(message string) { w.warnings.Store(message, true) }
	if cfg.Settings.Discover == "func" {
		cfg.Discover = func(ctx context.Context) ([]cluster.DiscoveredNode, error) {
			select {
			case answer := <-w.answers:
				return answer()
			case <-ctx.Done():
				return nil, ctx.Err()
			}
		}
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	w.Cleanup(func() { assert.NoError(w, db.Close()) })
	c, err := driver.FromDB(db)
	require.NoError(w, err)
	w.db, w.cluster = db, c
}

// answer answers one request, and lets it have its effect.
func (w *world) answer(hosts ...string) {
	var nodes []cluster.DiscoveredNode
	for _, host := range hosts {
		nodes = append(nodes, cluster.DiscoveredNode{Addr: host})
	}
	w.answers <- func() ([]cluster.DiscoveredNode, error) { return nodes, nil }
	w.settle()
}

func (w *world) settle() { pass(600 * time.Millisecond) }

// pass lets virtual time pass.
func pass(d time.Duration) { time.Sleep(d) }

// members returns the sorted addresses of the set, without the default port.
func members(c *cluster.Cluster) string {
	list := strings.Split(strings.TrimPrefix(c.String(), "anywriter configuration of "), ", ")
	for i := range list {
		list[i] = strings.TrimSuffix(list[i], ":5432")
	}
	slices.Sort(list)
	return strings.Join(list, " ")
}

func (w *world) has(want string) {
	w.Helper()
	require.Equal(w, want, members(w.cluster))
}

func (w *world) warned() (all string) {
	for message := range w.warnings.Range {
		all += message.(string) + "\n"
	}
	return all
}

func (w *world) exec(query string) {
	w.Helper()
	_, err := w.db.Exec(query)
	require.NoError(w, err)
}

// spread returns how often each value answers a query that is sent 60 times.
func (w *world) spread(query string) map[string]int {
	out := map[string]int{}
	for range 60 {
		var value string
		require.NoError(w, w.db.QueryRow(query).Scan(&value))
		out[value]++
	}
	return out
}

// load keeps transactions open until the returned function is called. None may fail.
func (w *world) load() (stop func()) {
	w.exec("create table load (n int)")
	ctx, cancel := context.WithCancel(w.Context())
	var all sync.WaitGroup
	var done [3]int
	for i := range done {
		all.Go(func() {
			for ; ctx.Err() == nil; done[i]++ {
				tx, err := w.db.Begin()
				if err == nil {
					_, err = tx.Exec("insert into load values (1)")
					time.Sleep(time.Duration(30+70*i) * time.Millisecond)
					err = errors.Join(err, tx.Commit())
				}
				if !assert.NoError(w, err) {
					return
				}
			}
		})
	}
	return func() {
		cancel()
		all.Wait()
		var rows int
		require.NoError(w, w.db.QueryRow("select count(*) from load").Scan(&rows))
		require.Positive(w, rows)
		require.Equal(w, done[0]+done[1]+done[2], rows)
	}
}
