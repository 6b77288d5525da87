package sql_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const temporarySchemas = `select count(*) from pg_namespace where nspname like 'pg\_temp\_%'`

// outages are the faults that keep node 1 from its work while its process lives.
func outages() map[string]func(*simnode.Sim) simnode.Undo {
	from := func(others ...simnode.Endpoint) func(*simnode.Sim) simnode.Undo {
		return func(sim *simnode.Sim) simnode.Undo {
			return sim.Partition([]simnode.Endpoint{simnode.AtNode(1)}, others)
		}
	}
	return map[string]func(*simnode.Sim) simnode.Undo{
		"frozen":      func(sim *simnode.Sim) simnode.Undo { return sim.Node(1).Freeze() },
		"isolated":    func(sim *simnode.Sim) simnode.Undo { return sim.Node(1).Isolate() },
		"no majority": from(simnode.AtNode(2), simnode.AtNode(3)),
	}
}

// What a dead node held is gone also for a node that didn't see it die.
func TestLocksOfADeadNodeGoEverywhere(t *testing.T) {
	for name, miss := range map[string]func(*simnode.Node) simnode.Undo{
		"restarted": (*simnode.Node).Kill, "isolated": (*simnode.Node).Isolate, "frozen": (*simnode.Node).Freeze,
	} {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				holder := simbed.Connect(t, sim, 1)
				simbed.Exec(t, holder, "create temp table scratch (); select pg_advisory_lock(1)")
				simbed.Exec(t, holder, "begin; lock t; create table u ()")
				back := miss(sim.Node(2))
				sim.Node(1).Kill()
				virtualtime.Sleep(time.Second)
				back()
				simbed.Ready(t, sim)
				conn := simbed.Connect(t, sim, 2)
				simbed.Exec(t, conn, "set lock_timeout = 1; update t set n = 1; select pg_advisory_lock(1); create table u ()")
				virtualtime.Sleep(2 * time.Second)
				require.Equal(t, "0", simbed.Value(t, conn, temporarySchemas))
			})
		})
	}
}

func TestLocksOfAnUnreachableNodeGoAfterThreeSeconds(t *testing.T) {
	for name, fault := range outages() {
		t.Run(name, func(t *testing.T) {
			simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				other := simbed.Connect(t, sim, 2)
				simbed.Exec(t, other, "create table u (); create table v (); create table w ()")
				locker, reader, leader, temporary, bystander := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1),
					simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 1)
				simbed.Exec(t, locker, "begin; lock t; update t set n = 7")
				simbed.Exec(t, reader, "begin; table u")
				simbed.Exec(t, leader, "select pg_advisory_lock(1)")
				simbed.Exec(t, temporary, "create temp table scratch ()")
				simbed.Exec(t, bystander, "begin; insert into w default values")

				undo := fault(sim)
				virtualtime.Sleep(2 * time.Second)
				undo()
				virtualtime.Sleep(2 * time.Second)
				require.Equal(t, "f", simbed.Value(t, other, "select pg_try_advisory_lock(1)"), "a short fault costs no lock")

				undo = fault(sim)
				began := time.Now()
				simbed.Exec(t, other, "set lock_timeout = '5s'; drop table u; insert into t values (2); select pg_advisory_lock(1)")
				require.InDelta(t, 3.5, time.Since(began).Seconds(), 0.6)
				virtualtime.Sleep(time.Second)
				require.Equal(t, "0", simbed.Value(t, other, temporarySchemas))
				undo()
				simbed.Ready(t, sim)

				require.Contains(t, simbed.Fails(t, locker, "40001", "commit").Message, "update: the node was frozen or cut off")
				simbed.Fails(t, reader, "40001", "table v")
				simbed.Exec(t, reader, "rollback")
				simbed.Exec(t, reader, "truncate v")
				simbed.Fails(t, leader, "57P01", "select 1")
				simbed.Fails(t, temporary, "57P01", "select 1")
				simbed.Exec(t, bystander, "commit")
				require.Equal(t, "0", simbed.Value(t, locker, "select n from t where id = 1"))
			})
		})
	}
}

func TestCutOffNodeTakesNoLocks(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		outages()["no majority"](sim)
		virtualtime.Sleep(time.Second)
		for _, sql := range []string{"select pg_try_advisory_lock(1)", "truncate t"} {
			simbed.Fails(t, conn, "40001", sql)
		}
		simbed.Exec(t, conn, "table t")
	})
}

// A commit that is under way when its locks go is either seen by their next holder, or never happens.
func TestCommitUnderWayKeepsItsLocks(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, fault := range map[string]func(*simnode.Node) simnode.Undo{
		"killed": (*simnode.Node).Kill, "frozen": (*simnode.Node).Freeze, "isolated": (*simnode.Node).Isolate,
	} {
		for after := 5 * time.Millisecond; after < 50*time.Millisecond; after += 10 * time.Millisecond {
			simbed.Virtual(t, simnode.Config{Latency: 10 * time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
				const draw = "select pg_advisory_xact_lock(1); insert into u select count(*) from u"
				first, next := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
				simbed.Exec(t, first, "create table u (n int)")
				drawn := begun(first, draw)
				virtualtime.Sleep(after)
				undo := fault(sim.Node(1))
				simbed.Exec(t, next, draw)
				undo()
				_ = drawn()
				simbed.Ready(t, sim)
				virtualtime.Sleep(2 * time.Second)
				require.Equal(t, "t", simbed.Value(t, next, "select count(*) = count(distinct n) from u"), "%s after %v", name, after)
			})
		}
	}
}
