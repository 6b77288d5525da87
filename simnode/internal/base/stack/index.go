package stack

import (
	"bytes"
	"hash/maphash"
)

// Index finds the entries of a stack by their keys. Unlike a map it has no pointers for the
// garbage collector to follow, and grows in one pass without reading a key. The zero value is empty.
type Index struct {
	// slots each have a hash in the upper half and the position plus one in the lower; 0 is free.
	// Collisions go to the next free slot.
	slots []uint64
	used  int
}

const (
	positionMask = 1<<32 - 1
	minSlots     = 16
)

var seed = maphash.MakeSeed()

func hashOf(key string) uint64 { return maphash.String(seed, key) &^ positionMask }

// home is where the search for a slot begins. It rises with the hash.
func (x *Index) home(slot uint64) int { return int(slot >> 32 * uint64(len(x.slots)) >> 32) }

func (x *Index) wrap(i int) int { return i & (len(x.slots) - 1) }

// Find returns the position of a key. keyAt gives the key at a position that was added.
func (x *Index) Find(key string, keyAt func(position int) string) (int, bool) {
	if x.used == 0 {
		return 0, false
	}
	return x.find(hashOf(key), func(position int) bool { return keyAt(position) == key })
}

// FindBytes is Find for a key in bytes.
func (x *Index) FindBytes(key []byte, keyAt func(position int) []byte) (int, bool) {
	if x.used == 0 {
		return 0, false
	}
	return x.find(maphash.Bytes(seed, key)&^positionMask, func(position int) bool { return bytes.Equal(keyAt(position), key) })
}

func (x *Index) find(hash uint64, hasKey func(position int) bool) (int, bool) {
	for i := x.home(hash); x.slots[i] != 0; i = x.wrap(i + 1) {
		if position := int(x.slots[i]&positionMask) - 1; x.slots[i]&^positionMask == hash && hasKey(position) {
			return position, true
		}
	}
	return 0, false
}

// Add enters a key.
func (x *Index) Add(key string, position int) { x.add(hashOf(key), position) }

// AddBytes is Add for a key in bytes.
func (x *Index) AddBytes(key []byte, position int) {
	x.add(maphash.Bytes(seed, key)&^positionMask, position)
}

func (x *Index) add(hash uint64, position int) {
	if x.used++; 2*x.used > len(x.slots) {
		old := x.slots
		x.slots = make([]uint64, max(2*len(old), minSlots))
		for _, slot := range old {
			if slot != 0 {
				x.put(slot)
			}
		}
	}
	x.put(hash | uint64(position+1))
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
	slot := hashOf(key) | uint64(position+1)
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

// Reset removes all keys, in a time that doesn't depend on their number.
func (x *Index) Reset() {
	x.slots, x.used = x.slots[:min(len(x.slots), minSlots)], 0
	clear(x.slots)
}
