package handles

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestLimit(t *testing.T) {
	// In these samples InUse is the most that the pool can get.
	var (
		stalled = Sample{Waiting: true, Stalled: true, InUse: 1000, Handles: 1000}
		busy    = Sample{Waiting: true, InUse: 1000, Handles: 1000}
		quiet   = Sample{InUse: 1, Handles: 2}
	)
	type phase struct {
		sample       Sample
		lasts        time.Duration
		slots, conns int
	}
	raised := phase{stalled, 500 * ms, 32, 32}
	for name, phases := range map[string][]phase{
		"an overloaded node keeps its limit": {{busy, time.Hour, 16, 16}},
		"short stalls don't add up":          {{stalled, 450 * ms, 16, 16}, {busy, 50 * ms, 16, 16}, {stalled, 450 * ms, 16, 16}},
		"each stall doubles it":              {raised, {stalled, 450 * ms, 32, 32}, {stalled, 50 * ms, 64, 64}},
		"up to the number of handles":        {{Sample{Waiting: true, Stalled: true, InUse: 1000, Handles: 20}, time.Minute, 20, 20}},
		"and while the node gives connections": {
			{Sample{Waiting: true, Stalled: true, InUse: 20, Handles: 1000}, 3 * time.Second, 32, 32},
		},
		"it returns after a trial": {raised, {quiet, 5 * time.Second, 16, 32}, {quiet, 5 * time.Second, 16, 16}},
		"also under load, in steps": {
			raised, {stalled, 500 * ms, 64, 64}, {busy, 5 * time.Second, 32, 64}, {busy, 5 * time.Second, 16, 32}, {busy, 5 * time.Second, 16, 16},
		},
		"it stays while it is in use": {raised, {Sample{InUse: 20, Handles: 20}, time.Hour, 32, 32}},
		"a short stall ends a trial, and delays the next": {
			raised, {busy, 5 * time.Second, 16, 32}, {stalled, 100 * ms, 32, 32}, {busy, 9 * time.Second, 32, 32}, {busy, time.Second, 16, 32},
		},
		"unless such stalls are usual": {raised, {stalled, 100 * ms, 32, 32}, {busy, 5 * time.Second, 16, 32}, {stalled, 300 * ms, 16, 32}},
	} {
		t.Run(name, func(t *testing.T) {
			l := NewLimit(16)
			for i, p := range phases {
				for range p.lasts / SampleInterval {
					s := p.sample
					s.InUse = min(s.InUse, l.Slots)
					l = l.Next(s)
				}
				require.Equal(t, [2]int{p.slots, p.conns}, [2]int{l.Slots, l.Conns}, "phase %d", i)
			}
		})
	}
}

func TestDemand(t *testing.T) {
	for name, c := range map[string]struct {
		peaks []int
		want  int
	}{
		"it rises at once":               {[]int{2, 16}, 16},
		"it outlasts a short pause":      {[]int{16, 2, 2}, 16},
		"it falls soon after a burst":    {[]int{16, 2, 2, 2}, 2},
		"to the highest number since":    {[]int{16, 2, 5, 2}, 5},
		"a peak starts the wait again":   {[]int{16, 2, 2, 16, 2, 2}, 16},
		"a small surplus lasts for long": {[]int{16, 14, 15, 13, 14, 15, 14, 13, 14, 15, 14}, 16},
	} {
		var d demand
		for _, peak := range c.peaks {
			d = d.next(peak)
		}
		require.Equal(t, c.want, d.conns, name)
	}
}
