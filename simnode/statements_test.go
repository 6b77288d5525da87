package simnode_test

import (
	"context"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

// inBothModes runs a test on the simulated storage and in front of PostgreSQL, with the
// table t (id int primary key).
func inBothModes(t *testing.T, run func(t *testing.T, sim *simnode.Sim)) {
	t.Run("simulated", func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{})
		simbed.Exec(t, simbed.Connect(t, sim, 1), "create table t (id int primary key)")
		run(t, sim)
	})
	t.Run("PostgreSQL", func(t *testing.T) {
		longtest.SkipBelow(t, longtest.Full)
		sim := simbed.Start(t, simnode.Config{Postgres: pgtest.Start(t, pgtest.Options{}).DSN()})
		simbed.Exec(t, simbed.Connect(t, sim, 1), "create table t (id int primary key)")
		run(t, sim)
	})
}

// protocols are the ways in which a statement can come.
var protocols = map[string]pgx.QueryExecMode{
	"simple": pgx.QueryExecModeSimpleProtocol, "prepared": pgx.QueryExecModeCacheStatement, "unnamed": pgx.QueryExecModeExec,
}

// TestStatementFaults lets statements fail, wait and lose their connection.
func TestStatementFaults(t *testing.T) {
	inBothModes(t, func(t *testing.T, sim *simnode.Sim) {
		id, truth := 0, simbed.Connect(t, sim, 2)
		there := func() bool {
			var n int
			require.NoError(t, truth.QueryRow(t.Context(), "select count(*) from t where id = $1", id).Scan(&n))
			return n == 1
		}
		for name, mode := range protocols {
			t.Run(name, func(t *testing.T) {
				conn := simbed.Connect(t, sim, 1)
				insert := func() error {
					id++
					_, err := conn.Exec(t.Context(), "/* a note */ insert  into T\n(id) values ($1)", mode, id)
					return err
				}
				require.NoError(t, insert(), "nothing is armed")

				_, err := sim.Node(1).Fail(simnode.Statements("INSERT INTO t (id) %"), "53100", 2)
				require.NoError(t, err)
				require.Equal(t, "53100", simbed.CodeOf(insert()))
				require.False(t, there())
				_, err = conn.Exec(t.Context(), "begin")
				require.NoError(t, err)
				require.Equal(t, "53100", simbed.CodeOf(insert()))
				_, err = conn.Exec(t.Context(), "select 1")
				require.Equal(t, "25P02", simbed.CodeOf(err), "the transaction has failed")
				_, err = conn.Exec(t.Context(), "rollback")
				require.NoError(t, err)
				require.NoError(t, insert(), "two statements have failed")

				undo, err := sim.Node(1).Delay(simnode.Commands("insert into"), 50*time.Millisecond, 0)
				require.NoError(t, err)
				began := time.Now()
				require.NoError(t, insert())
				require.GreaterOrEqual(t, time.Since(began), 50*time.Millisecond)
				undo()

				_, err = sim.Node(1).CutBefore(simnode.Tables("t"), 1)
				require.NoError(t, err)
				requireSilence(t, conn, insert())
				require.False(t, there())

				conn = simbed.Connect(t, sim, 1)
				_, err = sim.Node(1).CutAfter(simnode.Tables("t"), 1)
				require.NoError(t, err)
				requireSilence(t, conn, insert())
				require.True(t, there())

				conn = simbed.Connect(t, sim, 1)
				_, err = sim.Node(1).Fail(simnode.Tables("t"), "57P01", 1)
				require.NoError(t, err)
				require.Equal(t, "57P01", simbed.CodeOf(insert()))
				require.Error(t, conn.Ping(t.Context()), "the session has ended")
			})
		}
	})
}

// TestRejectCommits ends commits that write something with 40001.
func TestRejectCommits(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	inBothModes(t, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		_, err := sim.Node(1).RejectCommits(2)
		require.NoError(t, err)
		simbed.Exec(t, conn, "select count(*) from t")
		_, err = conn.Exec(t.Context(), "insert into t values (1)")
		require.Equal(t, "40001", simbed.CodeOf(err))
		err = pgx.BeginFunc(t.Context(), conn, func(tx pgx.Tx) error {
			_, err := tx.Exec(t.Context(), "insert into t values (1)")
			require.NoError(t, err)
			return err
		})
		require.Equal(t, "40001", simbed.CodeOf(err))
		simbed.Exec(t, conn, "insert into t values (1)")
	})
}

// TestShareOfStatements draws the same statements from the same seed.
func TestShareOfStatements(t *testing.T) {
	draw := func() (failed []int) {
		sim := simbed.Start(t, simnode.Config{Seed: 7})
		conn := simbed.Connect(t, sim, 1)
		_, err := sim.Node(1).Fail(simnode.Statements("select%").Share(0.3), "53100", 0)
		require.NoError(t, err)
		for i := range 100 {
			if _, err := conn.Exec(context.Background(), "select 1"); err != nil {
				failed = append(failed, i)
			}
		}
		return failed
	}
	failed := draw()
	require.InDelta(t, 30, len(failed), 15)
	require.Equal(t, failed, draw())
}

func TestStatementFaultsRefuseNonsense(t *testing.T) {
	n := simbed.Start(t, simnode.Config{}).Node(1)
	all := simnode.Statements("%")
	for want, try := range map[string]func() (simnode.Undo, error){
		`SQLSTATE "5310"`:                             func() (simnode.Undo, error) { return n.Fail(all, "5310", 1) },
		`SQLSTATE "00000"`:                            func() (simnode.Undo, error) { return n.Fail(all, "00000", 1) },
		"empty Selector":                              func() (simnode.Undo, error) { return n.CutAfter(simnode.Selector{}, 1) },
		"between 0 and 1, got 2":                      func() (simnode.Undo, error) { return n.CutBefore(all.Share(2), 1) },
		"or 0 for all statements, got -1":             func() (simnode.Undo, error) { return n.CutBefore(all, -1) },
		"delay must be positive, got 0s":              func() (simnode.Undo, error) { return n.Delay(all, 0, 1) },
		"commits to reject must be at least 1, got 0": func() (simnode.Undo, error) { return n.RejectCommits(0) },
	} {
		_, err := try()
		require.ErrorContains(t, err, want)
	}
}

func TestSelectorsReadSQL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim := simbed.Start(t, simnode.Config{InMemory: true})
		conn := simbed.Connect(t, sim, 1)
		for _, c := range []struct {
			selector  simnode.Selector
			sql, want string
		}{
			{simnode.Commands("select"), "/* a /* b */ c */ select", "53100"},
			{simnode.Tables("t"), "select $$--$$ as t", "53100"},
			{simnode.Tables("t"), `select e'\'--' as t`, "53100"},
			{simnode.Tables("t"), "select 1 as été", ""},
			{simnode.Statements(`select 5 \% 2`), "select 5 % 2", "53100"},
			{simnode.Statements(`select 5 \% 2`), "select 5 + 2", ""},
			{simnode.Statements("%begin end%"), "do $a$ begin -- nothing\n end $a$", "53100"},
		} {
			undo, err := sim.Node(1).Fail(c.selector, "53100", 1)
			require.NoError(t, err)
			_, err = conn.Exec(t.Context(), c.sql)
			assert.Equal(t, c.want, simbed.SQLState(err), c.sql)
			undo()
		}
		for _, share := range []float64{-0.5, math.NaN()} {
			_, err := sim.Node(1).Fail(simnode.Tables("t").Share(share), "53100", 1)
			assert.ErrorContains(t, err, "share must be between 0 and 1")
		}
	})
}
