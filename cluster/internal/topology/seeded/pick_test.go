package seeded

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/balancer"
)

func groupOf(states ...balancer.State) *Group {
	var candidates []balancer.Candidate
	var paces []*Latencies
	for i, state := range states {
		candidates = append(candidates, balancer.Candidate{Name: fmt.Sprint(i + 1), State: state, Load: new(balancer.Load)})
		paces = append(paces, new(Latencies))
	}
	p := NewPicker(Config{Balancer: balancer.P2C{}}, 0)
	p.Adopt("1")
	return p.NewGroup(balancer.NewView(candidates), paces)
}

func TestADeadNodeMovesOnlyItsOwnOperations(t *testing.T) {
	well := groupOf(balancer.Up, balancer.Up, balancer.Up, balancer.Up)
	known := groupOf(balancer.Up, balancer.Down, balancer.Up, balancer.Up)
	var moved [4]int
	for seq := range uint64(1200) {
		r := balancer.Request{Seq: seq, Seed: 1}
		i := well.Pick(r)
		if i == 1 { // it refuses the connection
			i = well.Pick(balancer.Request{Seq: seq, Seed: 1, Excluded: balancer.Set{}.With(1)})
			moved[i]++
		}
		require.Equal(t, i, known.Pick(r))
	}
	require.InDeltaSlice(t, []int{100, 0, 100, 100}, moved[:], 30)
	require.Equal(t, balancer.None, groupOf(balancer.Down).Pick(balancer.Request{}))
	require.Equal(t, balancer.None, groupOf().Pick(balancer.Request{}))
}

func TestOnlyLastingSlownessCounts(t *testing.T) {
	quick := []int{0, 0, 0, 0, 0, 0, 0, 0}
	for name, c := range map[string]struct {
		ownMillis, otherMillis []int // the oldest first
		probes, operations     bool  // whether such times make the node slow
	}{
		"one stall":              {[]int{0, 0, 0, 0, 0, 0, 0, 400}, quick, false, false},
		"the first answer":       {[]int{400}, []int{0}, false, false},
		"three grave delays":     {[]int{60, 60, 60}, quick, true, false},
		"seven delays":           {[]int{0, 9, 9, 9, 9, 9, 9, 9}, quick, false, false},
		"eight delays":           {[]int{9, 9, 9, 9, 9, 9, 9, 9}, quick, true, true},
		"the other has one, too": {[]int{9, 9, 9, 9, 9, 9, 9, 9}, []int{9, 0, 0, 0}, false, false},
		"healed":                 {[]int{99, 99, 99, 99, 99, 99, 99, 99, 0}, quick, false, false},
	} {
		probed, operated := []*Latencies{{}, {}}, []*Latencies{{}, {}}
		for i, times := range [][]int{c.ownMillis, c.otherMillis} {
			for _, millis := range times {
				probed[i].RecordProbe(time.Duration(millis) * time.Millisecond)
				operated[i].RecordOperation(0, time.Duration(millis)*time.Millisecond)
			}
		}
		none, first, second := balancer.Set{}, balancer.Set{}.With(0), balancer.Set{}.With(1)
		require.Equal(t, c.probes, excludeSlow(none, probed, 0) == first, name)
		require.Equal(t, c.operations, excludeSlow(none, operated, 0) == first, name)
		require.Equal(t, none, excludeSlow(none, operated, int64(retryAfter)), name)
		require.Equal(t, second, excludeSlow(second, probed, 0), "%s: it is the last one", name)
	}
}

func TestAConcurrentProgramIsLeftToTheBalancer(t *testing.T) {
	g := groupOf(balancer.Up, balancer.Up)
	for i := range concurrentThreshold {
		require.True(t, g.Seeded())
		g.actual.Candidate(i % 2).Load.Begin()
	}
	require.False(t, g.Seeded())
}
