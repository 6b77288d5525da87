package multimaster

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

const readPortSQL = "select " + portSQL

func TestReadsPreferTheOneWriter(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		readers := func(ctx context.Context, db *sql.DB) []string {
			return portsOf(func() (port string) {
				require.NoError(t, db.QueryRowContext(ctx, readPortSQL).Scan(&port))
				return port
			})
		}
		db, other := f.openInTurn(t), f.addrs[(f.index+1)%3]
		assert.Equal(t, []string{f.port}, readers(t.Context(), db))
		assert.Equal(t, []string{f.port}, readers(driver.WithReadOnly(t.Context()), db))
		for key := range 4 {
			assert.Equal(t, []string{f.port}, readers(driver.WithKey(t.Context(), fmt.Sprint(key)), db))
		}
		assert.Equal(t, []string{portOf(other)}, readers(driver.WithNode(t.Context(), other), db))
		stats := drivertest.ClusterOf(t, db).Stats()
		assert.Contains(t, stats.Placement.Work, "reads")
		for i, node := range stats.Nodes {
			assert.Equal(t, i == f.index, node.GetsReads)
		}
		assert.Len(t, readers(t.Context(), f.spread(t)), 3)
	})
}

func TestReadsLeaveAFullOneWriter(t *testing.T) {
	const transactions = 16
	longtest.SkipBelow(t, longtest.Full)
	onBoth(t, func(t *testing.T, n nodes) {
		f := newLockFixture(t, n)
		pool, err := cluster.Open(t.Context(), drivertest.Config(t, f.dsn(rareProbes)))
		require.NoError(t, err)
		defer pool.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		var begun, all sync.WaitGroup
		begun.Add(transactions)
		for range transactions {
			all.Go(func() { // ends with the transaction
				assert.NoError(t, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
					_, err := tx.Exec(ctx, "insert into t (v) values (1)")
					assert.NoError(t, err)
					begun.Done()
					begun.Wait()
					return pool.QueryRow(ctx, readPortSQL).Scan(new(string))
				}))
			})
		}
		all.Wait()
	})
}

func TestReadsLeaveAnOfflineOneWriterAndReturn(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	s := startStandIn(t)
	f := newLockFixture(t, s.nodes)
	db := f.openProbing(t)
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	s.offline[f.index].Store(true)
	assert.NotEqual(t, f.port, value(t, conn, readPortSQL))
	s.offline[f.index].Store(false)
	awaitStats(t, db, f.index, func(n cluster.NodeStats) bool { return n.GetsWrites })
	assert.Equal(t, f.port, value(t, conn, readPortSQL))
}

// A writer releases its locks before the other nodes have its commit.
func TestReadUnderALockLosesNoUpdate(t *testing.T) {
	const callers, rounds = 4, 25
	_, n := startRealAndSlow(t)
	db := newLockFixture(t, n).openInTurn(t)
	var all sync.WaitGroup
	for range callers {
		all.Go(func() { // ends with its rounds
			for round := range rounds {
				assert.NoError(t, incrementThroughPool(t.Context(), db))
				if _, err := db.Exec("insert into t (id) values ($1)", round+1); err != nil {
					assert.ErrorContains(t, err, "23505")
					assert.NoError(t, db.QueryRow("select id from t where id = $1", round+1).Scan(new(int)))
				}
			}
		})
	}
	all.Wait()
	assert.Equal(t, fmt.Sprint(callers*rounds), value(t, db, "select v from t where id = 0"))
}

// incrementThroughPool holds a row in a transaction, but reads its value outside.
func incrementThroughPool(ctx context.Context, db *sql.DB) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if _, err := tx.Exec("select from t where id = 0 for update"); err != nil {
		return err
	}
	var v int
	if err := db.QueryRow("select v from t where id = 0").Scan(&v); err != nil {
		return err
	}
	if _, err := tx.Exec("update t set v = $1 where id = 0", v+1); err != nil {
		return err
	}
	return tx.Commit()
}

func TestReadsSeeWhatBelongsToOneNode(t *testing.T) {
	const version = "ctid::text || xmin::text"
	_, n := startRealAndSlow(t)
	db := newLockFixture(t, n).openInTurn(t)
	n.exec(t, "create unlogged table cache (v int)", "insert into t (v) values (1)", "grant all on cache to app")
	value(t, db, "insert into cache values (1) returning v")
	written := value(t, db, "update t set v = 1 where id = 0 returning "+version)
	for range draws {
		assert.Equal(t, "1", value(t, db, "select count(*) from cache"))
		assert.Equal(t, written, value(t, db, "select "+version+" from t where id = 0"))
	}
}
