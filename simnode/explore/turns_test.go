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
		trials = append(trials, &trial{Experiment: experiment.Experiment{Kind: experiment.Alone, Instances: [][]*experiment.Request{requests}}, requests: requests, reported: &findingSet{}})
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
