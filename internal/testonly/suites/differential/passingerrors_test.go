package differential_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// The tests in this file let a server fail the driver's own queries with errors that prove no
// lasting refusal.

// forEachPassingError runs a test in virtual time for each such error.
func forEachPassingError(t *testing.T, name string, test func(t *testing.T, code string)) {
	codes := []string{"57014", "XX000", "57P03", "08006", "53200", "53300", "55P03", "55000", "40001", "40P01", "57P01", "08P01", "25P02", "58030", "P0001"}
	for _, code := range codes[:longtest.Count(t, 1, 4, len(codes))] {
		t.Run(name+"/"+code, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, code) }) })
	}
}

// ownQueries has the texts of the driver's queries by their purpose.
func ownQueries(name string) []string {
	p, _ := engine.ByName("postgres")
	withPID := func(sql string) []string {
		return []string{sql, "select *, pg_catalog.pg_backend_pid() from (" + sql + ") i"}
	}
	return map[string][]string{
		"identity": withPID(p.Identity), "fallback": withPID(p.IdentityFallback),
		"probe": {p.Probe}, "history": {p.History}, "progress": {p.Progress},
	}[name]
}

// failQuery makes a server answer one of ownQueries with an error, until stop is called.
func (e *environment) failQuery(server int, name, code string) (stop func()) {
	e.locked(func() {
		for i, sql := range ownQueries(name) {
			if name == "fallback" && e.statements[sql] == nil {
				e.statements[sql] = query(3+i, func(s *fakeSession) []any {
					return []any{nil, "/5432/" + s.server.startTime(), "plpgsql", s.pid}[:3+i]
				})
			}
			statement := e.parse(sql)
			run := statement.run
			statement.run = func(s *fakeSession, args []int64) ([]any, string) {
				if code != "" && s.server.number == server {
					return nil, code
				}
				return run(s, args)
			}
		}
	})
	return func() { e.locked(func() { code = "" }) }
}

// openOn opens a pool on an environment. params follow the data source name.
func openOn(t *testing.T, env *environment, params string) *splitBrain {
	pool, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{env.dsn() + params}, DialFunc: env.dial})
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return &splitBrain{t: t, env: env, pool: pool}
}

// keepWriting tries writes for three seconds. Those on another server than the primary fail the test.
func (b *splitBrain) keepWriting() {
	for end := time.Now().Add(3 * time.Second); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		_ = b.write()
	}
}

func makeForeign(s *fakeServer) { s.system, s.standby = 8000, false }

func TestPassingErrorHidesNoOtherCluster(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, front := range []frontKind{noPooler, sessionPooler, transactionPooler} {
		forEachPassingError(t, fmt.Sprint(front), func(t *testing.T, code string) {
			b := openSplitBrain(t, front, []target{0, 1}, nil)
			b.env.apply(func(e *environment) { makeForeign(e.servers[2]) })
			stop := b.env.failQuery(2, "identity", code)
			b.env.failQuery(2, "fallback", "")
			b.lead(1, 2)
			b.keepWriting()
			stop()
			b.keepWriting()
			require.NoError(t, b.write())
			require.Contains(t, b.pool.Stats().Nodes[1].Note, "cluster")
		})
	}
	forEachPassingError(t, "one host name", func(t *testing.T, code string) {
		b := openSplitBrain(t, noPooler, []target{0, 1}, underOneName)
		b.env.apply(func(e *environment) { makeForeign(e.servers[1]) })
		b.env.failQuery(1, "identity", code)
		b.env.failQuery(1, "fallback", "")
		for range 3 {
			b.lead(0, 0)
			b.keepWriting()
		}
		require.NoError(t, b.write())
	})
	// Either cluster may be the wrong one, so the first statement waits for a second attempt.
	forEachPassingError(t, "at the start", func(t *testing.T, code string) {
		env := newEnvironment(t, setup{servers: 2, targets: []target{0, 1}, front: noPooler, dialer: plainDialer})
		makeForeign(env.servers[1])
		env.failQuery(0, "fallback", "")
		time.AfterFunc(100*time.Millisecond, env.failQuery(0, "identity", code))
		require.ErrorAs(t, openOn(t, env, "").write(), new(*cluster.IdentityError))
	})
}

