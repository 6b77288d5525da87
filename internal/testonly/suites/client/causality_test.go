package client_test

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

const (
	kvRaise = "update kv set v = v + 1 where k = 1"
	kvSum   = "select sum(v) from kv"
)

func errorOnly(_ any, err error) error { return err }

// kvWrites returns the ways to raise kvSum by one.
func kvWrites(db *sql.DB, pool *cluster.Cluster) map[string]func(ctx context.Context) error {
	plain := context.Background()
	inTx := func(begin, statement context.Context) error {
		return driver.RunTx(begin, db, nil, func(_ context.Context, tx *sql.Tx) error { return errorOnly(tx.ExecContext(statement, kvRaise)) })
	}
	key := 1
	return map[string]func(ctx context.Context) error{
		"exec":             func(ctx context.Context) error { return errorOnly(db.ExecContext(ctx, kvRaise)) },
		"returning":        func(ctx context.Context) error { return db.QueryRowContext(ctx, kvRaise+" returning v").Scan(new(int)) },
		"several commands": func(ctx context.Context) error { return errorOnly(db.ExecContext(ctx, "begin;"+kvRaise+";commit")) },
		"token at begin":   func(ctx context.Context) error { return inTx(ctx, plain) },
		"token inside":     func(ctx context.Context) error { return inTx(plain, ctx) },
		"with commit":      func(ctx context.Context) error { return inTx(ctx, driver.WithCommit(plain)) },
		"pool":             func(ctx context.Context) error { return pool.QueryRow(ctx, kvRaise+" returning v").Scan(new(int)) },
		"pool transaction": func(ctx context.Context) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return errorOnly(tx.Exec(plain, kvRaise)) })
		},
		"commit as text": func(ctx context.Context) error {
			return pool.AcquireFunc(ctx, func(c *cluster.Conn) error {
				return errors.Join(errorOnly(c.Exec(ctx, "begin")), errorOnly(c.Exec(ctx, kvRaise)), errorOnly(c.Exec(plain, "commit")))
			})
		},
		"raw": func(ctx context.Context) error {
			return pool.AcquireFunc(ctx, func(c *cluster.Conn) error { return errorOnly(c.Conn().Exec(ctx, kvRaise)) })
		},
		"raw after a statement": func(ctx context.Context) error {
			return pool.AcquireFunc(ctx, func(c *cluster.Conn) error {
				return errors.Join(errorOnly(c.Exec(ctx, kvSum)), errorOnly(c.Conn().Exec(ctx, kvRaise)))
			})
		},
		"batch": func(ctx context.Context) error {
			var batch pgx.Batch
			batch.Queue(kvRaise)
			batch.Queue(kvSum).QueryRow(func(row pgx.Row) error { return row.Scan(new(int)) })
			return pool.SendBatch(ctx, &batch).Close()
		},
		"copy": func(ctx context.Context) error {
			key++
			return errorOnly(pool.CopyFrom(ctx, pgx.Identifier{"kv"}, []string{"k", "v"}, pgx.CopyFromRows([][]any{{key, 1}})))
		},
	}
}

// kvSums reads kvSum in four ways.
func kvSums(ctx context.Context, t testing.TB, db *sql.DB) (sums [4]int) {
	t.Helper()
	pool := drivertest.ClusterOf(t, db)
	require.NoError(t, db.QueryRowContext(ctx, kvSum).Scan(&sums[0]))
	require.NoError(t, pool.QueryRow(ctx, kvSum).Scan(&sums[1]))
	require.NoError(t, pgx.BeginTxFunc(ctx, pool, pgx.TxOptions{IsoLevel: pgx.RepeatableRead, AccessMode: pgx.ReadOnly},
		func(tx pgx.Tx) error { return tx.QueryRow(context.Background(), kvSum).Scan(&sums[2]) }))
	var batch pgx.Batch
	batch.Queue(kvSum).QueryRow(func(row pgx.Row) error { return row.Scan(&sums[3]) })
	require.NoError(t, pool.SendBatch(ctx, &batch).Close())
	return sums
}

