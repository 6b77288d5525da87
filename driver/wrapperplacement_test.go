package driver_test

import (
	"database/sql"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
)

// onWrappedWriters is onWriters with an unused DB behind each kind of wrapper.
func onWrappedWriters(t *testing.T, params []string, test func(t *testing.T, w writers)) {
	for _, wrapper := range drivertest.Wrappers() {
		t.Run(wrapper.Name, func(t *testing.T) {
			onWriters(t, nil, func(t *testing.T, w writers) {
				config := drivertest.Config(t, drivertest.WithParams(w.sim.DSN(), params...))
				config.DialFunc, config.Seed = w.sim.Dial, 1
				connector := driver.NewConnector(config)
				defer connector.Close()
				w.db = wrapper.OpenDB(t, connector.Connect)
				defer w.db.Close()
				w.db.SetMaxIdleConns(100)
				test(t, w)
			})
		})
	}
}

// conn returns a sql.Conn, which the caller must close.
func (w writers) conn() *sql.Conn {
	conn, err := w.db.Conn(w.t.Context())
	require.NoError(w.t, err)
	return conn
}

func TestPlainTransactionsGatherBehindWrappers(t *testing.T) {
	onWrappedWriters(t, nil, func(t *testing.T, w writers) {
		inParallel(6, func() { execOK(t, w.db, writeSQL) })
		inParallel(6, func() { assert.Equal(t, "1", w.plain(t.Context(), incrementSQL)()) })
	})
}

func TestWorkFollowsTheOneWriterBehindWrappers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, work := range map[string]func(writers) string{
		"write": func(w writers) string { return w.node(w.t.Context(), w.db, writeSQL) },
		"read":  func(w writers) string { return w.node(w.t.Context(), w.db, "select "+nodeSQL) },
		"Conn": func(w writers) string {
			conn := w.conn()
			defer conn.Close()
			return w.node(w.t.Context(), conn, writeSQL)
		},
	} {
		t.Run(name, func(t *testing.T) {
			onWrappedWriters(t, []string{"engine=mesh"}, func(t *testing.T, w writers) {
				restart := w.sim.Node(1).Kill()
				virtualtime.Sleep(3 * time.Second)
				require.Equal(t, "2", w.node(t.Context(), w.db, writeSQL))
				restart()
				virtualtime.Sleep(20 * time.Second)
				assert.Equal(t, "1", work(w))
			})
		})
	}
}

func TestEachCallHasItsOwnKeyAndNodeBehindWrappers(t *testing.T) {
	onWrappedWriters(t, []string{"engine=mesh"}, func(t *testing.T, w writers) {
		ctx, key := t.Context(), 0
		assert.Equal(t, allNodes, nodesUsed(func() string {
			key++
			node := w.node(driver.WithKey(ctx, strconv.Itoa(key)), w.db, writeSQL)
			assert.Equal(t, "1", w.node(ctx, w.db, writeSQL))
			return node
		}))
		assert.Equal(t, "3", w.node(driver.WithNode(ctx, w.sim.Node(3).Addr()), w.db, writeSQL))
		assert.Equal(t, "1", w.node(ctx, w.db, writeSQL))
	})
}

// Nothing has shown yet whether the wrapper forwards IsValid.
func TestFirstConnStaysBehindWrappers(t *testing.T) {
	onWrappedWriters(t, nil, func(t *testing.T, w writers) {
		ctx := t.Context()
		assert.Equal(t, allNodes, nodesUsed(func() string {
			conn := w.conn()
			t.Cleanup(func() { _ = conn.Close() }) // the DB is closed by then
			node := w.node(ctx, conn, "select "+nodeSQL)
			tx, err := conn.BeginTx(ctx, nil)
			require.NoError(t, err)
			assert.Equal(t, node, w.node(ctx, tx, writeSQL))
			require.NoError(t, tx.Commit())
			return node
		}))
	})
}

func TestConnKeepsItsSessionOnASuitableNodeBehindWrappers(t *testing.T) {
	onWrappedWriters(t, nil, func(t *testing.T, w writers) {
		ctx := t.Context()
		require.NoError(t, w.db.Ping())
		conn := w.conn()
		defer conn.Close()
		for range 3 {
			id := w.node(ctx, conn, "insert into log (v) values (0) returning id")
			assert.Equal(t, id, w.node(ctx, conn, "select lastval()"))
		}
	})
}

func TestConnKeepsItsSessionForItsKeyAndForLastvalBehindWrappers(t *testing.T) {
	const insertSQL = "insert into log (v) values (0) returning id"
	onWrappedWriters(t, nil, func(t *testing.T, w writers) {
		require.NoError(t, w.db.Ping())
		for key := range 6 {
			conn, keyed := w.conn(), driver.WithKey(t.Context(), strconv.Itoa(key))
			id := w.node(keyed, conn, insertSQL)
			w.node(keyed, conn, "select 1")
			w.plain(t.Context(), writeSQL)()
			assert.Equal(t, id, w.node(t.Context(), conn, "select lastval()"))
			require.NoError(t, conn.Close())
		}
	})
}

// A setting outlasts its checkout if a wrapper hides the end of that.
func TestRefusedWriteDoesNotOutlastItsUserBehindWrappers(t *testing.T) {
	onWrappedWriters(t, []string{"engine=mesh", "read_from=any"}, func(t *testing.T, w writers) {
		ctx := t.Context()
		inParallel(6, func() {
			tx, err := w.db.BeginTx(ctx, &sql.TxOptions{ReadOnly: true})
			if assert.NoError(t, err) {
				_, err = tx.Exec("set work_mem = '8MB'")
				assert.NoError(t, err)
				assert.NoError(t, tx.Commit())
			}
		})
		var refused atomic.Int64
		for range 10 {
			inParallel(6, func() {
				var node string
				if err := w.db.QueryRow(writeSQL).Scan(&node); err != nil {
					assert.ErrorContains(t, err, "ties it to another node")
					refused.Add(1)
				} else {
					assert.Equal(t, "1", node)
				}
			})
		}
		assert.LessOrEqual(t, refused.Load(), int64(6), "once for each handle")
	})
}
