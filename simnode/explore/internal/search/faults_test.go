package search_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/search"
	"github.com/anywriter/anywriter/simnode/hook"
)

// program is one copy that sends all its statements whatever happens. A shape is a letter.
type program []record.Statement

func statement(shape rune, role record.Role, tag string) record.Statement {
	return record.Statement{Role: role, Shape: uint32(shape), Tag: tag}
}

func autocommit(shape rune) record.Statement {
	st := statement(shape, record.Works, "UPDATE 1")
	st.Autocommit, st.Transaction = true, int(shape)
	return st
}

var transaction = program{
	statement('B', record.Setup, "BEGIN"), statement('r', record.Reads, "SELECT 0"),
	statement('w', record.Works, "UPDATE 1"), statement('C', record.Commits, "COMMIT"),
}

func (p program) run(plan record.Plan) *record.Run {
	run := &record.Run{Plan: plan, Copies: make([]record.Copy, 1), Statements: slices.Clone(p)}
	counts := map[uint32]int{}
	for i := range run.Statements {
		st := &run.Statements[i]
		counts[st.Shape]++
		st.At = record.Point{Copy: 1, Shape: st.Shape, Nth: counts[st.Shape]}
		for _, f := range plan.Faults {
			if f.At == st.At {
				st.Fault, st.Ending = f.Kind, f.Ending
			}
		}
	}
	return run
}

// drain runs all plans of a search, and returns them in a form such as "w1:after-close+C1:40001".
func drain(s *search.Search, run func(record.Plan) *record.Run) (plans []string) {
	for plan, ok := s.Next(); ok; plan, ok = s.Next() {
		var faults []string
		for _, f := range plan.Faults {
			faults = append(faults, strings.TrimSuffix(fmt.Sprintf("%c%d:%v-%v", f.At.Shape, f.At.Nth, f.Kind, f.Ending), "-reset"))
		}
		plans = append(plans, strings.Join(faults, "+"))
		s.Saw(run(plan))
	}
	return plans
}

func (p program) search(options search.Options) *search.Search {
	return search.New(p.run(record.Clean(1)), options)
}

func containing(plans []string, part string) []string {
	return slices.DeleteFunc(slices.Clone(plans), func(plan string) bool { return !strings.Contains(plan, part) })
}

func TestSingleFaultsComeByPriorityAndBeforePairs(t *testing.T) {
	s := transaction.search(search.Options{})
	plans := drain(s, transaction.run)
	singles := strings.Fields(`
		C1:after C1:before C1:40001 C1:after-close C1:after-57P01
		w1:before w1:40001
		B1:before r1:before r1:40001
		B1:before-close B1:before-57P01 r1:after r1:before-close r1:before-57P01
		w1:after w1:before-close w1:before-57P01 C1:before-close C1:before-57P01`)
	require.Equal(t, singles, plans[:len(singles)])
	require.Equal(t, search.Coverage{Points: len(singles), PointsTried: len(singles), Orders: 1}, s.Coverage())

	pairs := plans[len(singles):]
	require.Len(t, pairs, 7+2*5+2*3, "BEGIN, the read and the write, each with the faults of later statements")
	require.Contains(t, pairs, "r1:40001+C1:after")
	require.Empty(t, containing(pairs, "-"), "the program reacts to all endings alike")
}

func TestEndingWithANewReactionIsCombined(t *testing.T) {
	once, twice := program{autocommit('w')}, program{autocommit('w'), autocommit('w')}
	plans := drain(once.search(search.Options{}), func(plan record.Plan) *record.Run {
		if plan.Faults[0].Ending == record.Reset {
			return once.run(plan)
		}
		return twice.run(plan)
	})
	require.Contains(t, plans, "w1:before-close+w2:after")
	require.Empty(t, containing(plans, "57P01+"), "the reaction is that to a close")
}

func TestRepeatedStatementsComeLast(t *testing.T) {
	loop := program{autocommit('w'), autocommit('w'), statement('r', record.Reads, "SELECT 0")}
	plans := drain(loop.search(search.Options{}), loop.run)
	plans = plans[:slices.IndexFunc(plans, func(plan string) bool { return strings.Contains(plan, "+") })]
	require.Equal(t, strings.Fields("w2:after w2:before w2:40001 w2:after-close w2:after-57P01"), plans[len(plans)-5:])
	require.Len(t, containing(plans, "w2"), 5)
}

func TestWorkerIsKilled(t *testing.T) {
	poll := autocommit('p')
	poll.Maintenance = true
	worker := append(program{poll}, transaction...)
	plans := drain(worker.search(search.Options{Worker: true}), worker.run)
	require.Equal(t, strings.Fields(`C1:after-kill C1:before-kill w1:before-kill B1:before-kill r1:before-kill p1:after-kill p1:before-kill`),
		containing(plans, "kill"))
	require.Equal(t, "C1:after-kill", plans[0])
	maintenance := containing(plans, "p1")
	require.Equal(t, maintenance, plans[len(plans)-len(maintenance):])
	require.Empty(t, containing(maintenance, "+"))
}

func TestAddedFaultsAreNotCombined(t *testing.T) {
	first := append(program{autocommit('i'), autocommit('x')}, transaction...)
	s := transaction.search(search.Options{})
	s.AddFaults(first.run(record.Clean(1)), func(st *record.Statement) bool { return st.Shape == 'i' })
	plans := drain(s, first.run)
	require.Len(t, containing(plans, "i1"), 7)
	require.Empty(t, containing(containing(plans, "i1"), "+"))
	require.Empty(t, containing(plans, "x1"))
}

func TestUnreachedFaultGetsASecondAttempt(t *testing.T) {
	once, runs := program{autocommit('w')}, 0
	s := once.search(search.Options{})
	plans := drain(s, func(plan record.Plan) *record.Run {
		if runs++; runs == 1 || plan.Faults[0].Kind == record.Conflict {
			return program{}.run(plan)
		}
		return once.run(plan)
	})
	require.Equal(t, []string{"w1:after", "w1:40001"}, plans[7:])
	require.Equal(t, search.Coverage{Points: 7, PointsTried: 6, Unreached: 1, Orders: 1}, s.Coverage())
}

func TestFaultsAndOrdersAlternate(t *testing.T) {
	write := hook.Access{Key: "a", Mode: hook.Write}
	run := func(plan record.Plan) *record.Run {
		r := model{{write, write, write}, {write, write, write}}.run(plan)
		r.Statements = transaction.run(plan).Statements
		return r
	}
	s := search.New(run(record.Clean(2)), search.Options{})
	for i := range 30 {
		peeked := s.Peek(3)
		plan, _ := s.Next()
		require.Equal(t, peeked[0], plan)
		require.Len(t, plan.Faults, i%2, "plan %d", i)
		s.Saw(run(plan))
	}
}
