package seeded

import (
	"math"
	"slices"
	"sync"
	"time"

	"github.com/anywriter/anywriter/balancer"
)

// A busy machine delays single responses of any node, while a slow node delays all of its own.
// So a node's best recent latency is compared with another node's worst.
const (
	// slowFactor and slowFloor are those of the balancers: ten times as long, and over 5 ms.
	slowFactor = 10
	slowFloor  = 5 * time.Millisecond
	// samples is the size of a window. If a busy machine delays every other response, one
	// comparison in 65,000 is wrong.
	samples = 8
	// fewSamples probes, which take less than a second, are enough if each exceeds verySlow.
	// The pauses of a busy machine rarely do.
	fewSamples = 3
	verySlow   = 50 * time.Millisecond
	// retryAfter is when a node with slow operations gets another one.
	retryAfter = time.Second
)

// Latencies holds the recent latencies of one node. The zero value has none. It is safe for
// concurrent use.
type Latencies struct {
	mu                 sync.Mutex
	probes, operations window
	lastOperationNanos int64
}

// window holds the newest latency first, and 0 where there is none yet.
type window [samples]time.Duration

func (w *window) add(d time.Duration) {
	copy(w[1:], w[:])
	w[0] = max(d, 1)
}

// slowThreshold returns the latency above which another node is far slower than this one.
func (w *window) slowThreshold() time.Duration {
	if w[0] == 0 {
		return math.MaxInt64
	}
	return max(slowFactor*slices.Max(w[:]), slowFloor)
}

// allAbove reports whether the recent probes were all above a threshold.
func (w *window) allAbove(threshold time.Duration) bool {
	return slices.Min(w[:]) > threshold || slices.Min(w[:fewSamples]) > max(threshold, verySlow)
}

// RecordProbe records the round trip of a probe.
func (l *Latencies) RecordProbe(roundTrip time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.probes.add(roundTrip)
}

// RecordOperation records how long an operation has waited for its first response.
func (l *Latencies) RecordOperation(nowNanos int64, latency time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.operations.add(latency)
	l.lastOperationNanos = nowNanos
}

// exceeds reports whether the node's recent probes or operations were all above a threshold.
func (l *Latencies) exceeds(probe, operation time.Duration, nowNanos int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	recent := time.Duration(nowNanos-l.lastOperationNanos) < retryAfter
	return l.probes.allAbove(probe) || recent && slices.Min(l.operations[:]) > operation
}

// SlowProbes returns the indices of the nodes whose probes are far slower than another node's. It
// skips nil elements.
func SlowProbes(nodes []*Latencies) (slow balancer.Set) {
	probes, threshold := make([]window, len(nodes)), time.Duration(math.MaxInt64)
	for i, l := range nodes {
		if l != nil {
			l.mu.Lock()
			probes[i] = l.probes
			l.mu.Unlock()
			threshold = min(threshold, probes[i].slowThreshold())
		}
	}
	for i := range probes {
		if probes[i].allAbove(threshold) {
			slow = slow.With(i)
		}
	}
	return slow
}

// excludeSlow adds to excluded the nodes that are far slower than one that isn't excluded,
// unless no node would be left.
func excludeSlow(excluded balancer.Set, nodes []*Latencies, nowNanos int64) balancer.Set {
	probe, operation := time.Duration(math.MaxInt64), time.Duration(math.MaxInt64)
	for i, l := range nodes {
		if !excluded.Has(i) {
			l.mu.Lock()
			probe, operation = min(probe, l.probes.slowThreshold()), min(operation, l.operations.slowThreshold())
			l.mu.Unlock()
		}
	}
	out := excluded
	for i, l := range nodes {
		if l.exceeds(probe, operation, nowNanos) {
			out = out.With(i)
		}
	}
	if out.Len() == len(nodes) {
		return excluded
	}
	return out
}