// The pooler keeps its clients' connections, so only a probe shows the change of its server.
func TestPassingErrorHidesNoOtherClusterBehindOpenConnections(t *testing.T) {
	forEachPassingError(t, "identity", func(t *testing.T, code string) {
		b := openSplitBrain(t, transactionPooler, []target{0}, nil)
		b.env.failQuery(2, "identity", code)
		b.env.failQuery(2, "fallback", "")
		b.env.apply(func(e *environment) {
			makeForeign(e.servers[2])
			e.addresses[0].target = 2
			e.servers[0].closeSessions()
		})
		time.Sleep(2 * probeInterval)
		b.keepWriting()
	})
}

func TestPassingErrorHidesNoOldPrimary(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for _, name := range []string{"identity", "probe", "history", "progress"} {
		fail := func(e *environment, code string) func() {
			e.failQuery(0, "fallback", "")
			return e.failQuery(0, name, code)
		}
		for how, configure := range map[string]func(*splitBrain, *cluster.Config){"two nodes": nil, "one host name": underOneName} {
			forEachPassingError(t, name+", "+how, func(t *testing.T, code string) {
				b := openSplitBrain(t, noPooler, []target{0, 1}, configure)
				b.env.apply(func(e *environment) { e.servers[0].stop(true) })
				b.promote()
				b.requireWrites(1)
				stop := fail(b.env, code)
				b.restartAs(0, false, 1)
				b.keepWriting()
				b.env.apply(func(e *environment) { e.servers[1].stop(true) })
				b.keepWriting()
				stop()
				b.keepWriting()
				b.requireRefusal()
			})
		}
		forEachPassingError(t, name+", one address", func(t *testing.T, code string) {
			b := openSplitBrain(t, noPooler, []target{0}, nil)
			b.promote()
			b.lead(0, 1)
			fail(b.env, code)
			b.lead(0, 0)
			b.keepWriting()
		})
		forEachPassingError(t, name+", at the start", func(t *testing.T, code string) {
			env := newEnvironment(t, setup{servers: 2, targets: []target{0, 1}, front: noPooler, dialer: plainDialer})
			fail(env, code)
			env.primary = env.servers[1]
			env.primary.standby, env.primary.timeline = false, 2
			b := openOn(t, env, "")
			b.keepWriting()
			require.NoError(t, b.write())
		})
	}
}

func TestPassingErrorHidesNoSubscriber(t *testing.T) {
	for failing, name := range []string{"on the provider", "on the subscriber"} {
		forEachPassingError(t, name, func(t *testing.T, code string) {
			env := newEnvironment(t, setup{servers: 2, targets: []target{0, 1}, front: noPooler, dialer: plainDialer})
			env.servers[1].standby = false
			progress := env.parse(ownQueries("progress")[0])
			run := progress.run
			progress.run = func(s *fakeSession, args []int64) ([]any, string) {
				row, code := run(s, args)
				row[6-s.server.number] = []string{"orders:0/1000000:t", "orders"}[s.server.number] // the slot, and its subscription
				return row, code
			}
			stop := env.failQuery(failing, "progress", code)
			b := openOn(t, env, "")
			b.keepWriting()
			stop()
			b.keepWriting()
			require.Contains(t, b.pool.Stats().Nodes[1].Note, "subscriber")
		})
	}
}

