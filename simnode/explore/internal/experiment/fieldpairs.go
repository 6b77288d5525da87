package experiment

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// MaxFieldPairs limits FieldPairs, whose number grows with the square of the fields. It has room for 14 fields of
// one row, and is half of what the shallow pass tries.
const MaxFieldPairs = 100

// FieldPairs returns the pairs that the chosen experiments lack, because those have one pair for each two shapes.
// A handler that saves a whole row has one shape, and loses an update only if two requests set different fields.
// cappedRoutes has the sorted routes of the pairs beyond MaxFieldPairs.
func FieldPairs(requests []*Request, chosen []Experiment) (experiments []Experiment, cappedRoutes []string) {
	classes, firsts := map[*Request]string{}, map[string]*Request{}
	for _, r := range requests {
		if r.First != nil {
			class := fmt.Sprint(r.shape(), r.Footprint.Updated, r.input())
			classes[r], firsts[class] = class, cmp.Or(firsts[class], r)
		}
	}
	tried := map[[2]*Request][][]*Request{} // the instances of each chosen pair, by the first
	for _, x := range chosen {
		if x.Kind == Pair {
			tried[[2]*Request(x.Instances[0])] = x.Instances
		}
	}
	var candidates []fieldPair
	for _, x := range pairs(requests, func(r *Request) *Request { return firsts[classes[r]] }) {
		a, b := x.Instances[0][0], x.Instances[0][1]
		if !beginsWith(tried[[2]*Request{a, b}], x.Instances) {
			x.IsFieldPair = true
			candidates = append(candidates, fieldPair{Experiment: x, routes: unordered(a.Route, b.Route), classes: unordered(classes[a], classes[b])})
		}
	}
	sortFieldPairs(candidates)
	for i, p := range candidates {
		if i < MaxFieldPairs {
			experiments = append(experiments, p.Experiment)
		} else {
			cappedRoutes = append(cappedRoutes, p.Instances[0][0].Route, p.Instances[0][1].Route)
		}
	}
	slices.Sort(cappedRoutes)
	return experiments, slices.Compact(cappedRoutes)
}

func beginsWith(instances, prefix [][]*Request) bool {
	return len(instances) >= len(prefix) && slices.EqualFunc(instances[:len(prefix)], prefix, slices.Equal)
}

func unordered(a, b string) string { return min(a, b) + "\n" + max(a, b) }

// fieldPair is a candidate of FieldPairs.
type fieldPair struct {
	Experiment
	// routes and classes name those of its two requests, whichever came first.
	routes, classes string
	// turn counts the earlier candidates with the same routes.
	turn int
}

// rank is lowest for the pairs that are likeliest to lose an update.
func (p fieldPair) rank() int {
	a, b := p.Instances[0][0].Footprint.Updated, p.Instances[0][1].Footprint.Updated
	switch {
	case p.Minor:
		return 2
	case len(a) == 0, len(b) == 0, slices.Equal(a, b):
		return 1
	default:
		return 0
	}
}

// sortFieldPairs sorts by rank, and lets the routes take turns. Names decide the rest, and not the order of the tests.
func sortFieldPairs(list []fieldPair) {
	compare := func(a, b fieldPair) int {
		return cmp.Or(a.rank()-b.rank(), a.turn-b.turn, strings.Compare(a.classes, b.classes))
	}
	slices.SortFunc(list, compare)
	turns := map[string]int{}
	for i, p := range list {
		list[i].turn = turns[p.routes]
		turns[p.routes]++
	}
	slices.SortFunc(list, compare)
}
