package simnode_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// armed returns what requires that a fault was set.
func armed(t *testing.T) func(simnode.Undo, error) simnode.Undo {
	return func(undo simnode.Undo, err error) simnode.Undo {
		t.Helper()
		require.NoError(t, err)
		return undo
	}
}

func lastFault(sim *simnode.Sim) simnode.Injection {
	all := sim.Injections()
	return all[len(all)-1]
}

// stateOf runs a statement and returns its SQLSTATE: "" for none, "cut" for a lost connection.
func stateOf(conn *pgx.Conn, sql string, args ...any) string {
	_, err := conn.Exec(context.Background(), sql, args...)
	if err != nil && simbed.CodeOf(err) == "" {
		return "cut"
	}
	return simbed.CodeOf(err)
}

// casesInBothModes runs each case on the same two clusters, with table t empty and no fault.
func casesInBothModes(t *testing.T, cases map[string]func(*testing.T, *simnode.Sim)) {
	inBothModes(t, func(t *testing.T, sim *simnode.Sim) {
		for name, run := range cases {
			t.Run(name, func(t *testing.T) { run(t, sim) })
			require.NoError(t, sim.EndFaults(t.Context()))
			simbed.Exec(t, simbed.Connect(t, sim, 1), "delete from t")
		}
	})
}

func TestFaultsOnWhicheverNode(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	casesInBothModes(t, map[string]func(*testing.T, *simnode.Sim){
		"each kind": eachKindOnEachNode, "exact count": countIsExact, "selectors": selectorsChoose,
		"chosen commits": commitsAreChosen, "within a result": cutWithinAResult, "one after another": faultsTakeTurns,
	})
}

func eachKindOnEachNode(t *testing.T, sim *simnode.Sim) {
	inserts, id, truth := simnode.Commands("insert"), 0, simbed.Connect(t, sim, 1)
	for _, c := range []struct {
		set         func() (simnode.Undo, error)
		state, rows string
		event       string
	}{
		{func() (simnode.Undo, error) { return sim.Fail(inserts, "53100", 1) }, "53100", "0", "hit"},
		{func() (simnode.Undo, error) { return sim.Delay(inserts, time.Microsecond, 1) }, "", "1", "hit"},
		{func() (simnode.Undo, error) { return sim.CutBefore(inserts, 1) }, "cut", "0", "hit"},
		{func() (simnode.Undo, error) { return sim.CutAfter(inserts, 1) }, "cut", "1", "hit"},
		{func() (simnode.Undo, error) { return sim.CutWithin(inserts, 1, 1) }, "cut", "1", "hit"},
		{func() (simnode.Undo, error) { return sim.DropCommitReply(simnode.BeforeCommit, 1) }, "cut", "0", "cut"},
		{func() (simnode.Undo, error) { return sim.DropCommitReply(simnode.AfterCommit, 1) }, "cut", "1", "cut"},
		{func() (simnode.Undo, error) { return sim.RejectCommits(1) }, "40001", "0", "rejected"},
		{func() (simnode.Undo, error) { return sim.Fail(simnode.Commits(), "53100", 1) }, "53100", "0", "rejected"},
		{func() (simnode.Undo, error) { return sim.Delay(simnode.Commits(), time.Microsecond, 1) }, "", "1", "hit"},
	} {
		id++
		node := 1 + id%3
		conn := simbed.Connect(t, sim, node)
		armed(t)(c.set())
		fault := lastFault(sim)
		require.True(t, fault.Active && fault.Hits == 0, "%v", fault)
		require.Equal(t, c.state, stateOf(conn, "insert into t values ($1)", id), "%v", fault)
		require.Equal(t, c.rows, simbed.Value(t, truth, fmt.Sprint("select count(*) from t where id = ", id)), "%v", fault)
		fault.Hits, fault.Active = 1, false
		require.Equal(t, fault, lastFault(sim))
		var told []string
		for _, e := range sim.Events() {
			if strings.Contains(e.Text+" ", fmt.Sprintf(" fault=%d ", fault.ID)) {
				told = append(told, e.Source+" "+e.Kind)
			}
		}
		require.Equal(t, []string{fmt.Sprintf("node/%d %s", node, c.event)}, told)
	}
}

