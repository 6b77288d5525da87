package handles

import (
	"math"
	"time"
)

// LeaseTimes summarizes the durations of some leases. The zero value has none.
type LeaseTimes struct {
	count int
	// sum adds up the durations in nanoseconds, sumOfRoots their square roots, and sumOfSquares their squares.
	sum, sumOfRoots, sumOfSquares float64
	// sumInUse adds up the slots that were in use at the end of each lease.
	sumInUse int
}

// Add records a lease that has held its slot for a time, and has ended while inUse slots were taken.
func (t *LeaseTimes) Add(held time.Duration, inUse int) {
	nanos := float64(max(held, 1))
	t.merge(LeaseTimes{count: 1, sum: nanos, sumOfRoots: math.Sqrt(nanos), sumOfSquares: nanos * nanos, sumInUse: inUse})
}

func (t *LeaseTimes) merge(other LeaseTimes) {
	t.count += other.count
	t.sum += other.sum
	t.sumOfRoots += other.sumOfRoots
	t.sumOfSquares += other.sumOfSquares
	t.sumInUse += other.sumInUse
}

// maxRelativeError bounds the standard error of the mean root. That is 8 % of the typical duration,
// a fifth of the slowdown that counts.
const maxRelativeError = 0.04

// precise reports whether there are enough leases for their variance. A mix of short and long
// statements needs more of them than uniform work.
func (t *LeaseTimes) precise() bool {
	count := float64(t.count)
	meanRoot := t.sumOfRoots / count
	variance := t.sum/count - meanRoot*meanRoot
	return variance/count <= math.Pow(maxRelativeError*meanRoot, 2)
}

// measurement is the result of one window of leases. The zero value is none.
type measurement struct {
	// mean is inversely proportional to the throughput of a slot. meanError is its standard error.
	mean, meanError time.Duration
	// typical is the square of the mean root. One lease that waits for a lock would dominate the
	// mean, and the geometric mean would overlook a tenth of the leases that holds all the slots.
	typical time.Duration
	// inUse is the mean number of slots in use.
	inUse int
}

func (t *LeaseTimes) measurement() measurement {
	count := float64(t.count)
	mean := t.sum / count
	variance := max(t.sumOfSquares/count-mean*mean, 0)
	return measurement{
		mean:      time.Duration(mean),
		meanError: time.Duration(math.Sqrt(variance / count)),
		typical:   time.Duration(math.Pow(t.sumOfRoots/count, 2)),
		inUse:     (t.sumInUse + t.count/2) / t.count,
	}
}

// slowdown returns by which factor the leases are slower than those of an earlier measurement. The mean
// counts as far as it is certain: if the program's processors are the limit, only a few leases wait longer.
func (m measurement) slowdown(earlier measurement) float64 {
	return max(ratio(m.typical, earlier.typical), ratio(m.mean-m.meanError, earlier.mean+earlier.meanError))
}

const (
	// minWindowTime outlasts the time slices of a busy machine.
	minWindowTime = 100 * time.Millisecond
	// minWindowLeases makes it unlikely that a window lacks a kind of work with a share of a tenth.
	minWindowLeases = 64
	// saturatedWindowLeases measures a queue's throughput to 6 % if a quarter of the work takes 13 times as long.
	saturatedWindowLeases = 512
)

// window collects the leases that end while a node's slots stay the same.
type window struct {
	// skip is how many leases must still end before the window begins. They began with other slots.
	skip int
	// notBefore is the earliest time for the window to begin.
	notBefore int64
	// beganAt is 0 until the window has begun.
	beganAt int64
	leases  LeaseTimes
}

// add returns the window with the leases that have ended since the last call.
func (w window) add(ended LeaseTimes, now int64) window {
	if w.beganAt != 0 {
		w.leases.merge(ended)
		return w
	}
	w.skip -= ended.count
	if w.skip <= 0 && now >= w.notBefore {
		w.beganAt = now
	}
	return w
}

func (w window) complete(now int64, minLeases int) bool {
	return w.leases.count >= minLeases && now-w.beganAt >= int64(minWindowTime) && w.leases.precise()
}
