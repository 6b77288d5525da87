package simnode_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

const activeKinds = "select coalesce(string_agg(kind, ' ' order by id), '') from simnode.faults where active"

func TestFaultsBySQL(t *testing.T) {
	casesInBothModes(t, map[string]func(*testing.T, *simnode.Sim){
		"kill and heal": killAndHealBySQL, "lost reply": loseCommitReplyBySQL, "selectors": selectorsBySQL, "own node": ownNodeBySQL,
		"transactions": steeringInTransactions, "refusals": steeringRefuses,
		"no trace": steeringLeavesNoTrace, "driver": steeringByTheDriver, "among other commands": steeringAmongCommands,
	})
}

func killAndHealBySQL(t *testing.T, sim *simnode.Sim) {
	conn := simbed.Connect(t, sim, 1)
	for name, mode := range protocols {
		down := func() []int {
			rows, _ := conn.Query(t.Context(), `select n.node from "simnode".nodes n where state = $1 order by node desc`, mode, "killed")
			nodes, err := pgx.CollectRows(rows, pgx.RowTo[int])
			require.NoError(t, err, name)
			return nodes
		}
		simbed.Exec(t, conn, "select simnode.kill($1)", mode, 2)
		simbed.Exec(t, conn, "SELECT SimNode.Kill(node => $1::int + 1)", mode, 2)
		require.Equal(t, simnode.StateKilled, sim.Node(2).Status().State)
		require.Equal(t, []int{3, 2}, down())
		simbed.Exec(t, conn, "select simnode.heal()", mode)
		require.Empty(t, down())
		require.NoError(t, sim.Node(2).Status().Err)
	}
}

func loseCommitReplyBySQL(t *testing.T, sim *simnode.Sim) {
	admin, id := simbed.Connect(t, sim, 1), 0
	for _, mode := range protocols {
		id++
		simbed.Exec(t, admin, "select simnode.lose_commit_reply()", mode)
		simbed.Exec(t, admin, "select simnode.fail('select%', '53100', times => 0)", mode)
		simbed.Exec(t, admin, "select simnode.undo(id) from simnode.faults where active and kind = 'fail'", mode)
		require.Equal(t, "lose_commit_reply", simbed.Value(t, admin, activeKinds))
		require.Equal(t, "cut", stateOf(simbed.Connect(t, sim, id), "insert into t values ($1)", mode, id))
		require.Equal(t, fmt.Sprint(id), simbed.Value(t, admin, "select count(*) from t"))
		require.Equal(t, "1 false", simbed.Value(t, admin, "select hits || ' ' || active from simnode.faults where kind like 'lose%' order by id desc limit 1"))
	}
	require.Equal(t, "cut", stateOf(admin, "select simnode.lose_commit_reply(committed => false); insert into t values (9)"))
	require.Equal(t, "3", simbed.Value(t, simbed.Connect(t, sim, 1), "select count(*) from t"))
}

func selectorsBySQL(t *testing.T, sim *simnode.Sim) {
	admin := simbed.Connect(t, sim, 1)
	for call, want := range map[string]string{
		"fail('insert%', '53100', nth => 2)":                  ",53100",
		"fail(table_name => 't', node => 3)":                  ",",
		"cut_before(query_name => 'Add', nth => 2)":           ",cut",
		"cut_after('insert%', nth => 2, commits => true)":     ",cut",
		"cut_within('insert%', 0, nth => 2)":                  ",cut",
		"delay('insert%', '1 microsecond')":                   ",",
		"reject_commits(2, application_name => 'billing')":    "40001,40001",
		"reject_commits(query_name => 'Add', node => 2)":      "40001,",
		"reject_commits(pid => 1)":                            ",",
		"fail(sqlstate => '40P01', times => 0, share => 1.0)": "40P01,40P01",
		"set_read_only(2)":                                    "25006,25006",
	} {
		conn := connectTo(t, toNode(sim, 2)+"&application_name=billing")
		simbed.Exec(t, admin, "select simnode."+call)
		const add = "-- name: Add :exec\ninsert into t values (1) on conflict (id) do update set id = 1"
		assert.Equal(t, want, stateOf(conn, add)+","+stateOf(conn, add), call)
		if conn.IsClosed() {
			conn = admin
		}
		simbed.Exec(t, conn, "select simnode.heal()")
	}
}

