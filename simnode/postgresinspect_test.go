package simnode_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const inspectedSchema = `
	create schema shop;
	create type mood as enum ('sad', 'glad');
	create domain positive as int check (value > 0);
	create table shop.customers (id serial primary key, "Full Name" text not null default 'x', mood mood, seen timestamptz, gone int);
	alter table shop.customers drop column gone;
	create table orders (id int generated always as identity, customer int references shop.customers, total numeric(8, 2) check (total > 0), photo bytea, primary key (id));
	create index on orders (total) where total > 5;
	create table events (at date, note text) partition by range (at);
	create table events_all partition of events default;
	create table bare ();
	create view totals as select customer, total from orders;
	create function one(a int, b text) returns int language sql as 'select 1';
	insert into shop.customers (mood, seen) values ('glad', '2024-01-02 03:04:05+01');
	insert into orders (customer, total, photo) values (1, 2.5, '\x01');
	insert into events values ('2024-01-02', ''), (null, null);`

// TestPostgresInspection looks at locks and rows of the server behind a cluster.
func TestPostgresInspection(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	sim, truth := overPostgres(t)
	ctx := t.Context()
	simbed.Exec(t, truth, "drop table t;"+inspectedSchema)
	dump := func(t *testing.T, sim *simnode.Sim) hook.Dump {
		d, err := sim.Dump(ctx, "postgres")
		require.NoError(t, err)
		return d
	}

	t.Run("Dump of a locked table that none has seen", func(t *testing.T) {
		simbed.Exec(t, truth, "begin; lock table orders")
		defer simbed.Exec(t, truth, "rollback")
		_, err := sim.Dump(ctx, "postgres")
		require.ErrorContains(t, err, "holds table orders exclusively")
	})
	t.Run("Dump is that of the simulated storage", func(t *testing.T) {
		simulated := simbed.Start(t, simnode.Config{ServerVersion: 15}) // as the real server
		simbed.Exec(t, simbed.Connect(t, simulated, 1), inspectedSchema)
		simbed.Exec(t, truth, "create temporary table scratch (id int primary key)")
		require.Equal(t, dump(t, simulated), dump(t, sim))
		_, err := sim.Dump(ctx, "nowhere")
		require.Equal(t, "3D000", simbed.CodeOf(err))
	})
	t.Run("Dump waits for no lock", func(t *testing.T) {
		before := dump(t, sim)
		for _, sql := range []string{"alter table orders add column note text", "drop table shop.customers cascade", "truncate events", "drop view totals"} {
			simbed.Exec(t, truth, "begin; "+sql)
			require.Equal(t, before, dump(t, sim), sql)
			simbed.Exec(t, truth, "rollback")
		}
	})
	t.Run("Dump in AfterCommit, with a session that the server has ended", func(t *testing.T) {
		simbed.Exec(t, truth, "select pg_terminate_backend(pid, 5000) from pg_stat_activity where application_name = 'simnode'")
		rows := make(chan int, 1)
		defer sim.Intercept(hook.Set{AfterCommit: func(hook.Session, hook.Commit) hook.Action {
			if d, err := sim.Dump(ctx, "postgres"); assert.NoError(t, err) {
				rows <- len(d.Tables[0].Rows)
			}
			return hook.Action{}
		}})()
		simbed.Exec(t, connectTo(t, toNode(sim, 1)), "insert into bare default values")
		require.Len(t, rows, 1)
		require.Equal(t, 1, <-rows)
	})
	t.Run("Locks", func(t *testing.T) {
		holder, waiter := connectTo(t, toNode(sim, 1)), connectTo(t, toNode(sim, 2))
		locks := func() hook.Locks {
			l, err := sim.Locks(ctx)
			assert.NoError(t, err)
			return l
		}
		simbed.Exec(t, truth, "select pg_advisory_lock(9)")
		simbed.Exec(t, holder, "begin; select pg_advisory_lock(1), pg_advisory_xact_lock(2); update orders set total = 3")
		var waits sync.WaitGroup
		waits.Go(func() { _, err := waiter.Exec(ctx, "update orders set total = 4"); assert.NoError(t, err) })
		require.Eventually(t, func() bool { return len(locks().Waiting) > 0 }, 10*time.Second, time.Millisecond)
		pid := holder.PgConn().PID()
		require.Equal(t, hook.Locks{Waiting: map[uint32][]uint32{waiter.PgConn().PID(): {pid}}, Advisory: map[uint32]int{pid: 2}}, locks())
		defer sim.Intercept(hook.Set{After: func(s hook.Statement, _ hook.Result) {
			if s.PID == pid {
				assert.Empty(t, locks().Waiting)
			}
		}})()
		simbed.Fails(t, holder, "22012", "select 1 / $1", 0)
		waits.Wait()
	})
	t.Run("a set that observes changes no SQL", func(t *testing.T) {
		defer sim.Intercept(hook.Set{
			Before: func(context.Context, hook.Statement) hook.Action { return hook.Action{} }, After: func(hook.Statement, hook.Result) {},
		})()
		conn := connectTo(t, toNode(sim, 1))
		simbed.Exec(t, conn, "insert into events (note) values ($1)", "x")
		require.Zero(t, simbed.Ask(t, conn, "select count(*) from pg_prepared_statements where name like 'anywriter%'"))
	})
	t.Run("Close ends the cluster's own session", func(t *testing.T) {
		const own = "select count(*) from pg_stat_activity where application_name = 'simnode'"
		require.Equal(t, 1, simbed.Ask(t, truth, own))
		require.NoError(t, sim.Close())
		require.Eventually(t, func() bool { return simbed.Ask(t, truth, own) == 0 }, 10*time.Second, time.Millisecond)
	})
}
