package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

// This file tries the statements of "Overload" in docs/guides/pools.md.

// recipeWait is a quarter of the deadline of a fleet's calls under overload.
const recipeWait = 250 * time.Millisecond

// overloadRecipe has the keys that the guide recommends.
var overloadRecipe = fmt.Sprintf("max_conns_per_node=%d&acquire_timeout=%v", overloadConns, recipeWait)

// A program adds one instance to a fleet, and returns its call.
type program func(t *testing.T, f *fleet, dsn string) fleetCall

// successesUnderOverload runs a fleet of a program on the stand-in of TestOverloadBesidePgx.
func successesUnderOverload(t *testing.T, addInstance program) (n float64) {
	synctest.Test(t, func(t *testing.T) {
		sim := drivertest.StartSim(t, simnode.Config{InMemory: true, SingleWriter: true})
		m := &slowMachine{sim: sim, costs: usualCosts}
		t.Cleanup(m.connections.Wait)
		f := &fleet{network: m.dial}
		defer f.close()
		var calls []fleetCall
		for i := range overloadInstances {
			calls = append(calls, addInstance(t, f, sim.DSN()))
			require.NoError(t, f.instances[i].Ping())
		}
		virtualtime.Sleep(time.Second)
		call := func(ctx context.Context, db *sql.DB, row int) error { return calls[row](ctx, db, row) }
		n = float64(f.overload(t, call, machineCores/usualCosts.computation.Seconds()).succeeded)
	})
	return n
}

func stdlibWithALimit(t *testing.T, f *fleet, dsn string) fleetCall {
	db := f.openInstance(t, "pgx", dsn)
	db.SetMaxOpenConns(overloadConns)
	db.SetMaxIdleConns(overloadConns)
	f.instances = append(f.instances, db)
	return compute
}

func dbWithTheRecipe(t *testing.T, f *fleet, dsn string) fleetCall {
	f.instances = append(f.instances, f.openInstance(t, "anywriter", drivertest.WithParams(dsn, overloadRecipe)))
	return compute
}

func dbWithTheRecipeAndALimit(t *testing.T, f *fleet, dsn string) fleetCall {
	call := dbWithTheRecipe(t, f, dsn)
	f.instances[len(f.instances)-1].SetMaxOpenConns(overloadConns)
	return call
}

func runTxWithTheRecipe(t *testing.T, f *fleet, dsn string) fleetCall {
	dbWithTheRecipe(t, f, dsn)
	return func(ctx context.Context, db *sql.DB, _ int) error {
		return driver.RunTx(ctx, db, nil, func(ctx context.Context, tx *sql.Tx) error {
			return tx.QueryRowContext(ctx, computeSQL, computationMark).Scan(new(string))
		})
	}
}

func poolWithTheRecipe(t *testing.T, f *fleet, dsn string) fleetCall {
	config := drivertest.Config(t, drivertest.WithParams(dsn, overloadRecipe))
	config.DialFunc = f.dial
	pool, err := cluster.Open(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	f.instances = append(f.instances, driver.OpenDBFromPool(pool))
	return func(ctx context.Context, _ *sql.DB, _ int) error {
		return pool.QueryRow(ctx, computeSQL, computationMark).Scan(new(string))
	}
}

func pgxpoolWithABoundedAcquire(t *testing.T, f *fleet, dsn string) fleetCall {
	config, err := pgxpool.ParseConfig(drivertest.WithParams(dsn, "target_session_attrs=read-write"))
	require.NoError(t, err)
	config.MaxConns, config.ConnConfig.DialFunc = overloadConns, f.dial
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	f.instances = append(f.instances, stdlib.OpenDBFromPool(pool))
	return func(ctx context.Context, _ *sql.DB, _ int) error {
		waitCtx, cancel := context.WithTimeout(ctx, recipeWait)
		defer cancel()
		conn, err := pool.Acquire(waitCtx)
		if err != nil {
			return err
		}
		defer conn.Release()
		return conn.QueryRow(ctx, computeSQL, computationMark).Scan(new(string))
	}
}

// go test ./driver -run TestOverloadRecipe -v
func TestOverloadRecipe(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const minGain = 1.3
	var ofStdlib float64
	const stdlibRuns = 3 // database/sql gives a free handle to a random waiter
	for range stdlibRuns {
		ofStdlib += successesUnderOverload(t, stdlibWithALimit) / stdlibRuns
	}
	gain := func(name string, p program) float64 {
		n := successesUnderOverload(t, p)
		t.Logf("%s: %.0f calls have succeeded, and %.0f with stdlib", name, n, ofStdlib)
		return n / ofStdlib
	}
	assert.GreaterOrEqual(t, gain("DB", dbWithTheRecipe), minGain)
	assert.GreaterOrEqual(t, gain("Pool", poolWithTheRecipe), minGain)
	assert.GreaterOrEqual(t, gain("pgxpool", pgxpoolWithABoundedAcquire), minGain)
	assert.Less(t, gain("RunTx", runTxWithTheRecipe), minGain, "the guide says that RunTx gains little")
	assert.Less(t, gain("SetMaxOpenConns", dbWithTheRecipeAndALimit), minGain, "the guide says that it defeats the keys")
}

// In each of these situations, all calls succeed with the limit alone.
func TestPriceOfTheOverloadRecipe(t *testing.T) {
	const deadline = 4 * recipeWait
	sleep := func(ctx context.Context, db *sql.DB, _ int) error {
		_, err := db.ExecContext(ctx, "select pg_sleep(0.1)")
		if err != nil {
			assert.ErrorIs(t, err, driver.ErrNoNode)
		}
		return err
	}
	for name, run := range map[string]func(*testing.T, *simnode.Sim, *fleet){
		"a failover": func(t *testing.T, sim *simnode.Sim, f *fleet) {
			require.NoError(t, f.instances[0].Ping())
			sim.Node(1).Kill()
			virtualtime.Sleep(time.Millisecond)
			f.call(sleep, 2*deadline, f.instances[0], 0)
			virtualtime.Sleep(deadline)
		},
		"a slow login": func(t *testing.T, sim *simnode.Sim, f *fleet) {
			f.network = func(ctx context.Context, network, addr string) (net.Conn, error) {
				longtest.Elapse(t, 2*recipeWait)
				return sim.Dial(ctx, network, addr)
			}
			f.call(sleep, deadline, f.instances[0], 0)
			virtualtime.Sleep(deadline)
		},
		"a burst": func(t *testing.T, _ *simnode.Sim, f *fleet) {
			const turns = 7 // each takes a tenth of the deadline
			f.eachCaller(turns*overloadConns, func(db *sql.DB, row int) { f.call(sleep, deadline, db, row) })
			require.Positive(t, f.succeeded.Load())
		},
	} {
		failures := func(keys string) (n int64) {
			synctest.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, SingleWriter: true, PromoteAfter: 2 * recipeWait})
				f := openFleet(t, "anywriter", drivertest.WithParams(sim.DSN(), keys), 1, 0)
				defer f.close()
				f.instances[0].SetMaxIdleConns(overloadConns)
				f.network = sim.Dial
				run(t, sim, f)
				n = f.failed.Load()
			})
			return n
		}
		assert.Zero(t, failures(fmt.Sprint("max_conns_per_node=", overloadConns)), name)
		assert.Positive(t, failures(overloadRecipe), name)
	}
}
