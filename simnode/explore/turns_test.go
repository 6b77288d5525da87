package explore

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/experiment"
)

func TestTheDefaultBudgetGivesEachRouteItsTurn(t *testing.T) {
	var trials []*trial
	add := func(route string) {
		requests := []*experiment.Request{{Route: route}}
		trials = append(trials, &trial{Kind: experiment.Alone, Instances: [][]*experiment.Request{requests}, requests: requests, reported: &findingSet{}})
	}
	for range shallowPass.maxTrials {
		add("POST /first")
	}
	for i := range 10 {
		add(fmt.Sprint("POST /later/", i))
	}
	s := newSchedule(Config{}, nil, trials, nil, nil)
	tasks := s.tasksOf(shallowPass)
	require.Len(t, tasks, shallowPass.maxTrials)
	later := trials[shallowPass.maxTrials:]
	require.Equal(t, task(later), slices.Concat(tasks[1:11]...))

	s.markNewlyReached(shallowPass, tasks)
	for _, x := range trials {
		require.Equal(t, slices.Contains(later, x), x.reported.isBeyondV2)
	}
}

func TestAdvisoryPairsTakeNoBudgetFromOtherTrials(t *testing.T) {
	instances := [][]*experiment.Request{{{Route: "PUT /a"}, {Route: "PUT /a"}}}
	var trials []*trial
	for _, isFieldPair := range []bool{false, true} {
		x := experiment.Experiment{Kind: experiment.Pair, Instances: instances, IsFieldPair: isFieldPair}
		trials = append(trials, &trial{Experiment: x, requests: instances[0]})
	}
	for id, want := range map[string][]bool{
		"v4 no finding": {false, false, true, true},
		"v5 no finding": {false, true, false, true},
	} {
		s := newSchedule(Config{Baseline: []string{id}}, nil, trials, nil, nil)
		var got []bool
		for _, p := range s.passes() {
			for _, task := range s.tasksOf(p) {
				got = append(got, task[0].IsFieldPair)
			}
		}
		require.Equal(t, want, got, id)
	}
}

func TestAdvisoryCopiesAtALimitTakeNoBudgetFromOtherTrials(t *testing.T) {
	instances := [][]*experiment.Request{{{Route: "PUT /a"}, {Route: "PUT /a"}}}
	newTrial := func(kind experiment.Kind, stage freshStage) *trial {
		return &trial{Kind: kind, Instances: instances, requests: instances[0], freshStage: stage}
	}
	trials := []*trial{newTrial(experiment.Pair, ordinaryKey), newTrial(experiment.Fresh, ordinaryKey), newTrial(experiment.Fresh, awaitsLimitPass)}
	const pair, fresh, limit = 0, 1, 2
	for id, want := range map[string][]int{
		"v7 no finding": {pair, pair, fresh, fresh, limit, limit},
		"v8 no finding": {fresh, pair, pair, fresh, limit, limit},
		"v9 no finding": {fresh, limit, pair, pair, fresh, limit},
	} {
		s := newSchedule(Config{Baseline: []string{id}}, nil, trials, nil, nil)
		var got []int
		for _, p := range s.passes() {
			for _, task := range s.tasksOf(p) {
				got = append(got, slices.Index(trials, task[0]))
			}
		}
		require.Equal(t, want, got, id)
	}
}

func TestAdvisoryFreshCopiesTakeNoBudgetFromOtherTrials(t *testing.T) {
	instances := [][]*experiment.Request{{{Route: "PUT /a"}, {Route: "PUT /a"}}}
	pair, fresh := experiment.Pair, experiment.Fresh
	var trials []*trial
	for _, kind := range []experiment.Kind{pair, fresh} {
		trials = append(trials, &trial{Kind: kind, Instances: instances, requests: instances[0]})
	}
	for id, want := range map[string][]experiment.Kind{
		"v4 no finding": {pair, pair, fresh, fresh},
		"v7 no finding": {pair, pair, fresh, fresh},
		"v8 no finding": {fresh, pair, pair, fresh},
	} {
		s := newSchedule(Config{Baseline: []string{id}}, nil, trials, nil, nil)
		var got []experiment.Kind
		for _, p := range s.passes() {
			for _, task := range s.tasksOf(p) {
				got = append(got, task[0].Kind)
			}
		}
		require.Equal(t, want, got, id)
	}
}
