package simnode_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestUnfiredListsTheNearestStatements(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		conn := simbed.Connect(t, sim, 1)
		simbed.Exec(t, conn, "create table orders (id int)")
		undo := armed(t)(sim.Fail(simnode.Statements("insert into oders%"), "53100", 1))
		for i := range 200 {
			if simbed.Exec(t, conn, fmt.Sprint("select ", i)); i == 100 {
				simbed.Exec(t, conn, "insert into t values (2)")
				simbed.Exec(t, conn, `INSERT INTO "orders"   values (1)`)
				simbed.Exec(t, conn, "delete from orders")
			}
		}
		undo()
		require.NoError(t, sim.Close())
		require.EqualError(t, sim.Unfired(), `simnode: fault 1 never fired: fail 53100: statements like insert into oders%
	It was undone.
	The nearest statements while it was set:
		INSERT INTO "orders" values (1)
		insert into t values (2)
		delete from orders
		select 199
		select 198
(if a fault need not fire, add Optional() to its Selector)`)
	})
}

func TestUnfiredSaysWhy(t *testing.T) {
	updates := simnode.Commands("update")
	for want, set := range map[string]func(*simnode.Sim) (simnode.Undo, error){
		"but on another node: 1.":            func(s *simnode.Sim) (simnode.Undo, error) { return s.Node(2).DropCommitReply(simnode.AfterCommit, 1) },
		"but in another session":             func(s *simnode.Sim) (simnode.Undo, error) { return s.CutAfter(updates.Application("x"), 1) },
		"only 1 time, and waits for match 3": func(s *simnode.Sim) (simnode.Undo, error) { return s.CutAfter(updates.Nth(3), 1) },
		"Chance spared 1 match":              func(s *simnode.Sim) (simnode.Undo, error) { return s.CutAfter(updates.Share(0), 1) },
		"must match the whole statement":     func(s *simnode.Sim) (simnode.Undo, error) { return s.CutAfter(simnode.Statements("update t"), 1) },
		"wrote nothing or didn't commit":     func(s *simnode.Sim) (simnode.Undo, error) { return s.CutAfter(simnode.Named("GetN").Commits(), 1) },
		"set:\n\t\t/* name: SetN */ update":  func(s *simnode.Sim) (simnode.Undo, error) { return s.CutAfter(simnode.Named("SetM"), 1) },
	} {
		simbed.Virtual(t, simnode.Config{Nodes: 2}, func(t *testing.T, sim *simnode.Sim) {
			conn := simbed.Connect(t, sim, 1)
			armed(t)(set(sim))
			assert.ErrorContains(t, sim.Unfired(), "No statement ran")
			simbed.Exec(t, conn, "-- name: SetN :exec\nupdate t set n = 1")
			simbed.Exec(t, conn, "-- name: GetN :one\nselect n from t")
			assert.ErrorContains(t, sim.Unfired(), want)
		})
	}
}

// recordedTest is a test whose end the caller decides.
type recordedTest struct {
	end    func()
	failed string
}

func (r *recordedTest) Helper()                           {}
func (r *recordedTest) Cleanup(end func())                { r.end = end }
func (r *recordedTest) Errorf(format string, args ...any) { r.failed = fmt.Sprintf(format, args...) }

func TestRequireFired(t *testing.T) {
	simbed.Virtual(t, simnode.Config{}, func(t *testing.T, sim *simnode.Sim) {
		var test recordedTest
		sim.RequireFired(&test)
		sim.Node(2).Kill()
		armed(t)(sim.CutBefore(simnode.Tables("nothing").Optional(), 1))
		armed(t)(sim.RejectCommits(5))
		require.Equal(t, "40001", stateOf(simbed.Connect(t, sim, 1), "update t set n = 1"))
		test.end()
		require.Empty(t, test.failed)
		armed(t)(sim.CutBefore(simnode.Tables("nothing"), 1))
		test.end()
		require.Contains(t, test.failed, "fault 4 never fired")
	})
}

func TestSelectorsRefuseNonsense(t *testing.T) {
	sim := simbed.Start(t, simnode.Config{Nodes: 1, InMemory: true})
	for want, try := range map[string]func() (simnode.Undo, error){
		"nth must be at least 1, got 0":                  func() (simnode.Undo, error) { return sim.CutAfter(simnode.Commits().Nth(0), 1) },
		"query is empty":                                 func() (simnode.Undo, error) { return sim.CutAfter(simnode.Named(""), 1) },
		"empty Selector":                                 func() (simnode.Undo, error) { return sim.CutAfter(simnode.Selector{}.Commits(), 1) },
		"rows before a cut must not be negative, got -1": func() (simnode.Undo, error) { return sim.CutWithin(simnode.Tables("\xff"), -1, 1) },
		"has no rows":                                    func() (simnode.Undo, error) { return sim.CutWithin(simnode.Commits(), 1, 1) },
		"replies to drop must be at least 1, got 0":      func() (simnode.Undo, error) { return sim.DropCommitReply(simnode.AfterCommit, 0) },
		"commits to reject must be at least 1, got 0":    func() (simnode.Undo, error) { return sim.RejectCommits(0) },
	} {
		_, err := try()
		assert.ErrorContains(t, err, want)
	}
	require.Empty(t, sim.Injections())
}
