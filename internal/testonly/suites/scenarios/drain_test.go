package scenarios_test

import (
	"bytes"
	"context"
	"database/sql"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// drainNotice is how long an operator waits until all programs with the default probe_interval know of a drain.
const drainNotice = 1500 * time.Millisecond

const createDrainSlot = "select pg_create_physical_replication_slot('anywriter_drain', false, true)"

// drainFor drains a server for some virtual time, and returns when all programs must know of it.
func drainFor(t *testing.T, server *pgtest.Server, length time.Duration) (endsAt time.Time) {
	operator, err := pgconn.Connect(t.Context(), server.DSN())
	require.NoError(t, err)
	require.NoError(t, operator.Exec(t.Context(), createDrainSlot).Close())
	end := sync.OnceFunc(func() {
		assert.NoError(t, operator.Exec(context.Background(), "select pg_drop_replication_slot('anywriter_drain')").Close())
		assert.NoError(t, operator.Close(context.Background()))
	})
	endsAt = time.Now().Add(length)
	time.AfterFunc(length, end)
	t.Cleanup(end)
	virtualtime.Sleep(drainNotice)
	return endsAt
}

// requireHeld checks that a call succeeds just after a drain's end.
func requireHeld(t *testing.T, endsAt time.Time, call func() error) {
	t.Helper()
	require.NoError(t, call())
	require.WithinRange(t, time.Now(), endsAt, endsAt.Add(time.Second))
}

// openAsIs opens a DB without the acquire_timeout that drivertest adds.
func openAsIs(t *testing.T, dsn string) *sql.DB {
	return drivertest.OpenWith(t, dsn, func(c *driver.Config) { *c = drivertest.Config(t, dsn) })
}

func TestDrain(t *testing.T) {
	t.Parallel()
	primary, standby := pair(t)
	second := primary.Standby(t)
	all := []*pgtest.Server{primary, standby, second}
	write := func(db *sql.DB) func() error {
		return func() error { _, err := db.Exec("insert into ledger values (1)"); return err }
	}
	const length = 5 * time.Second
	for name, test := range map[string]func(t *testing.T){
		"new work waits, and begun work goes on": func(t *testing.T) {
			var log bytes.Buffer
			db := drivertest.OpenWith(t, drivertest.Listed(all), func(c *driver.Config) { c.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("insert into ledger values (1)")
			require.NoError(t, err)
			held, err := db.Conn(t.Context())
			require.NoError(t, err)
			_, err = held.ExecContext(t.Context(), "select 1")
			require.NoError(t, err)

			endsAt := drainFor(t, primary, length)
			require.NoError(t, tx.Commit())
			_, err = held.ExecContext(t.Context(), "insert into ledger values (2)")
			require.NoError(t, err)
			require.NoError(t, held.Close())
			_, err = db.ExecContext(within(t, time.Second), "insert into ledger values (3)")
			require.ErrorIs(t, err, driver.ErrNoNode)
			require.ErrorContains(t, err, "draining")
			node := drivertest.ClusterOf(t, db).Stats().Nodes[0]
			require.True(t, node.Draining)
			require.Equal(t, "Writer", node.Role.String())
			requireHeld(t, endsAt, write(db))
			require.NoError(t, db.Close())
			require.Contains(t, log.String(), "node is draining")
		},
		"a program starts during the drain": func(t *testing.T) {
			endsAt := drainFor(t, primary, length)
			requireHeld(t, endsAt, write(openAsIs(t, primary.DSN())))
		},
		"the pool rests when the drain begins": func(t *testing.T) {
			db := openAsIs(t, primary.DSN())
			require.NoError(t, write(db)())
			virtualtime.Sleep(time.Minute)
			requireHeld(t, drainFor(t, primary, length), write(db))
		},
		"a transaction leaves the probes no session": func(t *testing.T) {
			db := openAsIs(t, drivertest.WithParams(primary.DSN(), "max_conns_per_node=1"))
			tx, err := db.Begin()
			require.NoError(t, err)
			_, err = tx.Exec("select 1")
			require.NoError(t, err)
			endsAt := drainFor(t, primary, length)
			require.NoError(t, tx.Commit())
			requireHeld(t, endsAt, write(db))
		},
		"reads leave a drained standby": func(t *testing.T) {
			for _, params := range []string{"target_session_attrs=standby", "target_session_attrs=prefer-standby", "read_from=any"} {
				db := openAsIs(t, drivertest.Listed(all, params))
				portOf(t, db)
				endsAt := drainFor(t, standby, length)
				for range 20 {
					require.NotEqual(t, port(standby), portOf(t, db), params)
				}
				require.Less(t, time.Now(), endsAt, params)
				virtualtime.Sleep(length)
			}
		},
		"a DB for standbys waits for the only one": func(t *testing.T) {
			db := openAsIs(t, drivertest.Listed(all[:2], "target_session_attrs=standby"))
			portOf(t, db)
			requireHeld(t, drainFor(t, standby, length), func() error { return db.QueryRow("select 1").Scan(new(int)) })
		},
		"a read that needs the primary waits for it": func(t *testing.T) {
			db := openAsIs(t, drivertest.Listed(all, "read_from=prefer_replicas"))
			portOf(t, db)
			requireHeld(t, drainFor(t, primary, length), func() error { return db.QueryRow("select pg_current_wal_lsn()::text").Scan(new(string)) })
		},
		"a lasting slot of that name is no drain": func(t *testing.T) {
			drivertest.Control(t, primary, "select pg_create_physical_replication_slot('anywriter_drain')")
			defer drivertest.Control(t, primary, "select pg_drop_replication_slot('anywriter_drain')")
			insert(t, openAsIs(t, primary.DSN()), 1)
		},
		"a role may not read the slots": func(t *testing.T) {
			drivertest.Control(t, primary, "create role blind login")
			drivertest.Control(t, primary, "revoke select on pg_replication_slots from public")
			defer drivertest.Control(t, primary, "grant select on pg_replication_slots to public")
			db := openAsIs(t, drivertest.WithParams(primary.DSN(), "user=blind"))
			for range 3 {
				portOf(t, db)
				virtualtime.Sleep(time.Second)
			}
			drivertest.RequireNoFault(t, db)
		},
	} {
		t.Run(name, func(t *testing.T) {
			drivertest.WithRealServers(t, func(t *testing.T, _ func(func() error)) { test(t) })
		})
	}
}

// A listener always waits for its socket, so virtual time would stand still.
func TestListenerOutlastsADrain(t *testing.T) {
	longtest.NeedsRealTime(t)
	t.Parallel()
	server := pgtest.Start(t, pgtest.Options{})
	db := drivertest.OpenDSN(t, server.DSN())
	listening := drivertest.StartListener(t.Context(), t, db)
	require.Equal(t, "connected", listening.Next(t))
	operator := drivertest.OpenDSN(t, server.DSN())
	session, err := operator.Conn(t.Context())
	require.NoError(t, err)
	defer session.Close()
	_, err = session.ExecContext(t.Context(), createDrainSlot)
	require.NoError(t, err)
	require.Eventually(t, func() bool { return drivertest.ClusterOf(t, db).Stats().Nodes[0].Draining }, time.Minute, 10*time.Millisecond)
	drivertest.Control(t, server, "select pg_notify('news', 'during')")
	require.Equal(t, "during", listening.Next(t))
}

// Each server of a mesh commits by itself, so a write that left a draining one could lose an update.
func TestDrainMovesNoWritesOfAMesh(t *testing.T) {
	t.Parallel()
	first, second := pair(t)
	require.NoError(t, second.Promote())
	servers := map[int]*pgtest.Server{first.Port(): first, second.Port(): second}
	for _, params := range []string{"failover_delay=1s", "max_writers=2", "max_writers=2&balancer=p2c"} {
		t.Run(params, func(t *testing.T) {
			drivertest.WithRealServers(t, func(t *testing.T, _ func(func() error)) {
				db := openAsIs(t, drivertest.Listed([]*pgtest.Server{first, second}, "engine=mesh", "writer_order=listed", params))
				var before, after int
				write := func(port *int) error {
					return db.QueryRowContext(driver.WithKey(t.Context(), "k"), "insert into ledger values (1) returning inet_server_port()").Scan(port)
				}
				require.NoError(t, write(&before))
				requireHeld(t, drainFor(t, servers[before], 10*time.Second), func() error { return write(&after) })
				require.Equal(t, before, after)
			})
		})
	}
}