// lagBehind lets all nodes but the first lag, and returns a context with a new token.
func (b readBed) lagBehind(lag time.Duration) (context.Context, *driver.Token) {
	for _, n := range b.sim.Nodes()[1:] {
		require.NoError(b, n.SetLag(lag))
	}
	token := new(driver.Token)
	return driver.WithCausality(b.Context(), token), token
}

func (b readBed) at(ctx context.Context, node int) context.Context {
	return driver.WithNode(ctx, b.sim.Node(node).Addr())
}

func TestCausalityInEventualMode(t *testing.T) {
	t.Parallel()
	onReadBed(t, "balancer=round_robin", nil, func(b readBed) {
		n, writes := 0, kvWrites(b.db, b.pool)
		delete(writes, "copy") // pgx waits for its answer on a mutex, which stops virtual time
		for name, write := range writes {
			ctx, _ := b.lagBehind(100 * time.Millisecond)
			require.NoError(b, write(b.at(ctx, 1)), name)
			n++
			require.Equal(b, [4]int{n, n, n, n}, kvSums(ctx, b, b.db), name)
			require.Contains(b, kvSums(driver.WithCausality(ctx, nil), b, b.db), n-1, "%s: stale without the token", name)
			require.Equal(b, [4]int{n, n, n, n}, kvSums(b.at(ctx, 2), b, b.db), "%s: waits for its node", name)
		}
		require.Positive(b, b.pool.Stats().Causality.Behind)
	})
}

func TestCausalityWaitsInAPinnedSession(t *testing.T) {
	t.Parallel()
	onReadBed(t, "acquire_timeout=60ms", nil, func(b readBed) {
		ctx, _ := b.lagBehind(100 * time.Millisecond)
		conn, err := b.db.Conn(ctx)
		require.NoError(b, err)
		defer conn.Close()
		require.NoError(b, errorOnly(conn.ExecContext(b.at(ctx, 2), "set lock_timeout = 5")))
		require.NoError(b, errorOnly(b.db.ExecContext(b.at(ctx, 1), kvRaise)))

		brief, cancel := context.WithTimeout(ctx, 3*time.Millisecond+time.Millisecond/2)
		defer cancel()
		require.ErrorIs(b, b.db.QueryRowContext(b.at(brief, 3), kvSum).Err(), context.DeadlineExceeded)
		err = conn.QueryRowContext(ctx, kvSum).Err()
		require.ErrorIs(b, err, driver.ErrBehind)
		require.Equal(b, driver.NotSent, driver.OutcomeOf(err))

		var got string
		require.NoError(b, conn.QueryRowContext(ctx, "select v || ' ' || current_setting('lock_timeout') from kv").Scan(&got))
		require.Equal(b, "1 5ms", got)
		x, err := driver.Explain(conn)
		require.NoError(b, err)
		require.Contains(b, x.String(), "causality: "+b.sim.Node(2).Addr()+" lacked")
		checks := b.pool.Stats().Causality.Checks
		require.NoError(b, errorOnly(conn.ExecContext(ctx, kvSum)))
		require.Equal(b, cluster.CausalityStats{Writes: 1, Checks: checks, Behind: 3, Failed: 2}, b.pool.Stats().Causality)
	})
}

func TestCausalityQueuesAtABusyNode(t *testing.T) {
	t.Parallel()
	onReadBed(t, "max_conns_per_node=1", nil, func(b readBed) {
		ctx, _ := b.lagBehind(time.Minute)
		require.NoError(b, errorOnly(b.db.ExecContext(b.at(ctx, 1), kvRaise)))
		var others sync.WaitGroup
		defer others.Wait()
		for range 3 {
			others.Go(func() { // ends after 1.5 s, in which the node's queue is never empty
				for range 25 {
					assert.NoError(b, errorOnly(b.db.ExecContext(b.at(b.Context(), 1), "select pg_sleep(0.02)")))
				}
			})
		}
		virtualtime.Sleep(time.Millisecond)
		began := time.Now()
		require.Equal(b, 1, b.value(ctx))
		require.Less(b, time.Since(began), 200*time.Millisecond)
		require.Zero(b, b.pool.Stats().NoNode)
	})
}

