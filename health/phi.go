package health

import (
	"math"
	"slices"
	"time"
)

const (
	// window is the number of round trips that the detector keeps: four seconds of probes.
	// That is enough for a mean, and a node that slows down is noticed within three probes.
	window = 16
	// A node becomes Suspect, or is cut off, when its silence has a probability of 10^-phi.
	suspectPhi = 3
	cutPhi     = 8
	// The standard deviation is at least 10 ms and a quarter of the mean, because sixteen
	// equal samples do not guarantee a seventeenth.
	minDeviation      = 10 * time.Millisecond
	minDeviationShare = 4

	// suspectFloor is the shortest time without a response after which a probe counts as late,
	// which makes its node Suspect. It exceeds any healthy round trip within a region, including
	// pauses for garbage collection.
	suspectFloor = 150 * time.Millisecond
	// CutFloor is the shortest time without a response after which the monitor cuts a node off,
	// which closes its connections. With a probe every 250 ms, a frozen node is cut off within 650
	// ms. A node that responds 200 ms late is still far from this limit.
	CutFloor = 400 * time.Millisecond
	// Ceiling is the time without a response after which the monitor cuts a node off, however slow
	// the node's earlier probes were, and even if no other node responds. A successful liveness
	// check or a large upload still delays the cut.
	Ceiling = 2 * time.Second
)

// phiDetector is a phi-accrual failure detector that models the round-trip times of
// probes as a normal distribution (N. Hayashibara et al., "The φ Accrual Failure
// Detector", SRDS 2004). It is a plain value. The zero value has no samples and uses
// suspectFloor and CutFloor.
type phiDetector struct {
	// samples is a ring buffer with count valid entries. next is the index to write.
	samples     [window]time.Duration
	count, next int
}

// Observe returns a copy of d to which the round-trip time of one more probe has been added. A
// phiDetector keeps the last 16 times.
func (d phiDetector) Observe(roundTrip time.Duration) phiDetector {
	d.samples[d.next] = max(roundTrip, 0)
	d.next = (d.next + 1) % window
	d.count = min(d.count+1, window)
	return d
}

// Phi returns how unusual it is for the node not to have responded for the given time. The result
// is -log10 of the probability that a response takes even longer, so 3 means a chance of 1 in 1000.
// It grows with the silence, up to 300.
func (d phiDetector) Phi(silence time.Duration) float64 {
	mean, deviation := d.distribution()
	p := 0.5 * math.Erfc((silence.Seconds()-mean)/(deviation*math.Sqrt2))
	return min(-math.Log10(p), 300)
}

// SuspectAfter returns how long a probe may wait for a response before it counts as late. The
// result is between suspectFloor and half of [Ceiling].
func (d phiDetector) SuspectAfter() time.Duration {
	return min(max(d.silenceAt(suspectPhi), suspectFloor), Ceiling/2)
}

// CutAfter returns how long a probe may wait for a response before its node may be cut off. The
// result is between [CutFloor] and [Ceiling].
func (d phiDetector) CutAfter() time.Duration {
	return min(max(d.silenceAt(cutPhi), CutFloor), Ceiling)
}

// silenceAt is the inverse of Phi.
func (d phiDetector) silenceAt(phi float64) time.Duration {
	mean, deviation := d.distribution()
	z := math.Sqrt2 * math.Erfcinv(2*math.Pow(10, -phi))
	return time.Duration((mean + z*deviation) * float64(time.Second))
}

// distribution returns the mean and the standard deviation in seconds.
func (d phiDetector) distribution() (mean, deviation float64) {
	for i := range d.count {
		mean += d.samples[i].Seconds()
	}
	mean /= max(float64(d.count), 1)
	for i := range d.count {
		diff := d.samples[i].Seconds() - mean
		deviation += diff * diff
	}
	deviation = math.Sqrt(deviation / max(float64(d.count), 1))
	return mean, max(deviation, minDeviation.Seconds(), mean/minDeviationShare)
}

// shortest returns the shortest recent round trip, or zero without samples.
func (d phiDetector) shortest() time.Duration { return slices.Min(d.samples[:max(d.count, 1)]) }

// last returns the latest round trip, or zero without samples.
func (d phiDetector) last() time.Duration { return d.samples[(d.next+window-1)%window] }

// Mean returns the mean of the recent round trips, or zero without samples.
func (d phiDetector) Mean() time.Duration {
	mean, _ := d.distribution()
	return time.Duration(mean * float64(time.Second))
}
