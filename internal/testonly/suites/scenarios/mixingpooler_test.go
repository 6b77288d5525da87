package scenarios_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// rotatingProxy leads each new connection to the next of its servers.
type rotatingProxy struct {
	addr    string
	servers atomic.Pointer[[]*pgtest.Server]
}

func (p *rotatingProxy) lead(servers ...*pgtest.Server) { p.servers.Store(&servers) }

func startRotatingProxy(t *testing.T, first *pgtest.Server) *rotatingProxy {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	p := &rotatingProxy{addr: listener.Addr().String()}
	p.lead(first)
	var running sync.WaitGroup
	forward := func(to, from net.Conn) {
		_, _ = io.Copy(to, from)
		_ = to.Close()
	}
	running.Go(func() { // ends with the listener
		for i := 0; ; i++ {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			servers := *p.servers.Load()
			server, err := net.Dial("tcp", servers[i%len(servers)].Addr())
			if err != nil {
				_ = client.Close()
				continue
			}
			running.Go(func() { forward(server, client) }) // both end with either connection
			running.Go(func() { forward(client, server) })
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	return p
}

// pooledPair is a program behind PgBouncer in transaction mode, whose sessions lead to the old
// primary at first.
type pooledPair struct {
	*cluster.Cluster
	proxy   *rotatingProxy
	bouncer *pgtest.Bouncer
	// sawOldPrimary is set once the node has been superseded.
	sawOldPrimary atomic.Bool
	// atLostCommit, if set, is called once instead of passing on the response to a COMMIT.
	atLostCommit atomic.Pointer[func()]
	// atCommit, if set, is called once before the response to a COMMIT is passed on.
	atCommit atomic.Pointer[func()]
}

// commitLosingConn implements pooledPair.atLostCommit and atCommit.
type commitLosingConn struct {
	net.Conn
	pair *pooledPair
}

func (c commitLosingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if bytes.Contains(p[:n], []byte("COMMIT\x00")) {
		if f := c.pair.atLostCommit.Swap(nil); f != nil {
			(*f)()
			return 0, io.EOF
		}
		if f := c.pair.atCommit.Swap(nil); f != nil {
			(*f)()
		}
	}
	return n, err
}

func openPooledPair(t *testing.T, old *pgtest.Server, params ...string) *pooledPair {
	longtest.CheckClock(t)
	p := &pooledPair{proxy: startRotatingProxy(t, old)}
	p.bouncer = old.Bouncer(t, pgtest.BouncerOptions{Backend: p.proxy.addr, Settings: map[string]string{"pool_mode": "transaction"}})
	config, err := cluster.ParseConfig(drivertest.WithParams(p.bouncer.DSN(), params...))
	require.NoError(t, err)
	config.DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return commitLosingConn{conn, p}, nil
	}
	config.Events.RoleChanged = func(_ string, to cluster.Role, _ string) {
		if to == cluster.RoleSuperseded {
			p.sawOldPrimary.Store(true)
		}
	}
	p.Cluster, err = cluster.Open(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(p.Close)
	require.NoError(t, p.Ping(within(t, 20*time.Second)))
	p.awaitProbes(t)
	return p
}

// awaitProbes waits until a probe has begun and ended.
func (p *pooledPair) awaitProbes(t *testing.T) {
	took := map[time.Duration]bool{} // no two take the same time
	eventually(t, func(t *assert.CollectT) {
		took[p.Stats().Nodes[0].RoundTrip] = true
		assert.Greater(t, len(took), 3)
	})
}

func (p *pooledPair) command(t *testing.T, sql string) {
	_, err := p.bouncer.Command(t.Context(), sql)
	require.NoError(t, err)
}

// failOverExceptOneSession moves the pooler to the promoted server while another client holds a
// session on the old primary. PgBouncer prefers that session once it has been released.
func (p *pooledPair) failOverExceptOneSession(t *testing.T, old, promoted *pgtest.Server) (release func()) {
	other, err := pgx.Connect(t.Context(), p.bouncer.DSN())
	require.NoError(t, err)
	t.Cleanup(func() { _ = other.Close(context.Background()) })
	require.NoError(t, other.PgConn().Exec(t.Context(), "begin").Close())
	p.proxy.lead(promoted)
	// A probe may be using a session, and one may be logging in.
	eventually(t, func(t *assert.CollectT) {
		_, err := drivertest.TryControl(old, "select count(pg_terminate_backend(pid)) from pg_stat_activity where state = 'idle'")
		require.NoError(t, err)
		var port int
		require.NoError(t, p.QueryRow(context.Background(), "select inet_server_port()").Scan(&port))
		require.Equal(t, promoted.Port(), port)
	})
	p.awaitProbes(t)
	return func() { assert.NoError(t, other.PgConn().Exec(t.Context(), "commit").Close()) }
}

// waysToWrite has functions that insert an ID into ledger.
func waysToWrite(p *cluster.Cluster) map[string]func(ctx context.Context, id int) error {
	const insertSQL = "insert into ledger values ($1)"
	exec := func(format string) func(context.Context, int) error {
		return func(ctx context.Context, id int) error {
			_, err := p.Exec(ctx, fmt.Sprintf(format, id))
			return err
		}
	}
	inTx := func(opts pgx.TxOptions, work func(context.Context, pgx.Tx, int) error) func(context.Context, int) error {
		return func(ctx context.Context, id int) error {
			return pgx.BeginTxFunc(ctx, p, opts, func(tx pgx.Tx) error { return work(ctx, tx, id) })
		}
	}
	insertIn := func(ctx context.Context, tx pgx.Tx, id int) error {
		_, err := tx.Exec(ctx, insertSQL, id)
		return err
	}
	ways := map[string]func(context.Context, int) error{
		"script":    exec("select 1; insert into ledger values (%d)"),
		"procedure": exec("call record(%d)"),
		"DO":        exec("do $$ begin insert into ledger values (%d); commit; end $$"),
		"view":      exec("select * from recorder where id = %d"),
		"returning": func(ctx context.Context, id int) error {
			return p.QueryRow(ctx, insertSQL+" returning id", id).Scan(new(int))
		},
		"batch": func(ctx context.Context, id int) error {
			var b pgx.Batch
			b.Queue("select 1")
			b.Queue(insertSQL, id)
			return p.SendBatch(ctx, &b).Close()
		},
		"CopyFrom": func(ctx context.Context, id int) error {
			_, err := p.CopyFrom(ctx, pgx.Identifier{"ledger"}, []string{"id"}, pgx.CopyFromRows([][]any{{id}}))
			return err
		},
		"transaction": inTx(pgx.TxOptions{}, insertIn),
		"BeginQuery":  inTx(pgx.TxOptions{BeginQuery: "start transaction"}, insertIn),
		"SET TRANSACTION": inTx(pgx.TxOptions{}, func(ctx context.Context, tx pgx.Tx, id int) error {
			if _, err := tx.Exec(ctx, "set transaction isolation level repeatable read"); err != nil {
				return err
			}
			return insertIn(ctx, tx, id)
		}),
		"pgx.Conn in a transaction": inTx(pgx.TxOptions{}, func(ctx context.Context, tx pgx.Tx, id int) error {
			_, err := tx.Conn().Exec(ctx, insertSQL, pgx.QueryExecModeExec, id)
			return err
		}),
		"BEGIN as text": func(ctx context.Context, id int) error {
			return p.AcquireFunc(ctx, func(c *cluster.Conn) error {
				for _, sql := range []string{"begin", fmt.Sprintf("insert into ledger values (%d)", id), "commit"} {
					if _, err := c.Exec(ctx, sql); err != nil {
						return err
					}
				}
				return nil
			})
		},
	}
	for mode := pgx.QueryExecModeCacheStatement; mode <= pgx.QueryExecModeSimpleProtocol; mode++ {
		ways[mode.String()] = func(ctx context.Context, id int) error {
			_, err := p.Exec(ctx, insertSQL, mode, id)
			return err
		}
	}
	return ways
}

func writeOnPgxConn(ctx context.Context, p *cluster.Cluster, id int) error {
	return p.AcquireFunc(ctx, func(c *cluster.Conn) error {
		_, err := c.Conn().Exec(ctx, "insert into ledger values ($1)", pgx.QueryExecModeExec, id)
		return err
	})
}

func TestPoolerWithOldPrimary(t *testing.T) {
	t.Parallel()
	old, promoted := pair(t,
		"create procedure record(id int) language plpgsql as 'begin insert into ledger values (id); commit; end'",
		"create function store(id int) returns int language plpgsql as 'begin insert into ledger values (id); return id; end'",
		"create table fence (id uuid primary key, aborted boolean not null default false, at timestamptz not null default clock_timestamp())",
		"create view recorder as select id, store(id) from generate_series(1, 10000) id")
	require.NoError(t, promoted.Promote())
	var lastID atomic.Int64
	count := func(t *testing.T, s *pgtest.Server, id int) string {
		return drivertest.Control(t, s, fmt.Sprint("select count(*) from ledger where id = ", id))
	}

	t.Run("sessions alternate", func(t *testing.T) {
		p := openPooledPair(t, old, "probe_interval=50ms")
		p.command(t, "set server_lifetime = 0") // each transaction gets a new session
		p.proxy.lead(promoted, promoted, old, promoted, old)
		eventually(t, func(t *assert.CollectT) { assert.True(t, p.sawOldPrimary.Load()) })
		first := lastID.Load() + 1
		var acknowledged []string
		for name, write := range waysToWrite(p.Cluster) {
			ctx := within(t, time.Minute)
			for done := 0; done < 2; {
				id := int(lastID.Add(1))
				err := write(ctx, id)
				require.NoError(t, ctx.Err(), "%s: %v", name, err)
				if err == nil {
					done, acknowledged = done+1, append(acknowledged, fmt.Sprint(id))
				}
			}
		}
		for range 3 {
			assert.Error(t, writeOnPgxConn(within(t, 20*time.Second), p.Cluster, int(lastID.Add(1))), "the driver can't verify it")
		}
		rows := fmt.Sprint("select coalesce(string_agg(id::text, ' ' order by id), '') from ledger where id >= ", first)
		assert.Equal(t, strings.Join(acknowledged, " "), drivertest.Control(t, promoted, rows))
		assert.Empty(t, drivertest.Control(t, old, rows))
	})

	t.Run("a plain failover", func(t *testing.T) {
		p := openPooledPair(t, old)
		open, err := p.Begin(t.Context())
		require.NoError(t, err)
		defer open.Rollback(t.Context())
		_, err = open.Exec(t.Context(), "insert into ledger values (-1)")
		require.NoError(t, err)
		p.proxy.lead(promoted)
		p.command(t, "reconnect")
		p.awaitProbes(t)

		err = open.Commit(t.Context())
		assert.ErrorContains(t, err, "old primary")
		assert.Equal(t, cluster.DefinitelyAborted, cluster.OutcomeOf(err))
		assert.Equal(t, "0", count(t, old, -1))

		ways := waysToWrite(p.Cluster)
		ways["pgx.Conn"] = func(ctx context.Context, id int) error { return writeOnPgxConn(ctx, p.Cluster, id) }
		for name, write := range ways {
			id := int(lastID.Add(1))
			require.NoError(t, write(within(t, 20*time.Second), id), name)
			require.Equal(t, "1", count(t, promoted, id), name)
		}
		for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeCacheStatement, pgx.QueryExecModeSimpleProtocol} {
			for _, sql := range []string{"vacuum ledger", "create index concurrently on ledger (id)", "discard all", ""} {
				_, err := p.Exec(within(t, 20*time.Second), sql, mode)
				require.NoError(t, err, sql)
			}
			_, err := p.Exec(t.Context(), "insert into ledger values (1 / $1::int)", mode, 0)
			require.ErrorContains(t, err, "division by zero")
		}
	})

	t.Run("a session on the old primary is left over", func(t *testing.T) {
		p := openPooledPair(t, old)
		p.failOverExceptOneSession(t, old, promoted)()
		for range 5 {
			id := int(lastID.Add(1))
			_, err := p.Exec(within(t, 20*time.Second), "insert into ledger values ($1)", id)
			require.NoError(t, err)
			require.Equal(t, "1", count(t, promoted, id))
		}
	})

	// The old primary would say that the commit hasn't happened, and the write would run again.
	for when, schedule := range map[string]func(p *pooledPair, release func()){
		"for its marker":   func(_ *pooledPair, release func()) { release() },
		"after its marker": func(p *pooledPair, release func()) { p.atCommit.Store(&release) },
	} {
		t.Run("the fence doesn't ask the old primary "+when, func(t *testing.T) {
			p := openPooledPair(t, old, "commit_fence=table", "fence_table=public.fence")
			release := p.failOverExceptOneSession(t, old, promoted)
			id := int(lastID.Add(1))
			err := p.AcquireFunc(within(t, 20*time.Second), func(c *cluster.Conn) error {
				tx, err := c.Begin(t.Context())
				require.NoError(t, err)
				_, err = tx.Exec(t.Context(), "insert into ledger values ($1)", id)
				require.NoError(t, err)
				lose := func() { schedule(p, release) }
				p.atLostCommit.Store(&lose)
				return tx.Commit(within(t, 20*time.Second))
			})
			require.Nil(t, p.atLostCommit.Load(), "the response was lost")
			require.NoError(t, err)
			require.Equal(t, "1", count(t, promoted, id))
		})
	}
}