func TestCausalityLeavesTheQueueOfAFullNode(t *testing.T) {
	t.Parallel()
	for param, want := range map[string]error{"": nil, "&acquire_timeout=50ms": driver.ErrBehind} {
		onReadBed(t, "max_conns_per_node=1"+param, nil, func(b readBed) {
			ctx, _ := b.lagBehind(100 * time.Millisecond)
			conn, err := b.pool.Acquire(b.at(ctx, 1))
			require.NoError(b, err)
			defer conn.Release()
			require.NoError(b, errorOnly(conn.Exec(ctx, kvRaise)))
			require.ErrorIs(b, b.pool.QueryRow(ctx, "select k from kv where v = 1").Scan(nil), want)
		})
	}
}

func TestErrBehindNamesTheLimitThatEndedTheWait(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, primary, "create table kv as select 1 k, 0 v")
	standby := primary.Standby(t)
	drivertest.Control(t, standby, "select pg_wal_replay_pause()")
	for _, c := range []struct {
		param          string
		deadline, took time.Duration
		namesKey       bool
	}{
		{"", 10 * time.Second, time.Second, true},
		{"&acquire_timeout=4s", 10 * time.Second, 4 * time.Second, true},
		{"", time.Second / 2, time.Second / 2, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			db, err := sql.Open("anywriter", drivertest.Listed([]*pgtest.Server{primary, standby})+c.param)
			require.NoError(t, err)
			defer db.Close()
			drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
			ctx := driver.WithCausality(t.Context(), new(driver.Token))
			require.NoError(t, errorOnly(db.ExecContext(ctx, kvRaise)))
			ctx, cancel := context.WithTimeout(driver.WithNode(ctx, standby.Addr()), c.deadline)
			defer cancel()
			began := time.Now()
			err = db.QueryRowContext(ctx, kvSum).Scan(new(int))
			require.ErrorIs(t, err, driver.ErrBehind)
			require.Equal(t, c.took, time.Since(began))
			require.Equal(t, c.namesKey, strings.Contains(err.Error(), "acquire_timeout"), "%v", err)
		})
	}
}

func TestCausalityAfterALostAnswer(t *testing.T) {
	t.Parallel()
	for lost, outcome := range map[string]driver.Outcome{"update%": driver.CommitSent, "%simnode.position": driver.Committed} {
		onReadBed(t, "balancer=round_robin", nil, func(b readBed) {
			ctx, token := b.lagBehind(100 * time.Millisecond)
			require.NoError(b, errorOnly(b.sim.Node(1).CutAfter(simnode.Statements(lost), 1)))
			require.Equal(b, outcome, driver.OutcomeOf(errorOnly(b.db.ExecContext(b.at(ctx, 1), kvRaise))))
			require.Contains(b, token.String(), ".u", lost)
			b.sim.Node(1).Kill()
			require.Equal(b, 1, b.value(ctx))
			require.NotContains(b, token.String(), ".u")
		})
	}
}

func TestCausalityHoldsForHedges(t *testing.T) {
	t.Parallel()
	onWarmBed(t, nil, func(b readBed) {
		ctx, _ := b.lagBehind(100 * time.Millisecond)
		require.NoError(b, errorOnly(b.db.ExecContext(b.at(ctx, 1), kvRaise)))
		b.stall(150*time.Millisecond, b.sim.Node(1))
		require.Equal(b, 1, b.value(ctx))
		require.Equal(b, cluster.HedgeStats{Reads: 211, Denied: 1}, b.pool.Stats().Hedges)
		b.stall(50*time.Millisecond, b.nextNode())
		require.Equal(b, 1, b.value(ctx))
		require.EqualValues(b, 1, b.pool.Stats().Hedges.Won)
	})
}

