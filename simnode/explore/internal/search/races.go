package search

import (
	"encoding/binary"
	"hash/fnv"
	"slices"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Two orders are equal if they order all conflicting steps alike. The search gets from one order
// to the others by reversing races, as dynamic partial-order reduction does (Flanagan and Godefroid,
// POPL 2005; Abdulla et al., POPL 2014). Sleep sets need a search in depth, and this one goes by
// the number of switches. So it names each step by a hash of all that precedes it, and skips a
// reversal that some run has already made.

// clock gives, for each copy, how many of its steps precede a step or are that step.
type clock [record.MaxCopies]int32

func (c clock) join(other clock) clock {
	for i := range c {
		c[i] = max(c[i], other[i])
	}
	return c
}

func (c clock) within(other clock) bool { return c.join(other) == other }

// frontier names a set of steps by the last one of each copy; 0 if the copy has none.
type frontier [record.MaxCopies]uint64

// trace is a run as a partial order. Copies are counted from 0 here.
type trace struct {
	events []event
	of     [][]int // the events of each copy
	races  []race
}

type event struct {
	copy    int
	clock   clock
	name    uint64
	wokenBy int // -1 if it was decided
}

// race is two conflicting events with no other between them in the partial order.
type race struct{ first, second int }

// reversal asks for a run in which a copy goes on when exactly the steps of a frontier are done.
type reversal struct {
	done  frontier
	count clock
	copy  int
	woken bool // the copy goes on by itself
}

func newTrace(steps []record.Step, copies int) *trace {
	t := &trace{of: make([][]int, copies)}
	for j, step := range steps {
		e := event{copy: step.Copy - 1, wokenBy: step.WokenBy - 1}
		if own := t.of[e.copy]; len(own) > 0 {
			e.clock = t.events[own[len(own)-1]].clock
		}
		if e.wokenBy >= 0 {
			e.clock = e.clock.join(t.events[e.wokenBy].clock)
		}
		for i := j - 1; i >= 0; i-- {
			if t.precedes(i, e.clock) || !conflict(steps[i], step) {
				continue
			}
			e.clock = e.clock.join(t.events[i].clock)
			if !step.Polls { // else each order would lead to one with a further round of the loop
				t.races = append(t.races, race{i, j})
			}
		}
		e.name = nameOf(e.copy, t.frontier(e.clock))
		e.clock[e.copy]++
		t.events, t.of[e.copy] = append(t.events, e), append(t.of[e.copy], j)
	}
	return t
}

func conflict(a, b record.Step) bool {
	return slices.ContainsFunc(a.Accesses, func(access hook.Access) bool { return slices.ContainsFunc(b.Accesses, access.Conflicts) })
}

func nameOf(number int, past frontier) uint64 {
	b := []byte{byte(number)}
	for _, name := range past {
		b = binary.BigEndian.AppendUint64(b, name)
	}
	h := fnv.New64a()
	_, _ = h.Write(b)
	return h.Sum64()
}

// precedes reports whether an event is among those that a clock counts.
func (t *trace) precedes(i int, c clock) bool {
	e := &t.events[i]
	return e.clock[e.copy] <= c[e.copy]
}

func (t *trace) frontier(c clock) (f frontier) {
	for number, own := range t.of {
		if c[number] > 0 {
			f[number] = t.events[own[c[number]-1]].name
		}
	}
	return f
}

// reverse returns what comes before the second event of a race if it is to win: all earlier
// events that don't follow from the first one. ok is false if it can't win.
func (t *trace) reverse(r race) (_ reversal, ok bool) {
	for t.events[r.first].wokenBy >= 0 {
		r.first = t.events[r.first].wokenBy
	}
	var count clock
	for _, e := range t.events[:r.second] {
		if !t.precedes(r.first, e.clock) {
			count[e.copy]++
		}
	}
	second := t.events[r.second]
	ok = count[second.copy] == second.clock[second.copy]-1 && (second.wokenBy < 0 || t.precedes(second.wokenBy, count))
	return reversal{t.frontier(count), count, second.copy, second.wokenBy >= 0}, ok
}

// lead returns an order with few switches that begins as a reversal asks, and their number.
func (t *trace) lead(r reversal) (order []int, switches int) {
	for first := range t.of {
		o, s := t.leadFrom(first, r)
		if first == 0 || s < switches {
			order, switches = o, s
		}
	}
	return order, switches
}

// leadFrom lets each copy run for as long as it can, beginning with a given one.
func (t *trace) leadFrom(number int, r reversal) (order []int, switches int) {
	var done clock
	last := -1
	decide := func(next int) {
		if last >= 0 && last != next && t.couldGoOn(last, done) {
			switches++
		}
		order, last = append(order, next+1), next
	}
	for done != r.count {
		if done[number] == r.count[number] || !t.enabled(number, done) {
			number = (number + 1) % len(t.of)
			continue
		}
		if t.events[t.of[number][done[number]]].wokenBy < 0 {
			decide(number)
		}
		done[number]++
	}
	if !r.woken {
		decide(r.copy)
	}
	return order, switches
}

// enabled reports whether all that precedes a copy's next event is done.
func (t *trace) enabled(number int, done clock) bool {
	e := t.events[t.of[number][done[number]]]
	done[number]++
	return e.clock.within(done)
}

func (t *trace) couldGoOn(number int, done clock) bool {
	own := t.of[number]
	return int(done[number]) < len(own) && t.events[own[done[number]]].wokenBy < 0
}

// orders is what has run, and what waits to, with one set of faults.
type orders struct {
	having   map[uint64][]*trace // by the names of their events; all of them by 0
	queued   map[reversal]bool
	distinct map[frontier]bool
}

func (o *orders) add(t *trace) {
	var all clock
	for number, own := range t.of {
		all[number] = int32(len(own))
	}
	if o.distinct[t.frontier(all)] {
		return
	}
	o.distinct[t.frontier(all)] = true
	o.having[0] = append(o.having[0], t)
	for _, e := range t.events {
		o.having[e.name] = append(o.having[e.name], t)
	}
}

// covers reports whether some run is equal to one that begins as a reversal asks.
func (o *orders) covers(r reversal) bool {
	traces := o.having[0]
	for _, name := range r.done {
		if len(o.having[name]) < len(traces) {
			traces = o.having[name]
		}
	}
	return slices.ContainsFunc(traces, func(t *trace) bool {
		for number, own := range t.of {
			if len(own) < int(r.count[number]) {
				return false
			}
		}
		return t.frontier(r.count) == r.done && len(t.of[r.copy]) > int(r.count[r.copy]) && t.enabled(r.copy, r.count)
	})
}
