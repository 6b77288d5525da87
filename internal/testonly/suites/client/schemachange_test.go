package client_test

import (
	"context"
	"database/sql"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

const (
	addColumn = "alter table t add column c int"
	useColumn = "select c from t"
)

// laggingCatalog imitates YugabyteDB, whose other nodes learn of addColumn with a heartbeat.
type laggingCatalog struct {
	mu        sync.Mutex
	node      string
	changedAt time.Time
	// down makes that node end each session.
	down bool
}

func (c *laggingCatalog) fail(node, sql string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.down && node == c.node:
		return "EOF"
	case sql == addColumn:
		c.node, c.changedAt = node, time.Now()
	case sql == useColumn && node != c.node && time.Since(c.changedAt) < time.Second:
		return "42703"
	case sql == "create table t ()":
		return "42P07"
	}
	return ""
}

// nodesInUse returns the nodes that get a few reads, each with Explain's text.
func nodesInUse(t *testing.T, db *sql.DB) map[string]string {
	nodes := map[string]string{}
	for range 9 {
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		require.NoError(t, errorOnly(conn.ExecContext(t.Context(), "select 2")))
		x := drivertest.Explain(t, conn)
		nodes[x.Node] = x.String()
		require.NoError(t, conn.Close())
	}
	return nodes
}

func TestNewColumnCanBeUsedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := openSplitters(t, new(laggingCatalog).fail, "engine=yugabyte")
		require.NoError(t, errorOnly(db.Exec(addColumn)))
		var users sync.WaitGroup
		for _, key := range []string{"", "a", "b", "c", "d"} {
			for range 12 { // together they need more than a node's 16 connections
				users.Go(func() { // ends with its transaction
					assert.NoError(t, driver.RunTx(driver.WithKey(t.Context(), key), db, nil, func(ctx context.Context, tx *sql.Tx) error {
						defer virtualtime.Sleep(5 * time.Millisecond)
						return errorOnly(tx.ExecContext(ctx, useColumn))
					}))
				})
			}
		}
		users.Wait()
		require.NoError(t, errorOnly(db.Exec(useColumn)))
	})
}

// Behind a wrapper that hides the checkouts, a handle keeps its connection from one call to the next.
func TestNewColumnCanBeUsedBehindAWrapper(t *testing.T) {
	for _, wrapper := range drivertest.Wrappers() {
		synctest.Test(t, func(t *testing.T) {
			config := drivertest.Config(t, drivertest.WithParams(splittersDSN, "engine=yugabyte"))
			config.DialFunc = dialSplitters(t, new(laggingCatalog).fail)
			connector := driver.NewConnector(config)
			migrator := sql.OpenDB(connector)
			t.Cleanup(func() { require.NoError(t, migrator.Close()) })
			db := wrapper.OpenDB(t, connector.Connect)
			for range 3 { // the driver learns what the wrapper hides
				require.NoError(t, errorOnly(db.ExecContext(driver.WithNode(t.Context(), "b:1"), "select 2")))
			}
			require.NoError(t, errorOnly(migrator.ExecContext(driver.WithNode(t.Context(), "a:1"), addColumn)))
			require.NoError(t, errorOnly(db.Exec(useColumn)), wrapper.Name)
		})
	}
}

func TestWhichSchemaChangesAttractWork(t *testing.T) {
	const temp = "create temp table s (a int)"
	for _, c := range []struct {
		engine string
		texts  []string
		nodes  int
	}{
		{"yugabyte", []string{addColumn}, 1},
		{"yugabyte", []string{"create table u (a int) split into 4 tablets"}, 1},
		{"yugabyte", []string{"grant select on t to r"}, 1},
		{"yugabyte", []string{temp, addColumn, "drop table s"}, 1},
		{"yugabyte", []string{temp, "drop table s, t"}, 1},
		{"yugabyte", []string{addColumn + "; create table t ()"}, 1},
		{"yugabyte", []string{"create table t ()"}, 3},
		{"yugabyte", []string{"truncate t"}, 3},
		{"yugabyte", []string{temp, "create index on s (a)", "alter table s add b int", "drop table s"}, 3},
		{"yugabyte", []string{"drop table if exists s; " + temp + " on commit drop"}, 3},
		{"yugabyte", []string{"select 1 into temp s", "drop table s"}, 3},
		{"cockroachdb", []string{addColumn}, 3},
	} {
		synctest.Test(t, func(t *testing.T) {
			db := openSplitters(t, new(laggingCatalog).fail, "engine="+c.engine, "balancer=round_robin")
			conn, err := db.Conn(t.Context())
			require.NoError(t, err)
			for _, text := range c.texts {
				if _, err := conn.ExecContext(t.Context(), text); err != nil {
					require.ErrorContains(t, err, "42P07")
				}
			}
			require.NoError(t, conn.Close())
			virtualtime.Sleep(1900 * time.Millisecond)
			assert.Len(t, nodesInUse(t, db), c.nodes, "%+v", c)
			virtualtime.Sleep(100 * time.Millisecond)
			assert.Len(t, nodesInUse(t, db), 3, "%+v", c)
		})
	}
}

// With transactional DDL, the other nodes learn of a change only after its commit.
func TestSchemaChangeAttractsWorkAfterItsCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		catalog := new(laggingCatalog)
		db := openSplitters(t, catalog.fail, "engine=yugabyte", "balancer=round_robin")
		require.NoError(t, driver.RunTx(t.Context(), db, nil, func(ctx context.Context, tx *sql.Tx) error {
			require.NoError(t, errorOnly(tx.ExecContext(ctx, addColumn)))
			virtualtime.Sleep(3 * time.Second)
			require.NoError(t, errorOnly(tx.ExecContext(ctx, "insert a")))
			require.Len(t, nodesInUse(t, db), 3, "a long migration doesn't hold the other work")
			return nil
		}))
		nodes := nodesInUse(t, db)
		require.Len(t, nodes, 1)
		require.Contains(t, nodes[catalog.node], "has just changed the schema")
	})
}

func TestSchemaChangesNodeIsOnlyPreferred(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		catalog := new(laggingCatalog)
		db := openSplitters(t, catalog.fail, "engine=yugabyte", "max_conns_per_node=1")
		require.NoError(t, errorOnly(db.ExecContext(driver.WithNode(t.Context(), "a:1"), addColumn)))
		drivertest.RequireState(t, errorOnly(db.ExecContext(driver.WithNode(t.Context(), "b:1"), useColumn)), "42703")

		release := drivertest.HoldAt(t, db, "a:1", 1)
		began := time.Now()
		require.NoError(t, errorOnly(db.Exec("select 2")))
		assert.Equal(t, 100*time.Millisecond, time.Since(began), "the wait at the full node")
		release()

		catalog.mu.Lock()
		catalog.down = true
		catalog.mu.Unlock()
		require.NotContains(t, nodesInUse(t, db), "a:1")
		require.Less(t, time.Since(began), time.Second)
	})
}
