package search

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// origin says why a plan was made.
type origin uint8

const (
	cleanRun origin = iota
	singleFault
	secondFault
	reversedRace
)

// The costs of single faults. A worker's maintenance statements wait for the pairs of other faults.
const singleCost, maintenanceCost = 1, 3

// candidate is a plan that waits for its run.
type candidate struct {
	plan   record.Plan
	origin origin
	// cost is the sum of the plan's faults and switches. That of a singleFault is singleCost or
	// maintenanceCost, whichever order leads to its statement.
	cost int
	// priority is set for a singleFault, and reversal for a reversedRace.
	priority priority
	reversal reversal
	// extend is set if further faults and orders are tried on top of its run.
	extend bool
	// essential is set if a shallow search tries it.
	essential bool
}

// compare orders candidates by their cost, then by their priority, and puts those without an order first.
func (c *candidate) compare(other *candidate) int {
	return cmp.Or(
		cmp.Compare(c.cost, other.cost),
		cmp.Compare(c.priority, other.priority),
		cmp.Compare(min(len(c.plan.Order), 1), min(len(other.plan.Order), 1)),
	)
}

// queue holds the candidates with and without faults in two sorted lists, and takes from them in turn,
// so that each list gets half of any budget. Popping from a copy of a queue leaves the original intact.
type queue struct {
	lists [2][]*candidate // without faults, and with faults
	turn  int             // the index of the list that comes next
}

// push inserts a candidate after those that compare equal.
func (q *queue) push(c *candidate) {
	list := &q.lists[min(len(c.plan.Faults), 1)]
	i, _ := slices.BinarySearchFunc(*list, c, func(queued, c *candidate) int { return cmp.Or(queued.compare(c), -1) })
	*list = slices.Insert(*list, i, c)
}

// pop returns the next candidate that is still needed, or nil. It drops the others on its way.
func (q *queue) pop(needed func(*candidate) bool) *candidate {
	for range q.lists {
		list := &q.lists[q.turn]
		q.turn = 1 - q.turn
		for len(*list) > 0 {
			c := (*list)[0]
			if *list = (*list)[1:]; needed(c) {
				return c
			}
		}
	}
	return nil
}
