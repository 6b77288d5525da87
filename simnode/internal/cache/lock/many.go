package lock

import (
	"cmp"
	"slices"
	"sort"

	"github.com/anywriter/anywriter/simnode/internal/base/stack"
)

// A transaction that writes a million rows locks a million keys, and hardly any of them is
// asked for by another. So beyond its first locks an owner only lists those that are
// uncontested. Such a key gets its entry when it is asked for again.

// fewLocks is how many locks of an owner get an entry at once. Every request for a free key
// looks into the list of each owner that has more.
const fewLocks = 256

// find gives the entry of a key, nil if the key is free.
func (m *Manager) find(key string) *entry {
	if e := m.tables[key]; e != nil || len(m.listing) == 0 {
		return e
	}
	for _, o := range m.listing {
		if at, ok := o.position(key); ok {
			e := &entry{manager: m, key: key, holders: []holder{{o, o.taken.At(at).mode}}}
			m.tables[key], o.taken.At(at).entry = e, e
			return e
		}
	}
	return nil
}

// position gives the place in taken of a key that is listed.
func (o *Owner) position(key string) (int, bool) {
	if o.rising > 0 && key <= o.taken.At(fewLocks+o.rising-1).key {
		if i, ok := sort.Find(o.rising, func(i int) int { return cmp.Compare(key, o.taken.At(fewLocks+i).key) }); ok {
			return fewLocks + i, true
		}
	}
	return o.listed.Find(key, func(i int) string { return o.taken.At(i).key })
}

// list gives o a key without an entry, if that is possible.
func (m *Manager) list(o *Owner, key string, mode Mode) bool {
	at := o.taken.Len()
	if at > fewLocks {
		if last := o.taken.At(at - 1); last.key == key && last.mode.covers(mode) { // as DELETE asks twice
			return true
		}
	}
	if key == "" || at < fewLocks || m.fair || m.find(key) != nil {
		return false
	}
	if o.listed == nil {
		o.listed, m.listing = new(stack.Index), append(m.listing, o)
	}
	if at == fewLocks+o.rising && key > o.taken.At(at-1).key {
		o.rising++
	} else {
		o.listed.Add(key, at)
	}
	o.taken.Push(acquisition{key: key, mode: mode})
	return true
}

// unlist frees all keys that o has listed.
func (m *Manager) unlist(o *Owner) {
	if o.listed != nil {
		o.listed, m.listing = nil, slices.DeleteFunc(m.listing, func(other *Owner) bool { return other == o })
	}
}