func TestCausalityTokenIsSharedAndStored(t *testing.T) {
	t.Parallel()
	onReadBed(t, hedgeInTurn, nil, func(b readBed) {
		ctx, token := b.lagBehind(20 * time.Millisecond)
		var users sync.WaitGroup
		for user := range 8 {
			users.Go(func() { // ends after its rows
				for k := 10 + user; k < 90; k += 8 {
					assert.NoError(b, errorOnly(b.db.ExecContext(ctx, "insert into kv values ($1, 0)", k)))
					text, err := json.Marshal(token)
					var stored, merged driver.Token
					assert.NoError(b, errors.Join(err, json.Unmarshal(text, &stored), merged.Merge(&stored)))
					assert.NoError(b, b.pool.QueryRow(driver.WithCausality(ctx, &merged), "select v from kv where k = $1", k).Scan(nil))
				}
			})
		}
		users.Wait()
		var foreign driver.Token
		require.ErrorContains(b, foreign.UnmarshalText([]byte("v2.1.1.1")), "version")
		require.NoError(b, foreign.UnmarshalText([]byte("v1.1.1.1")))
		require.ErrorIs(b, token.Merge(&foreign), driver.ErrForeignToken)
		require.ErrorIs(b, errorOnly(b.db.ExecContext(driver.WithCausality(ctx, &foreign), kvRaise)), driver.ErrForeignToken)
	})
}

func TestCausalityIsRefusedWithoutACommonLog(t *testing.T) {
	t.Parallel()
	drivertest.WithShared(t, func(t *testing.T) {
		for _, engine := range []string{"pglogical", "spock", "mesh", "independent"} {
			ctx := driver.WithCausality(t.Context(), new(driver.Token))
			tx, err := drivertest.OpenShared(t, "engine="+engine, "min_idle=0").BeginTx(ctx, nil)
			require.NoError(t, err)
			_, err = tx.Exec("select 1")
			require.ErrorIs(t, err, driver.ErrNoCausality)
			require.ErrorContains(t, err, engine)
			require.Equal(t, driver.NotSent, driver.OutcomeOf(err))
			require.ErrorIs(t, tx.Commit(), driver.ErrTxAborted)
		}
	})
}

func TestCausalityOnAPausedStandby(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	standby := primary.Standby(t)
	require.NoError(t, primary.Set("wal_writer_delay", "5ms"))
	drivertest.Control(t, primary, "create table kv as select 1 as k, 0 as v")
	n := 0
	for _, pooled := range []bool{false, true} {
		t.Run(fmt.Sprint("pooled=", pooled), func(t *testing.T) {
			db, _ := drivertest.OpenRoles(t, listedBehind(t, []*pgtest.Server{primary, standby}, pooled,
				"read_from=prefer_replicas", "acquire_timeout=60s", "probe_interval=1m")) // a late probe could cut a transaction on the standby
			drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly)
			pool := drivertest.ClusterOf(t, db)
			onStandby := driver.WithNode(t.Context(), pool.Stats().Nodes[1].Addr)
			writes := kvWrites(db, pool)
			writes["asynchronous"] = func(ctx context.Context) error {
				return errorOnly(db.ExecContext(ctx, "begin; set local synchronous_commit = off;"+kvRaise+";commit"))
			}
			for name, write := range writes {
				drivertest.Replicated(t, standby, kvSum, fmt.Sprint(n))
				drivertest.Control(t, standby, "select pg_wal_replay_pause()::text")
				drivertest.Control(t, primary, "select txid_current()") // a record at which the replay stops
				drivertest.Replicated(t, standby, "select pg_get_wal_replay_pause_state()", "paused")
				token := new(driver.Token)
				ctx := driver.WithCausality(t.Context(), token)
				require.NoError(t, write(ctx), name)
				require.Equal(t, [4]int{n, n, n, n}, kvSums(onStandby, t, db), "%s: stale without the token", name)
				n++
				require.Equal(t, [4]int{n, n, n, n}, kvSums(ctx, t, db), name)
				drivertest.Control(t, standby, "select pg_wal_replay_resume()::text")
				require.Equal(t, [4]int{n, n, n, n}, kvSums(driver.WithCausality(onStandby, token), t, db), name)
			}
			require.Positive(t, pool.Stats().Causality.Behind)

			unlocated := new(driver.Token) // only the primary knows the end of the log
			require.NoError(t, writes["raw"](driver.WithCausality(t.Context(), unlocated)))
			n++
			require.Equal(t, [4]int{n, n, n, n}, kvSums(driver.WithCausality(onStandby, unlocated), t, db))
		})
	}
}