func ownNodeBySQL(t *testing.T, sim *simnode.Sim) {
	other := simbed.Connect(t, sim, 1)
	for _, mode := range []pgx.QueryExecMode{pgx.QueryExecModeSimpleProtocol, pgx.QueryExecModeCacheStatement} {
		for call, want := range map[string]string{
			"kill": "kill", "freeze": "freeze", "isolate": "isolate", "drain": "drain", "reset": "", "partition": "partition",
		} {
			simbed.Exec(t, simbed.Connect(t, sim, 2), "select simnode."+call+"($1::int)", mode, 2)
			require.Equal(t, want, simbed.Value(t, other, activeKinds))
			simbed.Exec(t, other, "select simnode.heal()")
		}
	}
}

func steeringInTransactions(t *testing.T, sim *simnode.Sim) {
	conn := simbed.Connect(t, sim, 1)
	for _, mode := range protocols {
		simbed.Exec(t, conn, "begin; insert into t values (1)")
		simbed.Exec(t, conn, "select simnode.reject_commits()", mode)
		require.Equal(t, "40001", stateOf(conn, "commit"))

		simbed.Exec(t, conn, "begin")
		require.Equal(t, "22023", stateOf(conn, "select simnode.kill($1)", mode, 9))
		require.Equal(t, "25P02", stateOf(conn, "select 1"))
		require.Equal(t, "25P02", stateOf(conn, "select simnode.heal()", mode))
		simbed.Exec(t, conn, "rollback")
		require.NoError(t, conn.DeallocateAll(t.Context()))
	}
	for id, judged := range []bool{false, true} {
		if judged {
			defer armed(t)(sim.CutAfter(simnode.Commits().Nth(99), 1))()
		}
		batch, nodes, rows := new(pgx.Batch), 0, 0
		batch.Queue("insert into t values ($1)", id)
		batch.Queue("select count(*) from simnode.nodes").QueryRow(func(r pgx.Row) error { return r.Scan(&nodes) })
		batch.Queue("select count(*) from t").QueryRow(func(r pgx.Row) error { return r.Scan(&rows) })
		require.NoError(t, conn.SendBatch(t.Context(), batch).Close())
		require.Equal(t, []int{3, id + 1}, []int{nodes, rows})

		for want, statements := range map[string][]string{
			"22023": {"select 1", "select simnode.kill(9)", "insert into t values (9)"},
			"23505": {"insert into t values (0)", "select simnode.kill(2)", "insert into t values (9)"},
		} {
			batch = new(pgx.Batch)
			for _, statement := range statements {
				batch.Queue(statement)
			}
			require.Equal(t, want, simbed.CodeOf(conn.SendBatch(t.Context(), batch).Close()))
			require.Equal(t, "0", simbed.Value(t, conn, "select count(*) from t where id = 9"))
			require.Equal(t, simnode.StateRunning, sim.Node(2).Status().State)
		}
	}
}

func steeringAmongCommands(t *testing.T, sim *simnode.Sim) {
	for _, judged := range []bool{false, true} {
		conn := simbed.Connect(t, sim, 1)
		if simbed.Exec(t, conn, "delete from t"); judged {
			armed(t)(sim.CutAfter(simnode.Commits().Nth(99), 1))
		}
		results, err := conn.PgConn().Exec(t.Context(),
			"insert into t values (1); table simnode.nodes; select simnode.thaw(2);; table t; select 1; select simnode.thaw(2) -- end").ReadAll()
		require.NoError(t, err)
		var tags []string
		for _, r := range results {
			tags = append(tags, r.CommandTag.String())
		}
		require.Equal(t, []string{"INSERT 0 1", "SELECT 3", "SELECT 1", "SELECT 1", "SELECT 1", "SELECT 1"}, tags)
		require.Equal(t, "23505", stateOf(conn, "insert into t values (1); select simnode.kill(2)"))
		require.Equal(t, "40001", stateOf(conn, "begin; insert into t values (2); select simnode.reject_commits(); commit"))
		require.Equal(t, "40001", stateOf(conn, "select simnode.reject_commits(); insert into t values (2); select simnode.kill(2)"))
		require.Equal(t, "1", simbed.Value(t, conn, "select count(*) from t"))

		_, err = conn.Prepare(t.Context(), "pdo_1", "table simnode.nodes")
		require.NoError(t, err)
		simbed.Exec(t, conn, "DEALLOCATE pdo_1")
		require.Equal(t, "26000", stateOf(conn, "DEALLOCATE pdo_1"))

		require.Equal(t, "cut", stateOf(conn, "select simnode.cut_after('insert%'); insert into t values (3); select simnode.kill(2)"))
		require.Equal(t, simnode.StateRunning, sim.Node(2).Status().State)
	}
}

