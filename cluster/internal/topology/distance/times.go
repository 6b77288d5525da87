package distance

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"
)

const (
	// probeSamples take two seconds. A busy machine delays single probes, so only the shortest counts.
	probeSamples = 8
	// fewSamples is the number of statements in a row, or of probes, after which a node counts as slow.
	fewSamples = 3

	// statementSamples show whether a steady share of the statements is slow, such as all writes. The
	// longest rareStatements of them don't count, because a program has some slow statements on any node.
	statementSamples, rareStatements = 16, 2
	// meanDivisor discounts their mean. If the statements are as slow on a farther node, its round trip
	// then adds at most a quarter to those that go there.
	meanDivisor = 4

	// slowdownFactor is by how much a distant node's probes must exceed its usual ones to count as slow.
	slowdownFactor = 3
	// probesPerPeriod take a minute. The usual probe is the shortest of this period and the last. So a lasting
	// delay becomes usual, as it is for a program that has just started.
	probesPerPeriod = 240
)

// Times holds the recent response times of one node. The zero value has none. Calls of RecordProbe must not
// overlap; the other methods are safe for concurrent use, and take no lock.
type Times struct {
	// probes has the newest round trip first. shortest has that of the present period, and that of the last or
	// 0. These fields and probeCount belong to RecordProbe.
	probes     []time.Duration
	shortest   [2]time.Duration
	probeCount int

	roundTrip atomic.Int64
	distant   atomic.Bool

	// statements is a ring buffer, and recorded counts the writes to it.
	statements [statementSamples]atomic.Int64
	recorded   atomic.Uint32
}

// RecordProbe records the round trip of an answered probe.
func (t *Times) RecordProbe(roundTrip time.Duration) {
	roundTrip = max(roundTrip, 1)
	t.probes = slices.Insert(t.probes[:min(len(t.probes), probeSamples-1)], 0, roundTrip)
	t.roundTrip.Store(int64(slices.Min(t.probes)))

	if t.probeCount%probesPerPeriod == 0 {
		t.shortest = [2]time.Duration{roundTrip, t.shortest[0]}
	}
	t.probeCount++
	t.shortest[0] = min(t.shortest[0], roundTrip)
	usual := min(t.shortest[0], cmp.Or(t.shortest[1], roundTrip))
	latest := slices.Min(t.probes[:min(len(t.probes), fewSamples)])
	t.distant.Store(usual > Window(0) && latest <= slowdownFactor*usual)
}

// RecordStatement records how long a statement has waited for its first response.
func (t *Times) RecordStatement(latency time.Duration) {
	t.statements[t.recorded.Add(1)%statementSamples].Store(int64(latency))
}

// Distant reports whether the node's probes take long because of where it is: they haven't been much faster
// lately. Programs in other regions may find the node near, so it doesn't count as slow.
func (t *Times) Distant() bool { return t.distant.Load() }

// RoundTrip returns Summary.RoundTrip.
func (t *Times) RoundTrip() time.Duration { return time.Duration(t.roundTrip.Load()) }

// Summary describes a node's recent times.
type Summary struct {
	// RoundTrip is that of the shortest recent probe, or 0 without any.
	RoundTrip time.Duration
	// Statement is how long the node certainly takes for a statement: the shortest of the last few, or a
	// part of the recent mean if that is more. It is 0 until there have been a few.
	Statement time.Duration
}

// Summary returns the present times.
func (t *Times) Summary() Summary {
	var recent [statementSamples]time.Duration // the newest first
	newest := t.recorded.Load()
	for age := range uint32(statementSamples) {
		recent[age] = time.Duration(t.statements[(newest-age)%statementSamples].Load())
	}
	shortest := slices.Min(recent[:fewSamples])
	slices.Sort(recent[:])
	var sum time.Duration
	for _, latency := range recent[:statementSamples-rareStatements] {
		sum += latency
	}
	mean := sum / (statementSamples - rareStatements)
	return Summary{RoundTrip: t.RoundTrip(), Statement: max(shortest, mean/meanDivisor)}
}
