package driver_test

import (
	"database/sql"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/drivertest"
	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/internal/pgtest"
	"github.com/anywriter/anywriter/internal/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/sqltest"
)

// TestConformanceOverPostgres runs every case on simulated nodes in front of PostgreSQL,
// and again with a fault of the network, because then the nodes judge every commit.
func TestConformanceOverPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	sim := drivertest.StartSim(t, simnode.Config{Postgres: drivertest.SharedDSN(t), MaxConnections: 200})
	run := func(t *testing.T, params ...string) {
		sqltest.Run(t, sqltest.Target{
			Name: "relay",
			Open: func(t *testing.T) *sql.DB { return drivertest.OpenSim(t, sim, false, params...) },
			Capabilities: sqltest.Capabilities{
				Arrays: true, JSON: true, Serializable: true, RowLocks: true, SessionReset: true, MultipleResults: true,
			},
		})
	}
	t.Run("all are well", func(t *testing.T) { run(t, "acquire_timeout=20s") })
	t.Run("commits are judged", func(t *testing.T) {
		undo, err := sim.SetLatency(simnode.AtNode(1), simnode.AtNode(2), time.Microsecond, 0)
		require.NoError(t, err)
		defer undo()
		run(t, "acquire_timeout=20s")
	})
}

// TestBankOverPostgres moves money through nodes in front of PostgreSQL, under every kind
// of fault.
func TestBankOverPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	const seed = 5
	sim := drivertest.StartSim(t, simnode.Config{Seed: seed, Postgres: drivertest.SharedDSN(t)})
	bank(t, sim, false, seed, 10*time.Second, "go test ./driver -run TestBankOverPostgres")
}

// TestNodesSpeakTLSWithPostgres: the clients' passwords are checked, and the way to the
// server is encrypted, although the clients' way to the nodes isn't.
func TestNodesSpeakTLSWithPostgres(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	_, _, encrypted := drivertest.StartSecured(t)
	sim := drivertest.StartSim(t, simnode.Config{Postgres: encrypted})
	for _, name := range []string{"pgx", "anywriter"} {
		db, err := sql.Open(name, sim.DSN())
		require.NoError(t, err)
		var used bool
		require.NoError(t, db.QueryRow("select ssl from pg_stat_ssl where pid = pg_backend_pid()").Scan(&used), name)
		require.True(t, used, name)
		require.NoError(t, db.Close())
	}
}

// TestBouncerInFrontOfNode: a pooler mixes the sessions of a node in front of PostgreSQL.
func TestBouncerInFrontOfNode(t *testing.T) {
	server := drivertest.SharedDSN(t)
	sim := drivertest.StartSim(t, simnode.Config{Postgres: server})
	pooler := drivertest.Shared(t).Bouncer(t, pgtest.BouncerOptions{
		Backend: sim.Node(1).Addr(), Settings: map[string]string{"pool_mode": "transaction", "default_pool_size": "3"},
	})
	virtualtime.Test(t, func(t *testing.T) {
		db := drivertest.OpenDSN(t, drivertest.Patient(pooler.DSN()))
		var running sync.WaitGroup
		for i := range 12 {
			running.Go(func() { // ends after its rounds
				for j := range 20 {
					var got int
					if err := db.QueryRow("select $1::int", 100*i+j).Scan(&got); err != nil || got != 100*i+j {
						t.Errorf("%d for %d: %v", got, 100*i+j, err)
					}
				}
			})
		}
		running.Wait()
	})
}
