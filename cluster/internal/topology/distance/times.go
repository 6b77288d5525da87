package distance

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"
)

// A busy machine delays single responses, and a program has some slow statements. So only the shortest of
// the last few times counts.
const (
	// probeSamples take two seconds.
	probeSamples = 8
	// fewSamples is the number of statements, or of probes, after which a node counts as slow.
	fewSamples = 3
	// slowdownFactor is by how much a distant node's probes must exceed its shortest one ever to count as slow.
	slowdownFactor = 3
)

// Times holds the recent response times of one node. The zero value has none. Calls of RecordProbe must not
// overlap; the other methods are safe for concurrent use, and take no lock.
type Times struct {
	// probes has the newest round trip first, and shortest is the shortest ever. Both belong to RecordProbe.
	probes   []time.Duration
	shortest time.Duration

	roundTrip atomic.Int64
	distant   atomic.Bool

	// statements is a ring buffer, and recorded counts the writes to it.
	statements [fewSamples]atomic.Int64
	recorded   atomic.Uint32
}

// RecordProbe records the round trip of an answered probe.
func (t *Times) RecordProbe(roundTrip time.Duration) {
	roundTrip = max(roundTrip, 1)
	t.probes = slices.Insert(t.probes[:min(len(t.probes), probeSamples-1)], 0, roundTrip)
	t.shortest = min(cmp.Or(t.shortest, roundTrip), roundTrip)
	t.roundTrip.Store(int64(slices.Min(t.probes)))

	latest := slices.Min(t.probes[:min(len(t.probes), fewSamples)])
	t.distant.Store(t.shortest > Window(0) && latest <= slowdownFactor*t.shortest)
}

// RecordStatement records how long a statement has waited for its first response.
func (t *Times) RecordStatement(latency time.Duration) {
	t.statements[t.recorded.Add(1)%fewSamples].Store(int64(latency))
}

// Distant reports whether the node's probes take long because of where it is: they have never been much
// faster. Programs in other regions may find the node near, so it doesn't count as slow.
func (t *Times) Distant() bool { return t.distant.Load() }

// RoundTrip returns Summary.RoundTrip.
func (t *Times) RoundTrip() time.Duration { return time.Duration(t.roundTrip.Load()) }

// Summary has the shortest of a node's recent times.
type Summary struct {
	// RoundTrip is that of the probes, or 0 without any.
	RoundTrip time.Duration
	// Statement is that of the statements, or 0 until there have been a few.
	Statement time.Duration
}

// Summary returns the present times.
func (t *Times) Summary() Summary {
	statement := t.statements[0].Load()
	for i := range t.statements {
		statement = min(statement, t.statements[i].Load())
	}
	return Summary{RoundTrip: t.RoundTrip(), Statement: time.Duration(statement)}
}