func steeringRefuses(t *testing.T, sim *simnode.Sim) {
	conn := simbed.Connect(t, sim, 1)
	for sql, want := range map[string]string{
		"select simnode.kill(4)":                                 "22023 there is no node 4, the nodes are 1, 2, 3",
		"select simnode.kill(99999999999)":                       "22023 the argument node is 99999999999",
		"select simnode.kill(null)":                              "22004 the argument node of simnode.kill is null",
		"select simnode.kill('two')":                             "22P02 invalid input syntax",
		"select simnode.kil(2)":                                  "42883 function simnode.kil(integer) does not exist",
		"select simnode.fail('%', 'x')":                          `22023 SQLSTATE "x"`,
		"select simnode.fail('%', table_name => 't')":            "22023 only one of",
		"select simnode.delay('%', '-1s')":                       "22023 the argument wait must be between 0 and a year, got -1 seconds",
		"select simnode.lose_commit_reply(0)":                    "22023 the number of commit replies to drop must be at least 1, got 0",
		"select simnode.set_loss(1, 'clients', 'NaN')":           "22023 the argument share",
		"select simnode.partition('1', 'moon')":                  `22023 there is no place "moon"`,
		"select simnode.undo(0)":                                 "22023 there is no fault 0",
		"select * from simnode.nodes, t":                         "42P01",
		"select * into x from simnode.nodes":                     "25006",
		"select set_config('call.99', '', true), simnode.heal()": "0A000",
	} {
		_, err := conn.Exec(t.Context(), sql)
		code, message, _ := strings.Cut(want, " ")
		assert.Contains(t, simbed.ServerError(t, err, code).Message, message, sql)
	}
	require.Equal(t, "simnode.kill(2)", simbed.Value(t, conn, "select 'simnode.kill(2)' -- simnode.kill(2)"))
	if sim.Storage() == nil {
		require.Equal(t, "0A000", stateOf(conn, "select simnode.stop_az(1)"))
		require.Equal(t, "0", simbed.Value(t, conn, "select count(*) from simnode.storage"))
	}

	simbed.Exec(t, conn, "create role clerk")
	simbed.Exec(t, conn, "select simnode.thaw($1)", 2)
	simbed.Exec(t, conn, "set role clerk")
	for _, mode := range protocols {
		assert.Equal(t, "42501", stateOf(conn, "select simnode.thaw($1)", mode, 2))
		assert.Equal(t, "42501", stateOf(conn, "table simnode.faults", mode))
	}
	simbed.Exec(t, conn, "reset role; select simnode.thaw(2)")
	assert.Equal(t, "42501", stateOf(conn, "set role clerk; select simnode.kill(2)"))
	simbed.Exec(t, conn, "reset role")
	require.Empty(t, simbed.Value(t, conn, activeKinds))
}

func steeringLeavesNoTrace(t *testing.T, sim *simnode.Sim) {
	simbed.Exec(t, simbed.Connect(t, sim, 1), "create database other")
	conn := connectTo(t, strings.Replace(toNode(sim, 1), "/postgres?", "/other?", 1))
	require.Equal(t, "3", simbed.Value(t, conn, "select count(*) from simnode.nodes where ready"))
	require.Equal(t, "other 0 0", simbed.Value(t, conn, "select current_database() || ' ' || "+
		"(select count(*) from pg_namespace where nspname = 'simnode') || ' ' || (select count(*) from pg_proc where proname = 'heal')"))
}

func steeringByTheDriver(t *testing.T, sim *simnode.Sim) {
	longtest.NeedsRealTime(t) // the simulator listens on TCP
	for _, mode := range drivertest.ExecModes {
		db := drivertest.OpenSim(t, sim, false, "default_query_exec_mode="+mode, "acquire_timeout=20s")
		_, err := db.ExecContext(t.Context(), "select simnode.reject_commits($1)", 1)
		require.NoError(t, err, mode)
		var active string
		require.NoError(t, db.QueryRowContext(t.Context(), activeKinds).Scan(&active))
		require.Equal(t, "reject_commits", active, mode)
		_, err = db.ExecContext(t.Context(), "select simnode.heal()")
		require.NoError(t, err, mode)
		require.NoError(t, db.Close())
	}
}

