package mesh

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/sqltest/check"
	"github.com/anywriter/anywriter/sqltest/history"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// TestMesh follows one mesh through its life. Each step needs the ones before it.
func TestMesh(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	m := start(t)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"discovery", m.discovery},
		{"install", m.install},
		{"one writer", m.oneWriter},
		{"routing", m.routing},
		{"stale read", m.staleRead},
		{"lost update", m.lostUpdate},
		{"one key twice", m.oneKeyTwice},
		{"money from nothing", m.moneyFromNothing},
		{"WithKey", m.withKey},
		{"no fence", m.noFence},
		{"max_lag", m.maxLag},
		{"roles", m.roles},
		{"failover", m.failover},
	} {
		if !t.Run(step.name, step.run) {
			return
		}
	}
}

func (m *mesh) open(t *testing.T) *client {
	c := open(t, m.addrs(0, 1, 2), "")
	c.awaitNodes(t, m.addrs(0, 1, 2))
	return c
}

func (m *mesh) on(server int) context.Context {
	return driver.WithNode(context.Background(), m.addrs(server))
}

// discovery builds the mesh under a client that knows one server.
func (m *mesh) discovery(t *testing.T) {
	c := open(t, m.addrs(0), "&discover=sql")
	require.ErrorContains(t, c.cluster.WaitDiscovery(t.Context()), "42501")
	for _, s := range m.servers {
		s.exec(t, grants)
	}
	c.load(t, func() {
		m.subscribe(t, 0, 1)
		m.subscribe(t, 1, 0)
		m.subscribe(t, 0, 2)
		m.subscribe(t, 1, 2)
		eventually(t, func(t *assert.CollectT) {
			assert.Contains(t, c.warned(), m.addrs(2)+" is listed, but not used: it doesn't receive the changes")
		})
		c.awaitNodes(t, m.addrs(0, 1))
		require.Zero(t, m.servers[2].number(t, "select count(*) from ids"))
		m.subscribe(t, 2, 1)
		m.subscribe(t, 2, 0)
		c.awaitNodes(t, m.addrs(0, 1, 2))
	})
	breaks(t, c.checkIDs(t, m.servers...))
}

// install lets the servers record their writer. Otherwise a program that starts while replication lags can't write.
func (m *mesh) install(t *testing.T) {
	var servers []*pgtest.Server
	for _, s := range m.servers {
		servers = append(servers, s.Server)
	}
	drivertest.InstallMesh(t, servers, "app")
}

// oneWriter has two programs with different lists share a counter while nothing is replicated.
func (m *mesh) oneWriter(t *testing.T) {
	lists := []string{m.addrs(0, 1, 2), m.addrs(2, 1, 0)}
	programs := []*client{connect(t, lists[0], ""), connect(t, lists[1], "")}
	programs[1].Recorder = programs[0].Recorder
	for i, c := range programs {
		c.awaitNodes(t, lists[i])
	}
	m.lagging(t, func() {
		_, err := programs[0].Exec("insert into counters values ($1, 0)", t.Name())
		require.NoError(t, err)
		for i := range 12 {
			programs[i%2].do(t.Context(), history.Op{Kind: history.Increment}, incrementCounter, t.Name())
			programs[1-i%2].do(t.Context(), history.Op{Kind: history.Read}, readCounter, t.Name())
		}
	})
	for _, s := range m.servers {
		breaks(t, check.Counter(programs[0].Ops(), s.number(t, readCounter, t.Name())))
	}
}

func (m *mesh) routing(t *testing.T) {
	c := m.open(t)
	m.lagging(t, func() {
		c.load(t, func() {
			for _, s := range m.servers { // has only the rows that were written there
				s.await(t, 20, "select least(count(*), 20) from ids where run = $1", t.Name())
			}
		})
	})
	for _, s := range m.servers {
		breaks(t, c.checkIDs(t, s))
	}
}

const (
	readCounter      = "select n from counters where run = $1"
	incrementCounter = "update counters set n = n + 1 where run = $1 returning n"
)

