package simnode_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// readAsOf makes the statements with the comment "old" read at the present end of the log.
func readAsOf(sim *simnode.Sim, detailed bool) simnode.Undo {
	lsn := sim.LogLength()
	return sim.Intercept(hook.Set{Detailed: detailed, Before: func(_ context.Context, s hook.Statement) hook.Action {
		if strings.Contains(s.SQL, "/* old */") {
			return hook.Action{AsOf: lsn}
		}
		return hook.Action{}
	}})
}

func TestAsOfReadsAnOlderState(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		writer, reader := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, writer, "create function volatile_sum() returns int language plpgsql as 'begin return (select sum(n) from t); end'")
		readAsOf(sim, true)
		for range 5 {
			simbed.Exec(t, writer, "update t set n = n + 1")
		}
		simbed.Exec(t, writer, "insert into t values (2, 10); create table later()")
		for _, isolation := range []string{"read committed", "repeatable read"} {
			simbed.Exec(t, reader, "set default_transaction_isolation = '"+isolation+"'")
			for _, sql := range []string{"select sum(n) from t", "select volatile_sum()"} {
				require.Equal(t, "0", simbed.Value(t, reader, sql+" /* old */"))
				require.Equal(t, 15, simbed.Ask(t, reader, sql))
				require.Equal(t, 0, simbed.Ask(t, reader, sql+" /* old */"))
				simbed.Exec(t, reader, "begin read only /* old */")
				require.Equal(t, 0, simbed.Ask(t, reader, sql))
				require.Equal(t, "0", simbed.Value(t, reader, sql))
				simbed.Exec(t, reader, "commit")
				require.Equal(t, "15", simbed.Value(t, reader, sql))
			}
		}
		simbed.Fails(t, reader, "42P01", "select from later /* old */")
		simbed.Exec(t, reader, "select from later")

		simbed.Exec(t, reader, "reset all")
		batch := new(pgx.Batch)
		var old, now int
		batch.Queue("select sum(n) from t /* old */").QueryRow(func(r pgx.Row) error { return r.Scan(&old) })
		batch.Queue("select sum(n) from t").QueryRow(func(r pgx.Row) error { return r.Scan(&now) })
		require.NoError(t, reader.SendBatch(t.Context(), batch).Close())
		require.Equal(t, []int{0, 15}, []int{old, now})
	})
}

func TestAsOfLosesNoWrite(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		readAsOf(sim, true)
		simbed.Exec(t, conn, "update t set n = n + 1; insert into t values (2, 2)")
		virtualtime.Sleep(time.Second) // the nodes would have forgotten that commit
		simbed.Fails(t, conn, "40001", "update t set n = n + 1 /* old */")
		simbed.Fails(t, conn, "40001", "insert into t values (2, 0) /* old */")
		simbed.Fails(t, conn, "40001", "alter table t alter n type bigint /* old */")
		require.Equal(t, []string{"t 1|1", "t 2|2"}, dumpedRows(t, sim))
	})
}

func TestAsOfOnARestartedNode(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		sim.Intercept(hook.Set{Detailed: true})
		sim.Node(2).Kill()()
		simbed.Ready(t, sim)
		virtualtime.Sleep(time.Second)
		conn := simbed.Connect(t, sim, 2)
		readAsOf(sim, false)
		simbed.Exec(t, conn, "update t set n = 1")
		simbed.Exec(t, conn, "update t set n = 2")
		require.Equal(t, 0, simbed.Ask(t, conn, "select n from t /* old */"))
	})
}

func TestAsOfIsRefusedWhereItCannotWork(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		readAsOf(sim, false)
		simbed.Fails(t, conn, "55000", "select 1 /* old */")
		sim.Intercept(hook.Set{Detailed: true})
		simbed.Exec(t, conn, "begin")
		simbed.Fails(t, conn, "25001", "select 1 /* old */")
	})
}
