package distance

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

const ms = time.Millisecond

func TestReach(t *testing.T) {
	for name, c := range map[string]struct {
		node       Summary
		wait, want time.Duration
	}{
		"no statement yet":             {Summary{RoundTrip: 8 * ms}, 0, 17 * ms},
		"the zones of one region":      {Summary{RoundTrip: ms / 5, Statement: ms}, 0, 5*ms + 3*ms/10},
		"a busy machine":               {Summary{RoundTrip: 8 * ms, Statement: 13 * ms}, 0, 17 * ms},
		"slow statements":              {Summary{RoundTrip: 8 * ms, Statement: 500 * ms}, 0, 500 * ms},
		"the link has become slow":     {Summary{RoundTrip: 100 * ms, Statement: 8 * ms}, 0, 155 * ms},
		"a short wait":                 {Summary{RoundTrip: 8 * ms, Statement: 8 * ms}, 5 * ms, 17 * ms},
		"a wait pays for a round trip": {Summary{RoundTrip: 8 * ms, Statement: 8 * ms}, 30 * ms, 38 * ms},
	} {
		assert.Equal(t, c.want, Reach(c.node, c.wait), name)
	}
}

func TestExpectedWait(t *testing.T) {
	node := Summary{RoundTrip: 8 * ms, Statement: 16 * ms}
	for name, c := range map[string]struct {
		queue Queue
		want  time.Duration
	}{
		"the first waiter":  {Queue{Slots: 16}, ms},
		"a long queue":      {Queue{Slots: 16, Waiters: 63}, 64 * ms},
		"leases are long":   {Queue{Slots: 16, Waited: 40 * ms}, 40 * ms},
		"the node may grow": {Queue{Slots: 16, Waiters: 63, Waited: 40 * ms, MayGrow: true}, 0},
	} {
		assert.Equal(t, c.want, ExpectedWait(node, c.queue), name)
	}
}

func TestTimes(t *testing.T) {
	for name, c := range map[string]struct {
		probes, statements []int
		want               Summary
		distant            bool
	}{
		"nothing":                {},
		"a busy machine":         {[]int{1, 30, 30, 30}, []int{30, 2, 30}, Summary{ms, 2 * ms}, false},
		"too few statements":     {[]int{1}, []int{500, 500}, Summary{ms, 0}, false},
		"slow statements":        {[]int{1}, []int{1, 500, 400, 500}, Summary{ms, 400 * ms}, false},
		"rare slow statements":   {[]int{1}, append(slices.Repeat([]int{8}, 13), 5000, 8, 5000), Summary{ms, 8 * ms}, false},
		"slow writes":            {[]int{1}, slices.Repeat([]int{560, 0}, 8), Summary{ms, 60 * ms}, false},
		"slow for a minute":      {append([]int{1}, slices.Repeat([]int{70}, 240)...), nil, Summary{70 * ms, 0}, false},
		"slow for two minutes":   {append([]int{1}, slices.Repeat([]int{70}, 480)...), nil, Summary{70 * ms, 0}, true},
		"far":                    {[]int{280, 140}, nil, Summary{140 * ms, 0}, true},
		"far, with a late probe": {[]int{140, 140, 900}, nil, Summary{140 * ms, 0}, true},
		"far, and then slow":     {[]int{20, 90, 90, 90}, nil, Summary{20 * ms, 0}, false},
		"near, and then slow":    {[]int{1, 9, 9, 9, 9, 9, 9, 9, 9}, nil, Summary{9 * ms, 0}, false},
	} {
		var times Times
		for _, millis := range c.probes {
			times.RecordProbe(time.Duration(millis) * ms)
		}
		for _, millis := range c.statements {
			times.RecordStatement(time.Duration(millis) * ms)
		}
		assert.Equal(t, c.want, times.Summary(), name)
		assert.Equal(t, c.distant, times.Distant(), name)
	}
}
