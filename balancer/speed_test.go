package balancer

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/anywriter/anywriter/internal/longtest"
)

// loaded returns a View of n nodes as it is in use: probed, with operations in
// flight, a third of them in the own zone, of different sizes.
func loaded(n int) *View {
	return view(n, func(i int, c *Candidate) {
		c.Name, c.Share, c.Local, c.Limit = fmt.Sprintf("10.0.0.%d:5432", i), 1+i%4, i%3 == 0, 16
		c.Load.ObserveProbe(0, time.Millisecond)
		for range i % 4 {
			c.Load.Begin()
		}
	})
}

// troubled returns a View in which pickers have to look further: the own zone is
// overloaded, and half of the nodes are far slower than the rest, and idle.
func troubled(n int) *View {
	v := loaded(n)
	for i := range n {
		if l := v.Candidate(i).Load; i%2 == 0 {
			l.ObserveProbe(0, time.Second)
		} else {
			for range 13 {
				l.Begin()
			}
		}
	}
	return v
}

// A pick takes less than 100 ns among 3 nodes and less than 1 µs among 100. What
// is measured is the fastest of many short rounds, for which a busy machine
// needs one undisturbed moment only; the bounds here are five times the goal,
// and so catch an algorithm that has become another one, not a slow machine.
func TestPickIsFast(t *testing.T) {
	if longtest.Race {
		t.Skip("the race detector slows everything down")
	}
	const rounds, picks = 500, 100
	for _, p := range pickers() {
		for n, bound := range map[int]time.Duration{3: 500 * time.Nanosecond, 100: 5 * time.Microsecond} {
			for kind, v := range map[string]*View{"well": loaded(n), "in trouble": troubled(n)} {
				best, seq := time.Hour, uint64(0)
				// A shared core can be slow for seconds.
				for round, start := 0, time.Now(); round < rounds || best/picks >= bound && time.Since(start) < 30*time.Second; round++ {
					began := time.Now()
					for range picks {
						Pick(p, v, Request{Seq: seq})
						seq++
					}
					best = min(best, time.Since(began))
				}
				t.Logf("%s, %d nodes, %s: %v", p.Name(), n, kind, best/picks)
				assert.Less(t, best/picks, bound, "%s, %d nodes, %s", p.Name(), n, kind)
			}
		}
	}
}

func TestPickDoesNotAllocate(t *testing.T) {
	v := loaded(100)
	for i := range v.Len() {
		v.Candidate(i).Load.ObserveProbe(0, time.Duration(i)*time.Millisecond)
	}
	for _, p := range pickers() {
		r := Request{Trace: &Trace{}}
		assert.Zero(t, testing.AllocsPerRun(1000, func() {
			r.Seq++
			p.Pick(v, r)
		}), p.Name())
	}
}

func BenchmarkPick(b *testing.B) {
	for _, p := range pickers() {
		for _, n := range []int{3, 100} {
			b.Run(p.Name()+map[int]string{3: "/3", 100: "/100"}[n], func(b *testing.B) {
				v := loaded(n)
				b.ReportAllocs()
				var r Request
				for b.Loop() {
					r.Seq++
					p.Pick(v, r)
				}
			})
		}
	}
}
