package balancer

import "math/bits"

// None is what Pick returns when no candidate is available.
const None = -1

// MaxCandidates is the largest number of candidates in a View.
const MaxCandidates = 256

// Picker chooses a candidate for one operation. It is called from many
// goroutines at once, so it must be safe for concurrent use, and it must not
// block. The pickers of this package are stateless.
type Picker interface {
	// Pick returns the index of a candidate that v.Available(r) yields, or None. It can ignore
	// r.Key, because the package's function [Pick] sends requests with a key to [Affinity] instead.
	Pick(v *View, r Request) int
	// Name identifies the picker in messages. For the pickers of this package it
	// is the name that Parse accepts.
	Name() string
}

// Request describes one operation. The zero value is valid and excludes nothing.
type Request struct {
	// Seq is the operation's sequence number. The pickers derive the round-robin order and all
	// random choices from it, so the same sequence numbers give the same choices.
	Seq uint64
	// Seed makes the random choices of one process differ from another's.
	Seed uint64
	// NowNanos is the current time in nanoseconds, from the same clock as the times that are passed
	// to the methods of [Load].
	NowNanos int64
	// Key is the hash of the operation's key; see [KeyOf]. Operations with the same key go to the
	// same node when possible. Key is valid only if Keyed is true.
	Key uint64
	// Keyed is true if the operation has a key.
	Keyed bool
	// Excluded holds the candidates that must not be picked, such as those already tried.
	Excluded Set
	// Trace, if not nil, receives the reason for the choice.
	Trace *Trace
}

// Pick returns the index of a candidate in v, or None. It uses Affinity for a
// request with a key, and p for any other.
func Pick(p Picker, v *View, r Request) int {
	if r.Keyed {
		return Affinity{}.Pick(v, r)
	}
	return p.Pick(v, r)
}

// Set is a set of candidate indices. The zero value is empty.
type Set struct {
	words [MaxCandidates / 64]uint64
}

// With returns a copy of s with i added. It ignores indices outside [0, MaxCandidates).
func (s Set) With(i int) Set {
	if i >= 0 && i < MaxCandidates {
		s.add(i)
	}
	return s
}

func (s *Set) add(i int) { s.words[i/64] |= 1 << (i % 64) }

// Has reports whether i is in s.
func (s *Set) Has(i int) bool {
	return i >= 0 && i < MaxCandidates && s.words[i/64]&(1<<(i%64)) != 0
}

// Empty reports whether s has no elements.
func (s *Set) Empty() bool {
	return s.words[0]|s.words[1]|s.words[2]|s.words[3] == 0
}

// Len returns the number of indices in s.
func (s *Set) Len() int {
	n := 0
	for _, w := range s.words {
		n += bits.OnesCount64(w)
	}
	return n
}
