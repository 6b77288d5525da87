package sql_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simtest"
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
			simtest.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				holder := simtest.Connect(t, sim, 1)
				simtest.Exec(t, holder, "create temp table scratch (); select pg_advisory_lock(1)")
				simtest.Exec(t, holder, "begin; lock t; create table u ()")
				back := miss(sim.Node(2))
				sim.Node(1).Kill()
				<-time.After(time.Second)
				back()
				simtest.Ready(t, sim)
				conn := simtest.Connect(t, sim, 2)
				simtest.Exec(t, conn, "set lock_timeout = 1; update t set n = 1; select pg_advisory_lock(1); create table u ()")
				<-time.After(2 * time.Second)
				require.Equal(t, "0", simtest.Value(t, conn, temporarySchemas))
			})
		})
	}
}

func TestLocksOfAnUnreachableNodeGoAfterThreeSeconds(t *testing.T) {
	for name, fault := range outages() {
		t.Run(name, func(t *testing.T) {
			simtest.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
				other := simtest.Connect(t, sim, 2)
				simtest.Exec(t, other, "create table u (); create table v (); create table w ()")
				locker, reader, leader, temporary, bystander := simtest.Connect(t, sim, 1), simtest.Connect(t, sim, 1),
					simtest.Connect(t, sim, 1), simtest.Connect(t, sim, 1), simtest.Connect(t, sim, 1)
				simtest.Exec(t, locker, "begin; lock t; update t set n = 7")
				simtest.Exec(t, reader, "begin; table u")
				simtest.Exec(t, leader, "select pg_advisory_lock(1)")
				simtest.Exec(t, temporary, "create temp table scratch ()")
				simtest.Exec(t, bystander, "begin; insert into w default values")

				undo := fault(sim)
				<-time.After(2 * time.Second)
				undo()
				<-time.After(2 * time.Second)
				require.Equal(t, "f", simtest.Value(t, other, "select pg_try_advisory_lock(1)"), "a short fault costs no lock")

				undo = fault(sim)
				began := time.Now()
				simtest.Exec(t, other, "set lock_timeout = '5s'; drop table u; insert into t values (2); select pg_advisory_lock(1)")
				require.InDelta(t, 3.5, time.Since(began).Seconds(), 0.6)
				<-time.After(time.Second)
				require.Equal(t, "0", simtest.Value(t, other, temporarySchemas))
				undo()
				simtest.Ready(t, sim)

				simtest.Fails(t, locker, "40001", "commit")
				simtest.Fails(t, reader, "40001", "table v")
				simtest.Exec(t, reader, "rollback")
				simtest.Exec(t, reader, "truncate v")
				simtest.Fails(t, leader, "57P01", "select 1")
				simtest.Fails(t, temporary, "57P01", "select 1")
				simtest.Exec(t, bystander, "commit")
				require.Equal(t, "0", simtest.Value(t, locker, "select n from t where id = 1"))
			})
		})
	}
}

func TestCutOffNodeTakesNoLocks(t *testing.T) {
	simtest.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simtest.Connect(t, sim, 1)
		outages()["no majority"](sim)
		<-time.After(time.Second)
		for _, sql := range []string{"select pg_try_advisory_lock(1)", "truncate t"} {
			simtest.Fails(t, conn, "40001", sql)
		}
		simtest.Exec(t, conn, "table t")
	})
}

// A commit that is under way when its locks go is either seen by their next holder, or never happens.
func TestCommitUnderWayKeepsItsLocks(t *testing.T) {
	for name, fault := range map[string]func(*simnode.Node) simnode.Undo{
		"killed": (*simnode.Node).Kill, "frozen": (*simnode.Node).Freeze, "isolated": (*simnode.Node).Isolate,
	} {
		for after := 5 * time.Millisecond; after < 50*time.Millisecond; after += 10 * time.Millisecond {
			simtest.Virtual(t, simnode.Config{Latency: 10 * time.Millisecond}, func(t *testing.T, sim *simnode.Sim) {
				const draw = "select pg_advisory_xact_lock(1); insert into u select count(*) from u"
				first, next := simtest.Connect(t, sim, 1), simtest.Connect(t, sim, 2)
				simtest.Exec(t, first, "create table u (n int)")
				drawn := begun(first, draw)
				<-time.After(after)
				undo := fault(sim.Node(1))
				simtest.Exec(t, next, draw)
				undo()
				_ = drawn()
				simtest.Ready(t, sim)
				<-time.After(2 * time.Second)
				require.Equal(t, "t", simtest.Value(t, next, "select count(*) = count(distinct n) from u"), "%s after %v", name, after)
			})
		}
	}
}