func countIsExact(t *testing.T, sim *simnode.Sim) {
	armed(t)(sim.Fail(simnode.Commands("insert").Nth(5), "53100", 17))
	armed(t)(sim.RejectCommits(11))
	var mu sync.Mutex
	var clients sync.WaitGroup
	states := map[string]int{}
	for client := range 6 {
		conn := simbed.Connect(t, sim, 1+client%3)
		clients.Go(func() { // ends after ten statements
			for i := range 10 {
				state := stateOf(conn, "insert into t values ($1)", client*10+i)
				mu.Lock()
				states[state]++
				mu.Unlock()
			}
		})
	}
	clients.Wait()
	require.Equal(t, map[string]int{"53100": 17, "40001": 11, "": 32}, states)
}

func selectorsChoose(t *testing.T, sim *simnode.Sim) {
	for name, mode := range protocols {
		a, b := simbed.Connect(t, sim, 1), connectTo(t, toNode(sim, 2)+"&application_name=billing")
		const get, lines = "-- name: GetOrder :one\nselect 1", "/* name: GetOrderLines */ select 1"
		for _, c := range []struct {
			selector simnode.Selector
			want     string
		}{
			{simnode.Commands("select").Nth(3), "..x."},
			{simnode.Commands("select").Session(b.PgConn().PID()), ".x.."},
			{simnode.Commands("select").Application("billing").Nth(2), "...x"},
			{simnode.Named("GetOrder"), "..x."},
			{simnode.Named("GetOrderLines").Nth(2), ".x.."},
			{simnode.Named("Get").Optional(), "...."},
		} {
			undo := armed(t)(sim.Fail(c.selector, "53100", 1))
			got := stateOf(a, lines, mode) + "," + stateOf(b, lines, mode) + "," + stateOf(a, get, mode) + "," + stateOf(b, get, mode) + ","
			assert.Equal(t, c.want, strings.NewReplacer("53100,", "x", ",", ".").Replace(got), "%s: %v", name, c.selector)
			undo()
		}
	}
}

func commitsAreChosen(t *testing.T, sim *simnode.Sim) {
	id := 0
	insert := func(name string) string {
		id++
		return fmt.Sprintf("-- name: %s :exec\ninsert into t values (%d)", name, id)
	}
	for _, mode := range protocols {
		a, b := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		run := func(conn *pgx.Conn, statements ...string) (states string) {
			for _, statement := range statements {
				states += stateOf(conn, statement, mode)
			}
			return states
		}
		armed(t)(sim.Fail(simnode.Commits().Nth(2), "40001", 1))
		require.Equal(t, []string{"", "40001", ""}, []string{run(a, insert("A"), "select 1"), run(b, insert("A")), run(a, insert("A"))})

		armed(t)(sim.Fail(simnode.Commits().Session(b.PgConn().PID()), "40001", 1))
		require.Equal(t, []string{"", "40001"}, []string{run(a, insert("A")), run(b, insert("A"))})

		armed(t)(sim.CutAfter(simnode.Named("Charge").Commits(), 1))
		require.Empty(t, run(a, "begin", insert("Charge"), "rollback", insert("Log")), "it was rolled back")
		require.Empty(t, run(a, "-- name: Charge :one\nselect 1", insert("Log")), "it was a transaction of its own")
		require.Empty(t, run(a, "begin", insert("Charge"), "savepoint s", "rollback to s"))
		require.Empty(t, run(b, insert("Log")), "another session")
		require.Empty(t, run(a, insert("Log")))
		require.Equal(t, "cut", run(a, "commit"))
		require.Equal(t, "1", simbed.Value(t, b, fmt.Sprint("select count(*) from t where id = ", id)))

		armed(t)(sim.CutBefore(simnode.Named("Charge").Commits(), 1))
		require.Equal(t, "cut", run(b, insert("Charge")), "autocommit")
	}
}

func cutWithinAResult(t *testing.T, sim *simnode.Sim) {
	for name, mode := range protocols {
		for _, set := range []func(simnode.Selector, int, int) (simnode.Undo, error){sim.CutWithin, sim.Node(2).CutWithin} {
			armed(t)(set(simnode.Commands("select"), 2, 1))
			rows, _ := simbed.Connect(t, sim, 2).Query(t.Context(), "select generate_series(1, 5)", mode)
			got := 0
			for rows.Next() {
				got++
			}
			require.Equal(t, 2, got, name)
			require.Equal(t, "", simbed.CodeOf(rows.Err()))
			require.Error(t, rows.Err())
		}
	}
}

