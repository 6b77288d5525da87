package balancer

import (
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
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

// BenchmarkPick measures every picker. The goal is 100 ns among 3 nodes and 1 µs among 100.
// The peer is the least that a balancer can do: round robin by an atomic counter, as in grpc-go.
//
//	go test ./balancer -run '^$' -bench Pick
func BenchmarkPick(b *testing.B) {
	for _, n := range []int{3, 100} {
		b.Run(fmt.Sprintf("atomic_counter/%d", n), func(b *testing.B) {
			v := loaded(n)
			b.ReportAllocs()
			var next atomic.Uint32
			for b.Loop() {
				v.Candidate(int(next.Add(1)) % v.Len())
			}
		})
		for _, p := range pickers() {
			b.Run(fmt.Sprintf("%s/%d/healthy", p.Name(), n), func(b *testing.B) { benchmarkPick(b, p, loaded(n)) })
			b.Run(fmt.Sprintf("%s/%d/troubled", p.Name(), n), func(b *testing.B) { benchmarkPick(b, p, troubled(n)) })
		}
	}
}

func benchmarkPick(b *testing.B, p Picker, v *View) {
	b.ReportAllocs()
	var r Request
	for b.Loop() {
		r.Seq++
		Pick(p, v, r)
	}
}
