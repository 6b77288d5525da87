package driver_test

import (
	"context"
	"database/sql"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest/workload"
)

// TestBankInVirtualTime moves money through the driver while nodes are killed,
// frozen, cut off from the others and cut off from everybody: all in one bubble
// of virtual time, from a seed.
func TestBankInVirtualTime(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, seed := range drivertest.BankSeeds(t) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			virtualtime.Test(t, func(t *testing.T) {
				sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Seed: seed, Latency: 200 * time.Microsecond, Jitter: 100 * time.Microsecond})
				bank(t, sim, true, seed, 20*time.Second, fmt.Sprintf("go test ./driver -run TestBankInVirtualTime -bank.seed %d", seed))
			})
		})
	}
}

// TestBankOverTCP is the same over sockets and in real time.
func TestBankOverTCP(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const seed = 11
	sim := drivertest.StartSim(t, simnode.Config{Seed: seed})
	bank(t, sim, false, seed, 6*time.Second, "go test ./driver -run TestBankOverTCP")
}

// bank runs the workload under every kind of fault and holds the promises: money
// conserved, nothing acknowledged lost, nothing applied twice, no operation failed
// that could have run elsewhere.
func bank(t *testing.T, sim *simnode.Sim, inMemory bool, seed uint64, duration time.Duration, replay string) {
	longtest.CheckClock(t)
	ctx, cancel := context.WithTimeout(context.Background(), duration+time.Minute)
	defer cancel()
	dsn, timeout := sim.DSN(), time.Duration(0)
	if !inMemory { // a starved machine must not look like a failure
		dsn, timeout = drivertest.Patient(dsn), 20*time.Second
	}
	cfg, err := driver.ParseConfig(dsn)
	require.NoError(t, err)
	cfg.Seed = seed
	if inMemory {
		cfg.DialFunc = sim.Dial
	}
	db := sql.OpenDB(driver.NewConnector(cfg))
	defer func() { require.NoError(t, db.Close()) }()

	b, err := workload.NewBank(workload.BankConfig{Config: workload.Config{
		DB: db, Seed: seed, Clients: 8, Rate: 25, Duration: duration, Timeout: timeout, Tx: drivertest.WorkloadTx, Replay: replay,
	}})
	require.NoError(t, err)
	require.NoError(t, b.Setup(ctx))
	schedule, err := simnode.NewSchedule(sim, simnode.Plan(duration, len(sim.Nodes()), seed, simnode.AllFaults()...))
	require.NoError(t, err)
	var joined sync.WaitGroup
	joined.Go(func() { schedule.Play(ctx) })
	require.NoError(t, b.Run(ctx))
	joined.Wait()
	require.NoError(t, sim.WaitReady(ctx))
	require.NoError(t, b.Verify(ctx))

	stats := b.Stats()
	t.Logf("%d operations, %d unknown, %d retried, longest gap %v, longest wait %v", stats.Ops, stats.Unknown, stats.Retries, stats.LongestGap, stats.LongestWait)
	require.Zero(t, stats.SafeFailures, "replay: %s", replay)
	require.Positive(t, stats.OK)
	if inMemory { // real time depends on what else the machine does
		// A silence is found within 700 ms; what the node had reserved may then
		// cost some waits between attempts, of up to 250 ms each.
		require.Less(t, stats.LongestWait, 1250*time.Millisecond, "replay: %s", replay)
	}
	for _, f := range schedule.Faults() {
		require.True(t, f.Fired && f.Healed, "%v", f)
	}
}