func faultsTakeTurns(t *testing.T, sim *simnode.Sim) {
	conn := simbed.Connect(t, sim, 1)
	armed(t)(sim.Fail(simnode.Tables("t"), "53100", 1))
	armed(t)(sim.Node(1).Fail(simnode.Tables("t"), "40P01", 1))
	armed(t)(sim.DropCommitReply(simnode.BeforeCommit, 1))
	armed(t)(sim.RejectCommits(1))
	for _, want := range []string{"53100", "40P01", "40001", "cut"} {
		require.Equal(t, want, stateOf(conn, "insert into t values (1)"))
	}
}

func TestFaultReachesANodeThatIsAddedLater(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		armed(t)(sim.RejectCommits(1))
		added, err := sim.AddNode(t.Context())
		require.NoError(t, err)
		require.Equal(t, "40001", stateOf(simbed.Connect(t, sim, added.Number()), "update t set n = 1"))
	})
}

// TestLostCommitChargesTwiceInEveryRun retries a charge after any error, whichever node the driver takes.
func TestLostCommitChargesTwiceInEveryRun(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		truth, twice, nodes := simbed.Connect(t, sim, 1), 0, map[string]bool{}
		simbed.Exec(t, truth, "create table charges (run int)")
		for run := range 60 {
			cfg, err := driver.ParseConfig(sim.DSN())
			require.NoError(t, err)
			cfg.Seed, cfg.DialFunc = uint64(run+1), sim.Dial
			db := sql.OpenDB(driver.NewConnector(cfg))
			require.NoError(t, db.PingContext(t.Context()))
			armed(t)(sim.DropCommitReply(simnode.AfterCommit, 1))
			if _, err := db.ExecContext(t.Context(), "insert into charges values ($1)", run); err != nil {
				_, err = db.ExecContext(t.Context(), "insert into charges values ($1)", run)
				require.NoError(t, err)
			}
			require.NoError(t, db.Close())
			if simbed.Ask(t, truth, fmt.Sprint("select count(*) from charges where run = ", run)) == 2 {
				twice++
			}
		}
		for _, e := range sim.Events() {
			if e.Kind == "cut" {
				nodes[e.Source] = true
			}
		}
		require.Equal(t, 60, twice)
		require.Greater(t, len(nodes), 1, "the driver has chosen among the nodes")
	})
}

// TestProbesUseUpNoFault lets the driver watch each kind of cluster while a fault waits for anything.
func TestProbesUseUpNoFault(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	check := func(t *testing.T, sim *simnode.Sim, inMemory bool, watch time.Duration, params ...string) {
		sim.RequireFired(t)
		var probed atomic.Int32
		defer sim.Intercept(hook.Set{After: func(hook.Statement, hook.Result) { probed.Add(1) }})()
		armed(t)(sim.Fail(simnode.Statements("%").Nth(3), "22012", 1)) // after the two SETs
		db := drivertest.OpenSim(t, sim, inMemory, params...)
		defer func() { require.NoError(t, db.Close()) }()
		require.NoError(t, db.PingContext(t.Context()))
		<-time.After(watch)
		require.Positive(t, probed.Load())
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		_, err = conn.ExecContext(t.Context(), "set lock_timeout = 5")
		require.NoError(t, err, "%v", sim.Events())
		require.NoError(t, conn.Close())                             // the driver resets the session
		_, err = db.ExecContext(t.Context(), "set lock_timeout = 7") // the driver reads the value back
		require.NoError(t, err, "%v", sim.Events())
		<-time.After(watch)
		require.NoError(t, db.PingContext(t.Context()))
		require.Zero(t, lastFault(sim).Hits, "%v", sim.Events())
		_, err = db.ExecContext(t.Context(), "select $1::int", 1)
		require.Equal(t, "22012", simbed.CodeOf(err))
	}
	for name, cfg := range map[string]simnode.Config{"writers": {}, "single writer": {SingleWriter: true}, "Aurora": {Aurora: true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg.InMemory = true
				check(t, simbed.Start(t, cfg), true, 6*time.Second, "discover=sql")
			})
		})
	}
	t.Run("PostgreSQL", func(t *testing.T) {
		check(t, simbed.Start(t, simnode.Config{Postgres: pgtest.Start(t, pgtest.Options{}).DSN()}), false, 0, "acquire_timeout=20s")
	})
}

