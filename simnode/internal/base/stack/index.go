package stack

import "hash/maphash"

// Index finds the entries of a stack by their keys. Unlike a map it has no pointers for the
// garbage collector to follow, and grows in one pass without reading a key. The zero value is empty.
type Index struct {
	seed maphash.Seed
	// slots each have a hash in the upper half and the position plus one in the lower; 0 is free.
	// Collisions go to the next free slot.
	slots []uint64
	used  int
}

const positionMask = 1<<32 - 1

func (x *Index) hash(key string) uint64 { return maphash.String(x.seed, key) &^ positionMask }

// home is where the search for a slot begins. It rises with the hash.
func (x *Index) home(slot uint64) int { return int(slot >> 32 * uint64(len(x.slots)) >> 32) }

func (x *Index) wrap(i int) int { return i & (len(x.slots) - 1) }

// Find returns the position of a key. keyAt gives the key at a position that was added.
func (x *Index) Find(key string, keyAt func(position int) string) (int, bool) {
	if x.used == 0 {
		return 0, false
	}
	hash := x.hash(key)
	for i := x.home(hash); x.slots[i] != 0; i = x.wrap(i + 1) {
		if position := int(x.slots[i]&positionMask) - 1; x.slots[i]&^positionMask == hash && keyAt(position) == key {
			return position, true
		}
	}
	return 0, false
}

// Add enters a key.
func (x *Index) Add(key string, position int) {
	if x.slots == nil {
		x.seed = maphash.MakeSeed()
	}
	if x.used++; 2*x.used > len(x.slots) {
		old := x.slots
		x.slots = make([]uint64, max(2*len(old), 16))
		for _, slot := range old {
			if slot != 0 {
				x.put(slot)
			}
		}
	}
	x.put(x.hash(key) | uint64(position+1))
}

func (x *Index) put(slot uint64) {
	i := x.home(slot)
	for x.slots[i] != 0 {
		i = x.wrap(i + 1)
	}
	x.slots[i] = slot
}

// Remove undoes Add. It ignores a key that isn't there.
func (x *Index) Remove(key string, position int) {
	if x.used == 0 {
		return
	}
	slot := x.hash(key) | uint64(position+1)
	i := x.home(slot)
	for ; x.slots[i] != slot; i = x.wrap(i + 1) {
		if x.slots[i] == 0 {
			return
		}
	}
	x.slots[i], x.used = 0, x.used-1
	for i = x.wrap(i + 1); x.slots[i] != 0; i = x.wrap(i + 1) { // the gap must not hide those behind it
		slot, x.slots[i] = x.slots[i], 0
		x.put(slot)
	}
}