// counter calls f while replication lags, and checks a counter on every server afterwards.
func (m *mesh) counter(t *testing.T, f func(increment, read func(context.Context)), broken ...check.Invariant) {
	c := m.open(t)
	m.servers[0].exec(t, "insert into counters values ($1, 0)", t.Name())
	m.lagging(t, func() {
		f(func(ctx context.Context) {
			c.do(ctx, history.Op{Kind: history.Increment}, incrementCounter, t.Name())
		}, func(ctx context.Context) {
			c.do(ctx, history.Op{Kind: history.Read}, readCounter, t.Name())
		})
	})
	for _, s := range m.servers {
		breaks(t, check.Counter(c.Ops(), s.number(t, readCounter, t.Name())), broken...)
	}
}

func (m *mesh) staleRead(t *testing.T) {
	m.counter(t, func(increment, read func(context.Context)) {
		increment(m.on(0))
		read(m.on(0))
		read(m.on(1))
	}, check.StaleRead)
}

func (m *mesh) lostUpdate(t *testing.T) {
	m.counter(t, func(increment, _ func(context.Context)) {
		for i := range m.servers {
			increment(m.on(i))
		}
	}, check.Lost)
}

func (m *mesh) withKey(t *testing.T) {
	m.counter(t, func(increment, read func(context.Context)) {
		for range 6 {
			increment(driver.WithKey(t.Context(), "counter"))
			read(driver.WithKey(t.Context(), "counter"))
		}
	})
}

func (m *mesh) oneKeyTwice(t *testing.T) {
	c := m.open(t)
	m.lagging(t, func() {
		c.insert(m.on(0), t.Name(), 1, "first")
		c.insert(m.on(1), t.Name(), 1, "second")
	})
	breaks(t, c.checkIDs(t, m.servers...), check.Unique, check.Lost)
}

// moneyFromNothing makes two transfers from one account. Conflicts are settled row by row,
// so both credits stay, and one debit.
func (m *mesh) moneyFromNothing(t *testing.T) {
	c := open(t, m.addrs(0, 1, 2), "&default_transaction_isolation=serializable")
	m.servers[0].exec(t, "insert into accounts values (1, 100), (2, 100), (3, 100)")
	m.lagging(t, func() {
		for i := range 2 {
			op := history.Op{Kind: history.Transfer, ID: fmt.Sprint(i), Key: 1, To: 2 + i, Amount: 10}
			c.do(m.on(i), op, `with moved as (update accounts set balance = balance + case id when 1 then -10 else 10 end where id in (1, $2))
				insert into ledger values ($1, 1, $2, 10) returning amount`, op.ID, op.To)
		}
	})
	for _, s := range m.servers {
		final := check.BankFinal{Balances: map[int]int64{}}
		var e check.Entry
		s.each(t, "table accounts", func() { final.Balances[e.To] = e.Amount }, &e.To, &e.Amount)
		s.each(t, "table ledger", func() { final.Ledger = append(final.Ledger, e) }, &e.ID, &e.From, &e.To, &e.Amount)
		breaks(t, check.Bank(check.BankRules{Accounts: 3, Initial: 100}, c.Ops(), final), check.Conserved, check.Books)
	}
}

func (m *mesh) noFence(t *testing.T) {
	err := open(t, m.addrs(0, 1, 2), "&commit_fence=table").Ping()
	require.ErrorAs(t, err, new(*cluster.FenceError))
	require.ErrorContains(t, err, "replication is asynchronous")
}

