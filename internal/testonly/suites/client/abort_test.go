package client_test

import (
	"bytes"
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// stallingNetwork swallows all that is sent to one node, from the first request on that has a given text.
type stallingNetwork struct {
	sim  *simnode.Sim
	addr string
	// trigger is that text, or nil.
	trigger atomic.Pointer[string]
	stalled atomic.Bool
	// open counts the connections to the node, and resets those that were closed with an RST.
	open, resets atomic.Int32
}

func (n *stallingNetwork) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := n.sim.Dial(ctx, network, addr)
	if err != nil || addr != n.addr {
		return conn, err
	}
	n.open.Add(1)
	return &stallingConn{Conn: conn, network: n}, nil
}

type stallingConn struct {
	net.Conn
	network *stallingNetwork
}

func (c *stallingConn) Write(b []byte) (int, error) {
	if text := c.network.trigger.Load(); text != nil && bytes.Contains(b, []byte(*text)) {
		c.network.stalled.Store(true)
	}
	if c.network.stalled.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

func (c *stallingConn) SetLinger(seconds int) error {
	if seconds == 0 {
		c.network.resets.Add(1)
	}
	return nil
}

func (c *stallingConn) Close() error {
	c.network.open.Add(-1)
	return c.Conn.Close()
}

// countResets runs work on one of three nodes, which stalls at the request with trigger, or else after
// the work. It returns how many connections to that node the driver has closed with an RST.
func countResets(t *testing.T, trigger string, work func(context.Context, *cluster.Conn) error) (resets int) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true})
		network := &stallingNetwork{sim: sim, addr: sim.Nodes()[0].Addr()}
		config, err := cluster.ParseConfig(drivertest.WithParams(sim.DSN(), "default_query_exec_mode=exec"))
		require.NoError(t, err)
		config.DialFunc = network.dial
		pool, err := cluster.Open(t.Context(), config)
		require.NoError(t, err)
		defer pool.Close()
		ctx := cluster.WithNode(t.Context(), network.addr)
		require.NoError(t, errorOnly(pool.Exec(ctx, "create table t (id int primary key)")))

		if trigger != "" {
			network.trigger.Store(&trigger)
		}
		conn, err := pool.Acquire(ctx)
		require.NoError(t, err)
		_ = work(ctx, conn)
		if trigger != "" {
			require.True(t, network.stalled.Load())
		} else {
			conn.Release()
			synctest.Wait() // for a reset
			network.stalled.Store(true)
		}
		virtualtime.Sleep(5 * time.Second) // enough to find a frozen node
		conn.Release()
		pool.Close()
		require.Zero(t, network.open.Load())
		resets = int(network.resets.Load())
	})
	return resets
}

