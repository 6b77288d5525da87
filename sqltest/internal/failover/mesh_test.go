package failover

import (
	"database/sql"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/check"
	"github.com/anywriter/anywriter/sqltest/history"
)

// mesh is three servers, each subscribed to the two others with origin = none.
type mesh struct {
	servers []*pgtest.Server // the driver's writer first
	direct  []*sql.DB
	hosts   string
	banks   banks
}

// startMesh returns a mesh with a bank for each driver.
func startMesh(t *testing.T) *mesh {
	m := startMeshServers(t)
	m.banks = openBanks(t, []program{ours("engine=mesh", m.hosts, "&engine=mesh&failover_delay=3s"), pgx("pgx", m.hosts)}, m.direct...)
	m.link(t)
	return m
}

// startMeshServers returns a mesh whose servers aren't linked yet.
func startMeshServers(t testing.TB) *mesh {
	m := &mesh{}
	for range 3 {
		s := pgtest.Start(t, pgtest.Options{Settings: map[string]string{
			"wal_level": "logical", "wal_retrieve_retry_interval": "200ms", "wal_writer_delay": "10ms", "wal_receiver_status_interval": "1s",
		}})
		if s.Major() < 16 {
			t.Skipf("origin = none needs PostgreSQL 16 or newer: set %s", pgtest.BinEnv)
		}
		m.servers = append(m.servers, s)
	}
	// pgx takes the first host that answers, so both drivers meet the same fault.
	m.list()
	port := number(t, open(t, "anywriter", dsn(m.hosts, "&engine=mesh&writer_order=identity&acquire_timeout=1m")), "select inet_server_port()")
	writer := slices.IndexFunc(m.servers, func(s *pgtest.Server) bool { return s.Port() == port })
	m.servers[0], m.servers[writer] = m.servers[writer], m.servers[0]
	m.list()

	for _, s := range m.servers {
		m.direct = append(m.direct, direct(t, s.Addr()))
	}
	return m
}

// link subscribes the servers to each other's tables, and records the first as the writer.
func (m *mesh) link(t testing.TB) {
	for _, db := range m.direct {
		installFence(t, db)
		exec(t, db, "create table marks (origin int primary key)", "create publication mesh for all tables")
	}
	for to, db := range m.direct {
		for from, s := range m.servers {
			if from != to {
				exec(t, db, fmt.Sprintf("create subscription to%d_from%d connection '%s' publication mesh with (origin = none, copy_data = false)", to, from, s.DSN()))
			}
		}
	}
	drivertest.InstallMesh(t, m.servers)
}

func (m *mesh) list() {
	var addrs []string
	for _, s := range m.servers {
		addrs = append(addrs, s.Addr())
	}
	m.hosts = strings.Join(addrs, ",")
}

// converge waits until every server has applied what the others have committed. A transfer
// that ran on two servers stops their subscriptions with a duplicate key, and so fails here.
func (m *mesh) converge(t *testing.T) {
	for i, db := range m.direct {
		exec(t, db, fmt.Sprintf("insert into marks values (%d)", i))
	}
	for i, db := range m.direct {
		eventually(t, func(t *assert.CollectT) {
			assert.Equal(t, len(m.direct), number(t, db, "select count(*) from marks"), m.servers[i].Log())
		})
	}
}

// TestLogicalMesh runs the bank on a mesh. One writer keeps the books right on every server.
// After a failover the next writer may have changed a balance before an earlier change arrived
// (docs/guides/several-writers.md), so then only the ledger is certain: it has each transfer once.
func TestLogicalMesh(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	t.Run("no fault", func(t *testing.T) {
		m := startMesh(t)
		m.banks.run(t, func() {})
		m.converge(t)
		for _, db := range m.direct {
			m.banks.judge(t, db)
		}
		// The servers are copies of one another, and the program doesn't say that they are a mesh.
		for _, kind := range []string{"table", "xid"} {
			db := open(t, "anywriter", dsn(m.hosts, "&commit_fence="+kind))
			eventually(t, func(t *assert.CollectT) { // once a second server has answered
				_, err := db.Exec("delete from marks where false")
				assert.ErrorAs(t, err, new(*cluster.FenceError), kind)
			})
		}
	})
	for _, fault := range faults {
		t.Run(fault.name, func(t *testing.T) {
			m := startMesh(t)
			m.banks.run(t, func() { fault.play(t, m.servers[0], m.banks, func() { m.banks.ours().progress(t) }) })
			m.converge(t)
			for _, b := range m.banks {
				b.judgeLedger(t, m.direct)
			}
		})
	}
}

// judgeLedger judges the transfers by the ledger, which must be the same on all servers.
func (b bank) judgeLedger(t *testing.T, servers []*sql.DB) {
	t.Helper()
	final := b.final(t, servers[0])
	for _, db := range servers[1:] {
		assert.ElementsMatch(t, final.Ledger, b.final(t, db).Ledger, b.name)
	}
	for id := range final.Balances {
		final.Balances[id] = rules.Initial
	}
	for _, entry := range final.Ledger {
		final.Balances[entry.From] -= entry.Amount
		final.Balances[entry.To] += entry.Amount
	}
	var transfers []history.Op
	for _, ops := range b.transfers() {
		transfers = append(transfers, ops...)
	}
	b.judge(t, check.Bank(rules, transfers, final))
}