// maxLag stops the replication to one server, and starts it again.
func (m *mesh) maxLag(t *testing.T) {
	c := open(t, m.addrs(0, 1, 2), "&max_lag=2s&probe_interval=250ms")
	c.awaitNodes(t, m.addrs(0, 1, 2))
	behind := m.servers[2]
	behind.exec(t, "select pglogical.alter_subscription_disable($1, true)", subscription(2, 0))
	m.servers[0].await(t, 1, "select count(*) from pg_replication_slots where active")
	m.servers[0].exec(t, "insert into counters values ($1, 1)", t.Name())
	eventually(t, func(t *assert.CollectT) {
		nodes := c.cluster.Stats().Nodes
		assert.Greater(t, nodes[2].Lag, 2*time.Second)
		assert.Equal(t, []bool{true, true, false}, []bool{nodes[0].GetsReads, nodes[1].GetsReads, nodes[2].GetsReads})
	})
	for range 9 {
		require.NoError(t, c.QueryRow(readCounter, t.Name()).Scan(new(int)))
	}

	behind.exec(t, "select pglogical.alter_subscription_enable($1, true)", subscription(2, 0))
	m.awaitReplication(t, 2, 0)
	eventually(t, func(t *assert.CollectT) { assert.True(t, c.cluster.Stats().Nodes[2].GetsWrites) })
	require.NoError(t, c.QueryRowContext(m.on(2), readCounter, t.Name()).Scan(new(int)))
}

// roles closes one server to writes, and opens it again.
func (m *mesh) roles(t *testing.T) {
	const write = "with w as (delete from ids where false) select inet_server_port()"
	s := m.servers[1]
	c := open(t, m.addrs(0, 1, 2), "&read_from=prefer_replicas&probe_interval=250ms")
	port := func(t require.TestingT, query string) (port int) {
		require.NoError(t, c.QueryRowContext(driver.WithIdempotent(context.Background()), query).Scan(&port))
		return port
	}
	c.awaitNodes(t, m.addrs(0, 1, 2))
	require.NoError(t, s.Set("default_transaction_read_only", "on"))
	eventually(t, func(t *assert.CollectT) { assert.Equal(t, cluster.RoleReadOnly, c.cluster.Stats().Nodes[1].Role) })
	for range 9 {
		require.NotEqual(t, s.Port(), port(t, write))
	}
	require.Zero(t, c.cluster.Stats().Nodes[1].Ops)
	eventually(t, func(t *assert.CollectT) {
		for range 6 {
			assert.Equal(t, s.Port(), port(t, "select inet_server_port()"))
		}
	})
	require.NoError(t, s.Set("default_transaction_read_only", "off"))
	eventually(t, func(t *assert.CollectT) { assert.Equal(t, s.Port(), port(t, write)) })
}

// failover cuts the seed off from its subscribers, kills it under load, and removes it.
func (m *mesh) failover(t *testing.T) {
	c := open(t, m.addrs(0), "&discover=sql")
	c.awaitNodes(t, m.addrs(0, 1, 2))
	dead, survivors := m.servers[0], m.servers[1:]
	for i, s := range survivors {
		s.exec(t, "select pglogical.alter_subscription_disable($1, true)", subscription(i+1, 0))
	}
	dead.await(t, 0, "select count(*) from pg_replication_slots where active")
	direct := connect(t, m.addrs(0), "") // discovery may have left the seed out by now
	direct.Recorder = c.Recorder
	require.NoError(t, direct.insert(t.Context(), t.Name(), -1, "stranded").Err)
	c.load(t, func() {
		require.NoError(t, dead.Kill())
		for i, s := range survivors {
			s.exec(t, "select pglogical.drop_subscription($1)", subscription(i+1, 0))
		}
		c.awaitNodes(t, m.addrs(1, 2))
	})
	v := c.checkIDs(t, survivors...)
	t.Log(v)
	require.Positive(t, v.Broken[check.Lost])
	require.Len(t, v.Broken, 1)
	require.Equal(t, v.Writes, v.OK+v.Unknown, "an insert fails only if its answer is lost")
	for _, op := range c.Ops() {
		if op.Err != nil {
			require.ErrorContains(t, op.Err, dead.Addr())
		}
	}

	require.NoError(t, dead.Restart())
	dead.connect(t)
	require.NoError(t, c.checkIDs(t, dead, survivors[0], survivors[1]).Err(""), "the lost rows are on the dead server's disk")
}