func TestPassingErrorHidesNoLag(t *testing.T) {
	forEachPassingError(t, "progress", func(t *testing.T, code string) {
		env := newEnvironment(t, setup{servers: 2, targets: []target{0, 1}, front: noPooler, dialer: plainDialer})
		stop := env.failQuery(1, "progress", code)
		b := openOn(t, env, " read_from=prefer_replicas max_lag=1s")
		readFrom := func() (from source) {
			time.Sleep(time.Second)
			id := b.lastID.Add(1)
			require.NoError(t, exec(t, b.pool, readSQL, id, id))
			env.locked(func() { from = env.servedBy[id] })
			return from
		}
		require.Equal(t, fromPrimary, readFrom())
		stop()
		require.Equal(t, fromStandby, readFrom())
	})
}

// A passing error delays the first write, and leaves no trace.
func TestPassingErrorIsNoMissingPrivilege(t *testing.T) {
	for _, name := range []string{"identity", "fallback", "probe", "history", "progress"} {
		forEachPassingError(t, name, func(t *testing.T, code string) {
			env := newEnvironment(t, setup{servers: 2, targets: []target{0, 1}, front: noPooler, dialer: plainDialer})
			env.failQuery(0, "fallback", "")
			if name == "fallback" {
				env.failQuery(0, "identity", "42501")
			}
			time.AfterFunc(100*time.Millisecond, env.failQuery(0, name, code))
			b := openOn(t, env, "")
			b.pool.Listen(cluster.EventListener{Warned: func(message string) {
				if name != "fallback" || !strings.Contains(message, "pg_control_system") {
					t.Errorf("warning: %s", message)
				}
			}})
			require.NoError(t, b.write())
			time.Sleep(time.Second)
		})
	}
}

// The pool's new connection is checked too, and the operation waits for another one.
func TestPassingErrorOnNewConnection(t *testing.T) {
	for how, configure := range map[string]func(*splitBrain, *cluster.Config){"two nodes": nil, "one host name": underOneName} {
		for _, name := range []string{"identity", "probe", "history"} {
			forEachPassingError(t, name+", "+how, func(t *testing.T, code string) {
				b := openSplitBrain(t, noPooler, []target{0, 1}, configure)
				b.env.failQuery(0, "fallback", "")
				b.env.apply(func(e *environment) { e.servers[0].timeline, e.servers[1].timeline = 2, 2 })
				time.Sleep(time.Second)
				time.AfterFunc(100*time.Millisecond, b.env.failQuery(0, name, code))
				for range 6 {
					defer b.begin().Rollback(t.Context())
				}
			})
		}
	}
}

// Only a transaction shows the primary behind a proxy that splits reads from writes.
func TestPassingErrorHidesNoSplittingProxy(t *testing.T) {
	forEachPassingError(t, "probe", func(t *testing.T, code string) {
		env := newEnvironment(t, setup{servers: 2, targets: []target{thePrimary}, front: transactionSplitter, dialer: plainDialer})
		time.AfterFunc(2*probeInterval, env.failQuery(0, "probe", code))
		b := openOn(t, env, " min_idle=0")
		time.Sleep(time.Second)
		require.Equal(t, cluster.RoleWriter, b.pool.Stats().Nodes[0].Role)
	})
}

func TestServerThatNeverTellsItsIdentity(t *testing.T) {
	open := func(t *testing.T, code, params string) *splitBrain {
		env := newEnvironment(t, setup{servers: 1, targets: []target{0}, front: noPooler, dialer: plainDialer})
		for _, name := range []string{"identity", "fallback", "probe", "history", "progress"} {
			env.failQuery(0, name, code)
		}
		return openOn(t, env, params)
	}
	for _, code := range []string{"42501", "42883", "42P01", "42601", "0A000", "3F000"} {
		synctest.Test(t, func(t *testing.T) { require.NoError(t, open(t, code, "").write(), code) })
	}
	for _, code := range []string{"XX000", "P0001", "00000"} {
		synctest.Test(t, func(t *testing.T) {
			err := open(t, code, "").write()
			require.ErrorContains(t, err, code)
			require.ErrorContains(t, err, "engine=independent")
			require.Equal(t, cluster.NotSent, cluster.OutcomeOf(err))
			require.NoError(t, open(t, code, " engine=independent").write())
		})
	}
}
