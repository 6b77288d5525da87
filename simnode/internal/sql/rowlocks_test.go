package sql_test

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
	"github.com/anywriter/anywriter/sqltest/pgdiff"
)

// On one node, each strength of a row lock waits for what it waits for in PostgreSQL.
func TestStrengthsOfRowLocks(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	ways := []string{
		"select id from t for key share", "select id from t for share", "select id from t for no key update",
		"select id from t for update", "update t set n = 1", "update t set u = 2", "update t set id = 2", "delete from t",
		"update t set n = 1; select id from t for update",
	}
	var steps []pgdiff.Step
	for _, key := range []string{"primary key", ""} {
		steps = append(steps, pgdiff.Step{
			SQL: "drop table if exists t; create table t (id int " + key + ", u int unique, n int); insert into t values (1, 1)",
		})
		for _, held := range ways {
			steps = append(steps, pgdiff.Step{SQL: "begin; " + held})
			for _, asked := range ways {
				steps = append(steps,
					pgdiff.Step{Session: "other", SQL: "begin; set local lock_timeout = 2; " + asked + " -- beside " + held},
					pgdiff.Step{Session: "other", SQL: "rollback"})
			}
			steps = append(steps, pgdiff.Step{SQL: "rollback"})
		}
	}
	want, got := outcomes(t, referee(t), steps)
	for _, d := range pgdiff.Compare(steps, levelled(want), levelled(got), pgdiff.Options{}) {
		t.Error(d)
	}
}

func TestKeyShareAcrossNodes(t *testing.T) {
	for other, want := range map[string]string{
		"update t set n = 1": "", "update t set id = 2": "40001", "delete from t": "40001",
		"select from t for no key update": "", "select from t for update": "40001",
	} {
		synctest.Test(t, func(t *testing.T) {
			sim := simbed.Start(t, simnode.Config{InMemory: true, ServerVersion: refereeVersion})
			conn := simbed.Connect(t, sim, 1)
			simbed.Exec(t, conn, "create table t (id int primary key, n int); insert into t values (1)")
			simbed.Exec(t, conn, "begin; select from t for key share; insert into t values (7)")
			simbed.Exec(t, simbed.Connect(t, sim, 2), other)
			_, err := conn.Exec(t.Context(), "commit")
			require.Equal(t, want, simbed.SQLState(err), other)
		})
	}
}

// A statement that has waited for a row doesn't take a new row with the same key for it.
func TestWaitForARowThatIsReplaced(t *testing.T) {
	const again = "delete from t; insert into t values (1, 5)"
	for _, c := range []struct{ first, waiting, want string }{
		{again, "update t set n = n + 1", "5"},
		{again, "delete from t", "5"},
		{again, "insert into t values (1) on conflict (id) do update set n = t.n + 1", "6"},
		{"update t set n = 3; " + again + "; update t set n = 4", "update t set n = n + 1", "4"},
		{"update t set n = 3; savepoint s; " + again + "; rollback to s", "update t set n = n + 1", "4"},
		{"select from t for key share; insert into t values (3, 3)", "update t set id = 2, n = 1", "4"},
	} {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			conn := simbed.Connect(t, sim, 1)
			simbed.Exec(t, conn, "begin; "+c.first)
			done := begun(simbed.Connect(t, sim, 1), c.waiting)
			simbed.Exec(t, conn, "commit")
			assert.NoError(t, done(), c)
			assert.Equal(t, c.want, simbed.Value(t, conn, "select coalesce(sum(n), -1) from t"), c)
		})
	}
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) { // by two transactions of another node
		conn, far := simbed.Connect(t, sim, 1), simbed.Connect(t, sim, 2)
		simbed.Exec(t, conn, "begin; select from t for update")
		done := begun(simbed.Connect(t, sim, 1), "update t set n = n + 1")
		simbed.Exec(t, far, "delete from t")
		simbed.Exec(t, far, "insert into t values (1, 5)")
		simbed.Exec(t, conn, "rollback")
		require.NoError(t, done())
		require.Equal(t, "5", simbed.Value(t, conn, "select n from t"))
	})
}

// A statement that has waited for the rows of a join sees the new versions of all of them.
func TestWaitForBothSidesOfAJoin(t *testing.T) {
	const locked = "(select t.id, u.n from t join u on t.n = u.n for update) s"
	for waiting, want := range map[string]string{
		"insert into sums select id, n from " + locked:                                                "12",
		"update sums set n = s.n from " + locked + " where sums.id = s.id":                            "5",
		"delete from sums using " + locked + " where sums.id = s.id":                                  "0",
		"merge into sums using " + locked + " on sums.id = s.id when matched then update set n = s.n": "5",
	} {
		simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
			conn := simbed.Connect(t, sim, 1)
			simbed.Exec(t, conn, "create table u as table t; create table sums as select 1 id, 7 n")
			simbed.Exec(t, conn, "begin; update t set n = 5; update u set n = 5")
			done := begun(simbed.Connect(t, sim, 1), waiting)
			simbed.Exec(t, conn, "commit")
			assert.NoError(t, done(), waiting)
			assert.Equal(t, want, simbed.Value(t, conn, "select coalesce(sum(n), 0) from sums"), waiting)
		})
	}
}