// TestCausalityAfterAPromotion has a standby of the old primary pass the token's LSN.
func TestCausalityAfterAPromotion(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	old := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, old, "create table kv as select 1 as k, 0 as v")
	promoted, stray := old.Standby(t), old.Standby(t)
	require.NoError(t, promoted.Promote())
	follower := promoted.Standby(t)
	for i := range 3 {
		drivertest.Control(t, old, "select pg_switch_wal()::text")
		drivertest.Control(t, old, fmt.Sprintf("create table later%d ()", i))
	}
	drivertest.Replicated(t, stray, "select count(*) from later2", "0")
	db, _ := drivertest.OpenRoles(t, drivertest.Listed([]*pgtest.Server{promoted, stray, follower},
		"read_from=prefer_replicas", "balancer=round_robin", "acquire_timeout=60s", "probe_interval=1m")) // a late probe could cut a transaction
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleReadOnly, cluster.RoleReadOnly)
	ctx := driver.WithCausality(t.Context(), new(driver.Token))
	require.NoError(t, errorOnly(db.ExecContext(ctx, kvRaise)))
	end := drivertest.Control(t, promoted, "select pg_current_wal_insert_lsn()::text")
	require.Equal(t, "true", drivertest.Control(t, stray, "select pg_last_wal_replay_lsn() > '"+end+"'"))
	require.Equal(t, [4]int{1, 1, 1, 1}, kvSums(driver.WithNode(ctx, follower.Addr()), t, db))
	require.Equal(t, [4]int{1, 1, 1, 1}, kvSums(ctx, t, db))
}

// copyToken returns a context with the token as another process would receive it.
func copyToken(t *testing.T, token *cluster.Token) context.Context {
	t.Helper()
	copied := new(cluster.Token)
	require.NoError(t, copied.UnmarshalText([]byte(token.String())))
	return cluster.WithCausality(t.Context(), copied)
}

func assertNoCausality(t *testing.T, err error, what string) {
	t.Helper()
	assert.ErrorIs(t, err, cluster.ErrNoCausality, what)
	assert.NotErrorIs(t, err, cluster.ErrBehind, what)
	assert.Equal(t, cluster.NotSent, cluster.OutcomeOf(err), what)
}

// With engine=postgres the driver calls the WAL functions, which Aurora refuses.
func TestTokensOnUnrecognisedAurora(t *testing.T) {
	onSingleWriter(t, true, func(t *testing.T, sim *simnode.Sim) {
		open := func(hosts string) *cluster.Cluster {
			return openAt(t, configAt(sim, hosts, "engine=postgres", "discover=off", "read_from=prefer_replicas"))
		}
		writer, replica := open(sim.Node(1).Addr()), open(sim.Node(2).Addr())
		require.NoError(t, sim.Node(2).SetLag(time.Hour))
		token := new(cluster.Token)
		ctx, began := cluster.WithCausality(t.Context(), token), time.Now()
		require.NoError(t, errorOnly(writer.Exec(ctx, "insert into t values (1)")))
		for _, ctx := range []context.Context{ctx, copyToken(t, token)} {
			assert.NoError(t, writer.QueryRow(ctx, "select id from t").Scan(nil))
			assertNoCausality(t, replica.QueryRow(ctx, "select id from t").Scan(nil), "no writer is listed")
		}
		require.Less(t, time.Since(began), 100*time.Millisecond)
		require.NoError(t, pgx.BeginFunc(t.Context(), open(sim.Node(1).Addr()), func(tx pgx.Tx) error {
			require.NoError(t, errorOnly(tx.Exec(t.Context(), "insert into t values (2)")))
			return tx.QueryRow(ctx, "select id from t where id = 1").Scan(nil)
		}))
	})
}