// TestEachFaultHasAFunction sets all at once, so that heal comes to a node that can't even read.
func TestEachFaultHasAFunction(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		require.Equal(t, "4", simbed.Value(t, conn, "select simnode.add_node()"))
		simbed.Exec(t, conn, "select simnode.remove_node(4), simnode.replace_storage(6)")
		simbed.Exec(t, simbed.Connect(t, sim, 3), "select simnode.kill(3)") // the answer outlives the node
		var kinds []string
		for _, call := range []string{
			"set_lag(2, '1s')", "set_max_connections(2, 0)", "freeze(2)", "isolate(2)", "partition(array[1], array[2, 3])",
			"partition_one_way('storage 2, head 1', 1)", "set_latency(1, 2, '5ms', jitter => '1ms')", "set_loss('{\"1\",2}', 'storage', 0.5)",
			"kill_head()", "freeze_head(2)", "isolate_head(3)", "stop_storage(1)", "stop_az(2)", "stop_az(3)",
			"slow_storage(4, '1s')", "fail_storage(4, 1)",
		} {
			simbed.Exec(t, conn, "select simnode."+call)
			kinds = append(kinds, call[:strings.Index(call, "(")])
		}
		require.Equal(t, "kill "+strings.Join(kinds, " "), simbed.Value(t, conn, activeKinds))
		require.Equal(t, "4", simbed.Value(t, conn, "select node from simnode.storage where running"))
		require.Equal(t, "killed frozen running", simbed.Value(t, conn, "select string_agg(state, ' ' order by head) from simnode.heads"))
		<-time.After(time.Second)
		require.Equal(t, "57P03", stateOf(conn, "select n from t"))
		simbed.Exec(t, simbed.Connect(t, sim, 1), "select simnode.heal()")
		simbed.Exec(t, conn, "update t set n = 1")

		simbed.Exec(t, simbed.Connect(t, sim, 3), "select simnode.remove_node(3)")
		<-time.After(2 * time.Second)
		require.Equal(t, "2", simbed.Value(t, conn, "select count(*) from simnode.nodes"))
		require.ErrorIs(t, sim.Node(3).Start(), simnode.ErrRemoved)
	})
}

func TestCloseEndsACallBySQL(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		simbed.Connect(t, sim, 2)
		time.AfterFunc(100*time.Millisecond, func() { assert.NoError(t, sim.Close()) })
		_, err := conn.Exec(context.Background(), "select simnode.remove_node(2)")
		require.Error(t, err)
	})
}

func TestNodesKillEachOtherBySQL(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		var both sync.WaitGroup
		for i, conn := range []*pgx.Conn{simbed.Connect(t, sim, 2), simbed.Connect(t, sim, 3)} {
			both.Go(func() { stateOf(conn, "select simnode.kill($1)", 3-i) }) // ends with the answer or the node
		}
		both.Wait()
		synctest.Wait()
		simbed.Exec(t, simbed.Connect(t, sim, 1), "select simnode.start(2), simnode.start(3)")
		simbed.Exec(t, simbed.Connect(t, sim, 2), "select simnode.kill(node) from simnode.nodes")
		synctest.Wait()
		for _, n := range sim.Nodes() {
			require.Equal(t, simnode.StateKilled, n.Status().State)
		}
	})
}

func TestAChangeOfMembersBySQLDoesNotWaitForAnOutage(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		refused := func(call, cause string) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := conn.Exec(ctx, "select simnode."+call)
			require.ErrorContains(t, err, cause)
			require.ErrorContains(t, err, "55000")
		}
		simbed.Exec(t, conn, "select simnode.freeze(2), simnode.kill(3)")
		refused("add_node()", "majority")
		<-time.After(time.Second)
		simbed.Exec(t, conn, "select simnode.thaw(2), simnode.add_node()") // node 1 hasn't heard node 2 yet

		simbed.Exec(t, conn, "select simnode.stop_az(1), simnode.stop_az(2)")
		refused("add_node()", "2 of 6 storage nodes")
		refused("remove_node(2)", "2 of 6 storage nodes")
	})
}
