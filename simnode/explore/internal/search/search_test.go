package search_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/hook"
)

// model is copies whose steps each make one access, and never wait.
type model [][]hook.Access

// run does what a Runner would.
func (m model) run(plan record.Plan) *record.Run {
	run := &record.Run{Plan: plan, Copies: make([]record.Copy, len(m))}
	done := make([]int, len(m))
	left := func(number int) bool { return done[number-1] < len(m[number-1]) }
	last := 0
	for i := 0; slices.ContainsFunc(plan.Serial, left); i++ {
		next := last
		switch {
		case i < len(plan.Order):
			next = plan.Order[i]
		case last == 0 || !left(last):
			next = plan.Serial[slices.IndexFunc(plan.Serial, left)]
		}
		access := m[next-1][done[next-1]]
		run.Steps = append(run.Steps, record.Step{Copy: next, Accesses: []hook.Access{access}, Switch: last != 0 && last != next && left(last)})
		done[next-1], last = done[next-1]+1, next
	}
	return run
}

// class tells how an order arranges each pair of steps that conflict.
func (m model) class(order []int) string {
	type step struct{ number, index int }
	var steps []step
	done := make([]int, len(m))
	for _, number := range order {
		steps = append(steps, step{number - 1, done[number-1]})
		done[number-1]++
	}
	var pairs []string
	for i, a := range steps {
		for _, b := range steps[i+1:] {
			if a.number != b.number && m[a.number][a.index].Conflicts(m[b.number][b.index]) {
				pairs = append(pairs, fmt.Sprint(a, b))
			}
		}
	}
	slices.Sort(pairs)
	return fmt.Sprint(pairs)
}

// classes adds those of all orders that begin in a given way.
func (m model) classes(order []int, all map[string]bool) {
	whole := true
	for i, steps := range m {
		if len(slices.DeleteFunc(slices.Clone(order), func(number int) bool { return number != i+1 })) < len(steps) {
			whole = false
			m.classes(append(slices.Clip(order), i+1), all)
		}
	}
	if whole {
		all[m.class(order)] = true
	}
}

func (m model) explore() (runs []*record.Run) {
	runs = append(runs, m.run(record.Clean(len(m))))
	s := search.New(runs[0], search.Options{})
	for plan, ok := s.Next(); ok; plan, ok = s.Next() {
		runs = append(runs, m.run(plan))
		s.Saw(runs[len(runs)-1])
	}
	return runs
}

func TestEachOrderThatCanDifferRunsOnce(t *testing.T) {
	access := rapid.Custom(func(t *rapid.T) hook.Access {
		return hook.Access{
			Key:  rapid.SampledFrom([]string{"a", "a1", "a2", "b", "c"}).Draw(t, "key"),
			Mode: rapid.SampledFrom([]hook.Mode{hook.Read, hook.Lock, hook.Write}).Draw(t, "mode"),
		}
	})
	rapid.Check(t, func(t *rapid.T) {
		m := model(rapid.SliceOfN(rapid.SliceOfN(access, 1, 3), 2, 3).Draw(t, "copies"))
		want, got := map[string]bool{}, map[string]bool{}
		m.classes(nil, want)
		runs := m.explore()
		for _, run := range runs {
			got[m.class(run.Order())] = true
		}
		require.Equal(t, want, got)
		require.Len(t, runs, len(want))
	})
}

func TestFewSwitchesComeFirst(t *testing.T) {
	write := hook.Access{Key: "a", Mode: hook.Write}
	var switches []int
	for _, run := range (model{{write, write, write}, {write, write, write}}).explore() {
		switches = append(switches, run.Switches())
	}
	require.Len(t, switches, 20)
	// The second serial order is reached through those with one switch.
	require.Equal(t, []int{0, 1, 1, 0, 1, 1}, switches[:6])
	require.True(t, slices.IsSorted(switches[6:]), "%v", switches)
}

func TestSimplerPlans(t *testing.T) {
	fault := record.Fault{Kind: record.Conflict, At: record.Point{Copy: 1, Shape: 7, Nth: 1}}
	var tokens []string
	for _, p := range search.Simpler(record.Plan{Order: []int{1, 2, 1}, Faults: []record.Fault{fault}}) {
		tokens = append(tokens, p.Token())
	}
	const with = ".a-40001-00000007-1"
	require.Equal(t, []string{"v1.a1b1a1", "v1.a2b1" + with, "v1.b1a2" + with, "v1.a1" + with, "v1.a2" + with, "v1.a1b1" + with}, tokens)
}

func TestSimplerPlanHasAPlainReset(t *testing.T) {
	plan := record.Plan{Faults: []record.Fault{{Kind: record.CutAfter, At: record.Point{Copy: 1, Shape: 7, Nth: 1}, Ending: record.Close}}}
	require.Equal(t, "v1.a-after-00000007-1", search.Simpler(plan)[1].Token())
	require.Equal(t, record.Close, plan.Faults[0].Ending)

	cut := func(ending record.Ending) record.Statement {
		return record.Statement{Fault: record.CutAfter, Ending: ending}
	}
	cost := func(statements ...record.Statement) int { return search.Cost(&record.Run{Statements: statements}) }
	require.IsIncreasing(t, []int{cost(cut(record.Reset)), cost(cut(record.Kill)), cost(cut(record.Reset), cut(record.Reset))})
}