// replaceWALFunctions wraps the functions that report a position. The table refusal says on
// which server they misbehave, and how: with an SQLSTATE, or with a wrong result.
const replaceWALFunctions = `do $do$ declare f record; begin
	create table kv as select 1 as k, 0 as v;
	create table refusal as select '' as server, '' as how;
	create role app login;
	grant all on kv, refusal to app;
	for f in select * from (values
		('pg_current_wal_insert_lsn', '', '', 'pg_lsn', '0/0'),
		('pg_current_wal_flush_lsn', '', '', 'pg_lsn', '0/0'),
		('pg_last_wal_replay_lsn', '', '', 'pg_lsn', 'FFFFFFFF/FFFFFFFF'),
		('pg_walfile_name', 'pg_lsn', '$1', 'text', '000000000000000000000000')) v (name, params, args, result, garbage)
	loop
		execute format('alter function pg_catalog.%s(%s) rename to real_%1$s', f.name, f.params);
		execute format($f$ create function pg_catalog.%s(%s) returns %s language plpgsql as $$
			declare how text := (select how from public.refusal
				where server in ('both', case when pg_is_in_recovery() then 'standby' else 'writer' end));
			begin
				case
				when how is null then return pg_catalog.real_%1$s(%4$s);
				when how = 'null' then return null;
				when how = 'garbage' then return %5$L;
				else raise 'not supported' using errcode = how;
				end case;
			end $$ $f$, f.name, f.params, f.result, f.args, f.garbage);
	end loop;
end $do$`

func TestTokensWithoutWALFunctions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	primary := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, primary, replaceWALFunctions)
	standby := primary.Standby(t)
	open := func(t *testing.T, params string, servers ...*pgtest.Server) *cluster.Cluster {
		db, _ := drivertest.OpenRoles(t, drivertest.Listed(servers, params, "read_from=prefer_replicas"))
		drivertest.WaitRoles(t, db, []cluster.Role{cluster.RoleWriter, cluster.RoleReadOnly}[:len(servers)]...)
		return drivertest.ClusterOf(t, db)
	}
	sum := 0
	check := func(t *testing.T, setup string) {
		drivertest.Control(t, standby, "select pg_wal_replay_resume()::text")
		drivertest.Control(t, primary, setup)
		drivertest.Control(t, primary, kvRaise)
		sum++
		drivertest.Replicated(t, standby, kvSum, fmt.Sprint(sum))
		drivertest.Control(t, standby, "select pg_wal_replay_pause()::text")
		drivertest.Control(t, primary, "select txid_current()") // a record at which the replay stops
		drivertest.Replicated(t, standby, "select pg_get_wal_replay_pause_state()", "paused")

		alone := open(t, "user=app", primary)
		both := open(t, "user=app&probe_interval=1m", primary, standby) // a late probe would keep reads from the standby
		token := new(cluster.Token)
		ctx := cluster.WithCausality(t.Context(), token)
		require.NoError(t, errorOnly(both.Exec(ctx, kvRaise)))
		sum++

		// The first check of this connection comes in the middle of a transaction.
		if assert.NoError(t, pgx.BeginFunc(t.Context(), alone, func(tx pgx.Tx) error {
			require.NoError(t, errorOnly(tx.Exec(t.Context(), kvRaise)))
			return errorOnly(tx.Exec(ctx, kvRaise))
		}), "in a transaction") {
			sum += 2
		}
		for _, db := range []*cluster.Cluster{alone, both} {
			for _, ctx := range []context.Context{ctx, copyToken(t, token)} {
				var got int
				assert.NoError(t, db.QueryRow(ctx, kvSum).Scan(&got))
				assert.Equal(t, sum, got)
			}
		}
		assertNoCausality(t, errorOnly(both.Exec(cluster.WithNode(ctx, standby.Addr()), kvSum)), "tied to the standby")

		tx, err := both.BeginTx(t.Context(), pgx.TxOptions{AccessMode: pgx.ReadOnly})
		require.NoError(t, err)
		require.NoError(t, errorOnly(tx.Exec(t.Context(), kvSum)))
		assertNoCausality(t, errorOnly(tx.Exec(ctx, kvSum)), "in a transaction on the standby")
		assert.NoError(t, errorOnly(tx.Exec(t.Context(), kvSum)), "the transaction goes on")
		assert.NoError(t, tx.Commit(t.Context()))

		readers, err := cluster.Open(t.Context(), cluster.Config{DSNs: []string{drivertest.Patient(standby.DSN() + "&user=app&read_from=any")}})
		require.NoError(t, err)
		defer readers.Close()
		assertNoCausality(t, errorOnly(readers.Exec(copyToken(t, token), kvSum)), "no writer is listed")
		assert.Zero(t, both.Stats().Causality.Failed)
	}
	for _, server := range []string{"both", "writer", "standby"} {
		for _, how := range []string{"0A000", "42883", "XX000", "55000", "P0001", "40001", "null", "garbage"} {
			t.Run(server+"/"+how, func(t *testing.T) {
				check(t, fmt.Sprintf("update refusal set server = '%s', how = '%s'", server, how))
			})
		}
	}
	t.Run("revoked", func(t *testing.T) {
		check(t, "do $$ begin delete from refusal; revoke execute on function pg_current_wal_insert_lsn from public; end $$")
	})
	t.Run("the writer is down", func(t *testing.T) {
		// Both servers refuse the role app, and only the writer refuses the superuser.
		drivertest.Control(t, standby, "select pg_wal_replay_resume()::text")
		drivertest.Control(t, primary, "do $$ begin revoke execute on function pg_current_wal_insert_lsn from public; "+
			"delete from refusal; insert into refusal values ('writer', 'XX000'); end $$")
		drivertest.Replicated(t, standby, "select server || how from refusal", "writerXX000")
		ctx := cluster.WithCausality(t.Context(), new(cluster.Token))
		clusters := map[string]*cluster.Cluster{}
		for _, user := range []string{"app", "postgres"} {
			clusters[user] = open(t, "user="+user, primary, standby)
			require.NoError(t, errorOnly(clusters[user].Exec(ctx, kvRaise)))
		}
		require.NoError(t, primary.Kill())
		for user, db := range clusters {
			require.Eventually(t, func() bool { return !db.Stats().Nodes[0].State.Serving() }, 20*time.Second, time.Millisecond)
			assertNoCausality(t, errorOnly(db.Exec(ctx, kvSum)), user)
			assertNoCausality(t, errorOnly(db.Exec(cluster.WithNode(ctx, standby.Addr()), kvSum)), user)
		}
	})
}

