package balancer

import (
	"math"
	"sync/atomic"
	"time"
)

const (
	// decayTime is the time constant of the latency averages. At four probes a second,
	// 1 s smooths over several samples and forgets a 200 ms peak within seconds.
	decayTime = time.Second
	// minSampleInterval is the least time between two samples that lower an average. A
	// skipped sample would move it by less than 0.005 % and invalidate a shared cache line.
	minSampleInterval = 50 * time.Microsecond
	// failurePenalty is how long a node is penalised after a connection failure. By
	// then a probe has checked the node.
	failurePenalty = time.Second
	// refusedLatencyMicros is the latency of a penalised node. It keeps a node that
	// fails fast from looking fast.
	refusedLatencyMicros = 1e6
)

// Load tracks one node's latency and operations in flight. Its methods are safe for concurrent use
// and neither lock nor allocate. The zero value has no samples. The nowNanos arguments are the
// current time in nanoseconds, and must all come from the same clock.
type Load struct {
	inFlight atomic.Int64
	// latency averages operations and probes; probe averages only probes.
	latency, probe peakEWMA
	// penaltyUntil is the time at which the last failure's penalty ends.
	penaltyUntil atomic.Int64
	// lastExplored is one more than the time of the last exploration, or zero for never.
	lastExplored atomic.Int64
}

// Begin counts the start of an operation. Every Begin needs one End.
func (l *Load) Begin() { l.inFlight.Add(1) }

// End counts the end of an operation.
func (l *Load) End() { l.inFlight.Add(-1) }

// InFlight returns the number of operations between Begin and End.
func (l *Load) InFlight() int64 { return l.inFlight.Load() }

// Observe records how long an operation waited for the node's first response.
// Use Fail instead for an operation whose connection failed.
func (l *Load) Observe(nowNanos int64, latency time.Duration) {
	l.latency.observe(nowNanos, latency)
}

// ObserveProbe records the round-trip time of a successful probe. It also updates
// Latency, so that a node without traffic has a current figure.
func (l *Load) ObserveProbe(nowNanos int64, roundTrip time.Duration) {
	l.probe.observe(nowNanos, roundTrip)
	l.latency.observe(nowNanos, roundTrip)
}

// Fail records a refused or broken connection. Pickers then treat the node as very slow for one
// second.
func (l *Load) Fail(nowNanos int64) {
	l.penaltyUntil.Store(nowNanos + int64(failurePenalty))
}

// Reset forgets the measured latencies and any recent failure, but keeps the count of operations in
// flight. Call it when a node starts to recover.
func (l *Load) Reset() {
	l.latency.reset()
	l.probe.reset()
	l.penaltyUntil.Store(0)
	l.lastExplored.Store(0)
}

// Latency returns the recent latency of operations and probes, or zero if none was recorded. It is
// a peak EWMA: a moving average that jumps up to a slower sample at once, and falls back within
// seconds.
func (l *Load) Latency() time.Duration {
	return time.Duration(l.latency.micros() * float64(time.Microsecond))
}

// ProbeLatency is like [Load.Latency], but covers only probes. So slow queries don't raise it.
func (l *Load) ProbeLatency() time.Duration {
	return time.Duration(l.probe.micros() * float64(time.Microsecond))
}

// Penalised reports whether [Load.Fail] has recorded a failed connection within the last second.
func (l *Load) Penalised(nowNanos int64) bool { return nowNanos < l.penaltyUntil.Load() }

// latencyMicros returns the latency that pickers compare.
func (l *Load) latencyMicros(nowNanos int64) float64 {
	if l.Penalised(nowNanos) {
		return refusedLatencyMicros
	}
	return l.latency.micros()
}

// responseMicros returns the latency that outlier detection compares. It prefers
// probes, because a slow query does not make a slow node.
func (l *Load) responseMicros(nowNanos int64) float64 {
	if l.Penalised(nowNanos) {
		return refusedLatencyMicros
	}
	if m := l.probe.micros(); m > 0 {
		return m
	}
	return l.latency.micros()
}

// peakEWMA is an exponentially weighted moving average that rises at once and
// decays slowly, as in Twitter's Finagle. Concurrent writers may lose a sample,
// which is harmless and cheaper than a lock.
type peakEWMA struct {
	// bits holds the average in microseconds as a float64, or zero without samples.
	bits atomic.Uint64
	// at is the time of the last sample.
	at atomic.Int64
}

func (a *peakEWMA) observe(nowNanos int64, d time.Duration) {
	sample := max(float64(d)/float64(time.Microsecond), 1)
	last, old := a.at.Load(), a.micros()
	if sample <= old && time.Duration(nowNanos-last).Abs() < minSampleInterval {
		return
	}
	a.at.Store(nowNanos)
	if sample < old {
		sample += (old - sample) * decayFactor(float64(max(nowNanos-last, 0))/float64(decayTime))
	}
	a.bits.Store(math.Float64bits(sample))
}

// decayFactor returns e^-x. For the small x of a busy node it uses 1-x, whose error is x²/2.
func decayFactor(x float64) float64 {
	if x < 1e-4 {
		return 1 - x
	}
	return math.Exp(-x)
}

func (a *peakEWMA) micros() float64 { return math.Float64frombits(a.bits.Load()) }

func (a *peakEWMA) reset() {
	a.bits.Store(0)
	a.at.Store(0)
}
