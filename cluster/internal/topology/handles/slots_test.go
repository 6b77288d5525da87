package handles

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/balancer"
)

func TestNextSlots(t *testing.T) {
	type node struct{ slots, long, conns int }
	for name, c := range map[string]struct {
		handles int
		nodes   []node
		wanted  [][]int
		want    []int
	}{
		"short leases add nothing":        {1000, []node{{16, 0, 16}}, [][]int{{0}}, []int{16}},
		"each long lease adds a slot":     {1000, []node{{16, 15, 16}}, [][]int{{0}}, []int{31}},
		"only while work waits":           {1000, []node{{16, 15, 16}}, nil, []int{16}},
		"up to the number of handles":     {20, []node{{16, 16, 16}}, [][]int{{0}}, []int{20}},
		"few handles take no slot away":   {2, []node{{16, 16, 16}}, [][]int{{0}}, []int{16}},
		"a slot outlasts the wait":        {1000, []node{{31, 20, 31}}, nil, []int{31}},
		"but not its lease":               {1000, []node{{31, 5, 31}}, nil, []int{21}},
		"nor its handle":                  {18, []node{{31, 15, 31}}, nil, []int{18}},
		"the work can't use a node":       {1000, []node{{16, 16, 16}, {16, 16, 16}}, [][]int{{1}}, []int{16, 32}},
		"equal nodes grow together":       {1000, []node{{32, 32, 32}, {32, 30, 32}}, [][]int{{0, 1}}, []int{46, 46}},
		"a slow node gets nothing":        {1000, []node{{16, 16, 16}, {16, 0, 16}}, [][]int{{0, 1}}, []int{16, 16}},
		"and loses what it has":           {1000, []node{{32, 32, 32}, {16, 2, 16}}, [][]int{{0, 1}}, []int{18, 18}},
		"unless some work needs it":       {1000, []node{{16, 16, 16}, {16, 0, 16}}, [][]int{{0, 1}, {0}}, []int{32, 16}},
		"a full server is no alternative": {1000, []node{{16, 16, 16}, {16, 3, 3}}, [][]int{{0, 1}}, []int{32, 19}},
		"nor one that has become full":    {1000, []node{{36, 36, 36}, {36, 20, 20}}, [][]int{{0, 1}}, []int{52, 36}},
		"a few logins make no difference": {1000, []node{{16, 16, 16}, {16, 0, 14}}, [][]int{{0, 1}}, []int{16, 16}},
	} {
		f := SlotFacts{Base: 16, Handles: c.handles, Wanted: setsOf(c.wanted)}
		for i, n := range c.nodes {
			f.Nodes = append(f.Nodes, NodeSlots{Index: i, Slots: n.slots, LongLeases: n.long, Conns: n.conns})
		}
		require.Equal(t, c.want, slotsOfAll(f), name)
	}
}

func setsOf(lists [][]int) (sets []balancer.Set) {
	for _, indices := range lists {
		var nodes balancer.Set
		for _, i := range indices {
			nodes = nodes.With(i)
		}
		sets = append(sets, nodes)
	}
	return sets
}

func slotsOfAll(f SlotFacts) (slots []int) {
	for _, n := range f.Nodes {
		slots = append(slots, NextSlots(f, n).Slots)
	}
	return slots
}