// A writer that reports no position may be an old primary, so it must show the token's timeline.
func TestTokenOfALaterTimelineWithoutWALFunctions(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	old := pgtest.Start(t, pgtest.Options{})
	drivertest.Control(t, old, replaceWALFunctions)
	promoted := old.Standby(t)
	require.NoError(t, promoted.Promote())
	open := func(params string, servers ...*pgtest.Server) *cluster.Cluster {
		db, _ := drivertest.OpenRoles(t, drivertest.Listed(servers, params))
		return drivertest.ClusterOf(t, db)
	}
	token := new(cluster.Token)
	ctx := cluster.WithCausality(t.Context(), token)
	require.NoError(t, errorOnly(open("read_from=writers", promoted).Exec(ctx, kvRaise)))
	for _, s := range []*pgtest.Server{old, promoted} {
		drivertest.Control(t, s, "update refusal set server = 'both', how = 'XX000'")
		drivertest.Control(t, s, "checkpoint")
	}
	assertNoCausality(t, errorOnly(open("read_from=writers", old).Exec(ctx, kvSum)), "the old primary")
	require.NoError(t, errorOnly(open("read_from=writers", promoted).Exec(ctx, kvRaise)))
	require.Contains(t, token.String(), ".u")

	// Without timelines the driver can't tell which of two writers is the old one.
	unlocated := new(cluster.Token)
	require.NoError(t, unlocated.UnmarshalText([]byte("v1.0.0.0.u")))
	ctx = cluster.WithCausality(t.Context(), unlocated)
	db, _ := drivertest.OpenRoles(t, drivertest.Listed([]*pgtest.Server{old, promoted}))
	drivertest.WaitRoles(t, db, cluster.RoleWriter, cluster.RoleWriter)
	assertNoCausality(t, errorOnly(db.ExecContext(ctx, kvSum)), "two writers")

	require.NoError(t, old.Set("default_transaction_read_only", "on"))
	db, _ = drivertest.OpenRoles(t, drivertest.Listed([]*pgtest.Server{old, promoted}, "read_from=any"))
	drivertest.WaitRoles(t, db, cluster.RoleReadOnly, cluster.RoleWriter)
	assertNoCausality(t, errorOnly(db.ExecContext(cluster.WithNode(ctx, old.Addr()), kvSum)), "an old primary that is read-only")
}