// An RST isn't repeated, so a server that misses it keeps the session. A FIN is, but so is the request before it.
func TestAbortResetsOnlyWhatMayCommit(t *testing.T) {
	t.Parallel()
	const insert, fin, rst = "insert into t values (4711)", 0, 1
	type call = func(ctx context.Context, conn *cluster.Conn) error
	exec := func(texts ...string) call {
		return func(ctx context.Context, conn *cluster.Conn) (err error) {
			for _, text := range texts {
				_, err = conn.Exec(ctx, text)
			}
			return err
		}
	}
	inTx := func(last func(context.Context, pgx.Tx) error) call {
		return func(ctx context.Context, conn *cluster.Conn) error {
			tx, err := conn.Begin(ctx)
			if err != nil {
				return err
			}
			defer tx.Rollback(ctx)
			if _, err := tx.Exec(ctx, "insert into t values (1)"); err != nil {
				return err
			}
			return last(ctx, tx)
		}
	}
	execInTx := func(text string) call {
		return inTx(func(ctx context.Context, tx pgx.Tx) error { return errorOnly(tx.Exec(ctx, text)) })
	}
	batch := func(texts ...string) call {
		return func(ctx context.Context, conn *cluster.Conn) error {
			return conn.SendBatch(ctx, batchOfTexts(texts...)).Close()
		}
	}
	batchInTx := func(texts ...string) call {
		return inTx(func(ctx context.Context, tx pgx.Tx) error { return tx.SendBatch(ctx, batchOfTexts(texts...)).Close() })
	}
	oneRow := func() pgx.CopyFromSource { return pgx.CopyFromRows([][]any{{1}}) }

	for _, c := range []struct {
		name, trigger string
		run           call
		want          int
	}{
		{"idle after a write", "", exec(insert), fin},
		{"idle after a refused write", "", exec(insert, insert), fin},
		{"idle after a call of the *pgx.Conn", "", func(ctx context.Context, conn *cluster.Conn) error {
			return errorOnly(conn.Conn().Exec(ctx, insert))
		}, fin},
		{"a read", "4711", exec("select 4711"), fin},
		{"a read after a write", "4711", exec("insert into t values (1)", "select 4711"), fin},
		{"Ping", "ping", func(ctx context.Context, conn *cluster.Conn) error {
			_, _ = conn.Exec(ctx, insert) // only a checkout with a session pings that session
			return conn.Ping(ctx)
		}, fin},
		{"a batch of reads", "4711", batch("select 1", "select 4711"), fin},
		{"a write in a transaction", "4711", execInTx(insert), fin},
		{"a write after BEGIN as text", "4711", exec("begin", insert), fin},
		{"a batch in a transaction", "4711", batchInTx("select 1", insert), fin},
		{"COPY in a transaction", "from stdin", inTx(func(ctx context.Context, tx pgx.Tx) error {
			return errorOnly(tx.CopyFrom(ctx, pgx.Identifier{"t"}, []string{"id"}, oneRow()))
		}), fin},
		{"Rollback", "rollback", inTx(func(ctx context.Context, tx pgx.Tx) error { return tx.Rollback(ctx) }), fin},
		{"ROLLBACK as text", "ROLLBACK", execInTx("ROLLBACK"), fin},

		{"a write", "4711", exec(insert), rst},
		{"a function of the program", "4711", exec("select f(4711)"), rst},
		{"a batch with a write", "4711", batch("select 1", insert), rst},
		{"a batch with a write between empty texts", "4711", batch(";", insert, ";"), rst},
		{"a text with a write", "4711", exec("select 1; " + insert), rst},
		{"COPY", "from stdin", func(ctx context.Context, conn *cluster.Conn) error {
			return errorOnly(conn.CopyFrom(ctx, pgx.Identifier{"t"}, []string{"id"}, oneRow()))
		}, rst},
		{"Commit", "commit", inTx(func(ctx context.Context, tx pgx.Tx) error { return tx.Commit(ctx) }), rst},
		{"WithCommit", "4711", inTx(func(ctx context.Context, tx pgx.Tx) error {
			return errorOnly(tx.Exec(cluster.WithCommit(ctx), "select 4711"))
		}), rst},
		{"COMMIT as text", "COMMIT", execInTx("COMMIT"), rst},
		{"COMMIT in a text", "4711", execInTx(insert + "; commit"), rst},
		{"COMMIT in a batch", "4711", batchInTx(insert, "commit"), rst},
		{"a write after ROLLBACK in a text", "4711", execInTx("rollback; " + insert), rst},
		{"PREPARE TRANSACTION", "4711", execInTx("prepare transaction '4711'"), rst},
		{"DDL in a transaction", "4711", execInTx("create table t4711 ()"), rst},
		{"a call of the *pgx.Conn", "4711", func(ctx context.Context, conn *cluster.Conn) error {
			raw := conn.Conn()
			_, _ = conn.Exec(ctx, "select 1") // the driver's own call doesn't end the exposure
			return errorOnly(raw.Exec(ctx, "select 4711"))
		}, rst},
	} {
		t.Run(c.name, func(t *testing.T) {
			require.Equal(t, c.want, countResets(t, c.trigger, c.run))
		})
	}
}
