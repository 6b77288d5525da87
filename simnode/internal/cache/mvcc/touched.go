package mvcc

import (
	"cmp"
	"slices"
	"sort"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/stack"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
)

// keyUse is how a key was used, and since when: the protocol's (mode, base).
type keyUse struct {
	Mode txlog.Mode
	Base txlog.LSN
}

// touchedKeys is the keys that a transaction has used. A large one takes most keys of an index in
// rising order; those need neither hashing nor sorting. The zero value is empty.
type touchedKeys struct {
	hashed map[txlog.Key]keyUse
	runs   []*keyRun // by their keys
}

// keyRun is keys of one index in the order of their use. It is never empty.
type keyRun struct {
	stack.Of[txlog.KeyRef]
	header txlog.Key
	rising int         // so many at the beginning are in order
	others stack.Index // of the rest
}

func (r *keyRun) last() *txlog.KeyRef { return r.At(r.Len() - 1) }

// runOf finds the run of a key's index, or the place for it.
func (s *touchedKeys) runOf(key txlog.Key) (int, bool) {
	return slices.BinarySearchFunc(s.runs, index.Header(key), func(r *keyRun, h txlog.Key) int { return cmp.Compare(r.header, h) })
}

// inRun gives a key's entry in a run, nil if it has none.
func (s *touchedKeys) inRun(key txlog.Key) *txlog.KeyRef {
	at, ok := s.runOf(key)
	if !ok {
		return nil
	}
	r := s.runs[at]
	if r.last().Key == key {
		return r.last()
	}
	i, ok := r.others.Find(string(key), func(i int) string { return string(r.At(i).Key) })
	if !ok && key <= r.At(r.rising-1).Key {
		i, ok = sort.Find(r.rising, func(i int) int { return strings.Compare(string(key), string(r.At(i).Key)) })
	}
	if !ok {
		return nil
	}
	return r.At(i)
}

// Get gives the use of a key, if it has one.
func (s *touchedKeys) Get(key txlog.Key) (keyUse, bool) {
	if ref := s.inRun(key); ref != nil {
		return keyUse{ref.Mode, ref.Base}, true
	}
	use, ok := s.hashed[key]
	return use, ok
}

// Set changes a key that is there.
func (s *touchedKeys) Set(key txlog.Key, use keyUse) {
	if ref := s.inRun(key); ref != nil {
		ref.Mode, ref.Base = use.Mode, use.Base
		return
	}
	s.hashed[key] = use
}

// Add enters a new key. Runs begin after so many others.
func (s *touchedKeys) Add(key txlog.Key, use keyUse, many int) {
	at, ok := s.runOf(key)
	if len(s.hashed) < many {
		if s.hashed == nil {
			s.hashed = make(map[txlog.Key]keyUse)
		}
		s.hashed[key] = use
		return
	}
	if !ok {
		s.runs = slices.Insert(s.runs, at, &keyRun{header: index.Header(key)})
	}
	r := s.runs[at]
	if !ok || r.rising == r.Len() && key > r.last().Key {
		r.rising++
	} else {
		r.others.Add(string(key), r.Len())
	}
	r.Push(txlog.KeyRef{Key: key, Mode: use.Mode, Base: use.Base})
}

// Remove takes the newest key of an index out.
func (s *touchedKeys) Remove(key txlog.Key) {
	at, ok := s.runOf(key)
	if !ok || s.runs[at].last().Key != key {
		delete(s.hashed, key)
		return
	}
	r := s.runs[at]
	r.Pop()
	r.others.Remove(string(key), r.Len())
	if r.rising = min(r.rising, r.Len()); r.Len() == 0 {
		s.runs = slices.Delete(s.runs, at, at+1)
	}
}

// Clear takes all keys out, and keeps the memory that a small transaction needs.
func (s *touchedKeys) Clear() {
	clear(s.hashed)
	s.runs = nil
}

// OnlyShared reports whether no key is written or locked.
func (s *touchedKeys) OnlyShared() bool {
	for _, use := range s.hashed {
		if use.Mode != txlog.ModeShared {
			return false
		}
	}
	for _, r := range s.runs {
		for i := range r.Len() {
			if r.At(i).Mode != txlog.ModeShared {
				return false
			}
		}
	}
	return true
}

// Sorted lists the keys and some more, in order. It calls stop at each step; once that has
// returned true it must go on doing so, and the result is void.
func (s *touchedKeys) Sorted(stop func() bool, more []txlog.KeyRef) []txlog.KeyRef {
	more = slices.Grow(more, len(s.hashed))
	for key, use := range s.hashed {
		more = append(more, txlog.KeyRef{Key: key, Mode: use.Mode, Base: use.Base})
	}
	slices.SortFunc(more, func(a, b txlog.KeyRef) int {
		if stop() {
			return 0
		}
		return cmp.Compare(a.Key, b.Key)
	})
	if len(s.runs) == 0 {
		return more
	}
	size := len(more)
	for _, r := range s.runs {
		size += r.Len()
	}
	all := make([]txlog.KeyRef, 0, size)
	for _, r := range s.runs {
		order := r.order(stop)
		if stop() {
			return nil
		}
		for i := range r.Len() {
			if order != nil {
				i = int(order[i])
			}
			for ; len(more) > 0 && more[0].Key < r.At(i).Key; more = more[1:] {
				all = append(all, more[0])
			}
			all = append(all, *r.At(i))
		}
	}
	return append(all, more...)
}

// order lists the positions by their keys; nil if that is how they stand. It merges the stretches
// that rise, which in a load are often few and long.
func (r *keyRun) order(stop func() bool) []int32 {
	if r.rising == r.Len() {
		return nil
	}
	order, spare := make([]int32, r.Len()), make([]int32, r.Len())
	var starts []int
	for i := range order {
		if order[i] = int32(i); i == 0 || r.At(i).Key < r.At(i-1).Key {
			starts = append(starts, i)
		}
	}
	r.merge(stop, order, spare, append(starts, len(order)))
	return order
}

// merge makes one sorted stretch of those that order has between bounds.
func (r *keyRun) merge(stop func() bool, order, spare []int32, bounds []int) {
	if len(bounds) <= 2 || stop() {
		return
	}
	half := len(bounds) / 2
	r.merge(stop, order, spare, bounds[:half+1])
	r.merge(stop, order, spare, bounds[half:])
	left, right := append(spare[:0], order[bounds[0]:bounds[half]]...), order[bounds[half]:bounds[len(bounds)-1]]
	for to := bounds[0]; len(left) > 0 && !stop(); to++ {
		if len(right) > 0 && r.At(int(right[0])).Key < r.At(int(left[0])).Key {
			order[to], right = right[0], right[1:]
		} else {
			order[to], left = left[0], left[1:]
		}
	}
}
