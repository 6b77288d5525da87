package apps_test

import (
	"context"
	"database/sql"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/cockroach-go/v2/crdb"
	crdbpgx "github.com/cockroachdb/cockroach-go/v2/crdb/crdbpgxv5"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// executeTx runs a transaction by cockroach-go. Each attempt asks next for its statement.
type executeTx func(ctx context.Context, next func() string, id int) error

func executeOnDB(db *sql.DB) executeTx {
	return func(ctx context.Context, next func() string, id int) error {
		return crdb.ExecuteTx(ctx, db, nil, func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, next(), id)
			return err
		})
	}
}

func executeOnPool(pool crdbpgx.Conn) executeTx {
	return func(ctx context.Context, next func() string, id int) error {
		return crdbpgx.ExecuteTx(ctx, pool, pgx.TxOptions{}, func(tx pgx.Tx) error {
			_, err := tx.Exec(ctx, next(), id)
			return err
		})
	}
}

const crdbWorkers, crdbRounds = 8, 30

// timeOf returns how long workers take for transactions on rows of their own. Each call has the same conflicts.
func (execute executeTx) timeOf(ctx context.Context, t *testing.T, conflictPercent int) time.Duration {
	began := time.Now()
	var workers sync.WaitGroup
	for id := range crdbWorkers {
		rng := rand.New(rand.NewPCG(uint64(id), 1))
		next := func() string {
			virtualtime.Sleep(20 * time.Millisecond)
			if rng.IntN(100) < conflictPercent {
				return "update t as conflicting set n = n + 1 where id = $1"
			}
			return "update t set n = n + 1 where id = $1"
		}
		workers.Go(func() { // ends after its rounds
			for range crdbRounds {
				assert.NoError(t, execute(ctx, next, id))
			}
		})
	}
	workers.Wait()
	return time.Since(began)
}

// All transactions of cockroach-go begin with the same savepoint, and retry by rolling back to it. With a
// backoff they send ROLLBACK and BEGIN as statements instead.
func TestCockroachGo(t *testing.T) {
	for name, c := range map[string]struct {
		conflictPercent int
		backoff         time.Duration
	}{
		"some conflicts": {8, 0},
		"many conflicts": {30, 0},
		"a backoff":      {8, time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim, err := simnode.Start(t.Context(), simnode.Config{InMemory: true})
				require.NoError(t, err)
				defer func() { require.NoError(t, sim.Close()) }()
				db, peer := openNodes(t, sim, sim.DSN()), openPgxInMemory(t, sim)
				defer db.Close()
				defer peer.Close()
				pool, err := driver.FromDB(db)
				require.NoError(t, err)
				_, err = db.Exec("create table t (id int primary key, n int); insert into t select generate_series(0, 99), 0")
				require.NoError(t, err)
				_, err = sim.Fail(simnode.Statements("% as conflicting %"), "40001", 0)
				require.NoError(t, err)

				ctx := crdb.WithRetryPolicy(t.Context(), &crdb.LimitBackoffRetryPolicy{RetryLimit: 50, Delay: c.backoff})
				withPgx := executeOnDB(peer).timeOf(ctx, t, c.conflictPercent)
				for way, execute := range map[string]executeTx{"DB": executeOnDB(db), "Pool": executeOnPool(pool)} {
					share := withPgx.Seconds() / execute.timeOf(ctx, t, c.conflictPercent).Seconds()
					t.Logf("%s has %.2f of pgx's throughput", way, share)
					assert.GreaterOrEqual(t, share, 0.95, way)
				}
				var commits int
				require.NoError(t, db.QueryRow("select sum(n) from t").Scan(&commits))
				require.Equal(t, 3*crdbWorkers*crdbRounds, commits)
			})
		})
	}
}

func openPgxInMemory(t *testing.T, sim *simnode.Sim) *sql.DB {
	config, err := pgx.ParseConfig("postgres://postgres@" + sim.Node(1).Addr() + "/postgres?sslmode=disable")
	require.NoError(t, err)
	config.DialFunc = sim.Dial
	config.LookupFunc = func(_ context.Context, host string) ([]string, error) { return []string{host}, nil }
	db := stdlib.OpenDB(*config)
	db.SetMaxIdleConns(crdbWorkers)
	return db
}