func TestFaultThatAsksForProbesMeetsThem(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		armed(t)(sim.Fail(simnode.Statements("show simnode.%"), "53100", 1))
		require.Equal(t, "53100", stateOf(conn, "show simnode.role"))
		armed(t)(sim.Node(1).Fail(simnode.Statements("%"), "53100", 0))
		require.Equal(t, "53100", stateOf(conn, "show simnode.role"), "the node is sick")
		require.ErrorContains(t, sim.Unfired(), "only a driver's probes")
	})
}

func TestEndFaults(t *testing.T) {
	inBothModes(t, func(t *testing.T, sim *simnode.Sim) {
		armed(t)(sim.Fail(simnode.Statements("%"), "53100", 0))
		armed(t)(sim.Node(1).RejectCommits(9))
		armed(t)(sim.Node(1).Drain(t.Context()))
		first := armed(t)(sim.Node(3).SetMaxConnections(0))
		second := armed(t)(sim.Node(3).SetMaxConnections(1))
		first()
		second()
		sim.Node(2).SetReadOnly()
		sim.Node(2).Kill()
		sim.Node(3).Freeze()
		sim.Node(1).Isolate()
		armed(t)(sim.SetLoss(simnode.AtNode(1), simnode.AtNode(3), 1))
		if sim.Storage() != nil {
			require.NoError(t, sim.Node(1).SetLag(time.Hour))
			armed(t)(sim.StopAZ(1))
			armed(t)(sim.StopStorage(2))
			armed(t)(sim.SlowStorage(3, time.Hour))
			armed(t)(sim.KillHead(2))
			armed(t)(sim.FreezeHead(3))
		}
		require.NoError(t, sim.EndFaults(t.Context()))
		for _, f := range sim.Injections() {
			assert.False(t, f.Active, "%v", f)
		}
		for _, n := range sim.Nodes() {
			simbed.Exec(t, simbed.Connect(t, sim, n.Number()), "insert into t values ($1)", n.Number())
		}
		for _, n := range sim.Storage() {
			assert.True(t, n.Running)
		}
		for _, h := range sim.Heads() {
			assert.Equal(t, simnode.StateRunning, h.State)
		}
	})
}

func TestInjectionsFollowTheNode(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		active := func() (kinds []string) {
			for _, f := range sim.Injections() {
				if f.Active {
					kinds = append(kinds, f.Kind)
				}
			}
			return kinds
		}
		n := sim.Node(2)
		require.NoError(t, n.SetLag(time.Second))
		n.Freeze()
		n.Isolate()
		require.Equal(t, []string{"set_lag", "freeze", "isolate"}, active())
		n.Kill()
		sim.Heal()
		require.Equal(t, []string{"kill"}, active())
		require.Equal(t, "fault 4: node 2 is killed (1 hit, active)", lastFault(sim).String())
		require.NoError(t, n.Start())
		require.Empty(t, active())
		for range 3000 {
			n.Reset()
		}
		require.Less(t, len(sim.Injections()), 2002)
	})
}

func TestPlanWithoutKindsHasAll(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	plan := simnode.Plan(20*time.Second, 3, 1)
	var kinds []simnode.FaultKind
	for _, f := range plan {
		kinds = append(kinds, f.Kind)
	}
	require.Equal(t, append(append(simnode.AllFaults(), simnode.StorageFaults()...), simnode.FaultAddNode), kinds)
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		schedule, err := simnode.NewSchedule(sim, plan)
		require.NoError(t, err)
		schedule.Play(t.Context())
		require.NoError(t, sim.Unfired(), "a schedule's faults need not fire")
		simbed.Ready(t, sim)
		simbed.Exec(t, simbed.Connect(t, sim, 1), "update t set n = 1")
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		sim, _ := overPostgres(t)
		schedule, err := simnode.NewSchedule(sim, plan)
		require.NoError(t, err)
		require.Len(t, schedule.Faults(), len(simnode.AllFaults())+1)
		_, err = simnode.NewSchedule(sim, simnode.Plan(time.Second, 3, 1, simnode.FaultKillHead))
		require.ErrorIs(t, err, simnode.ErrNotSimulated)
	})
}
