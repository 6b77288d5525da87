package eval

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/stack"
)

// keyTable numbers distinct keys from 0, in the order of their arrival. The zero value is empty.
//
// It is the hash table of groups, joins and DISTINCT. A map would allocate each key, and the garbage
// collector would visit them all.
type keyTable struct {
	keys  []byte // keys has all keys in a row.
	ends  []int  // ends has the end of each key in keys.
	index stack.Index
}

func (t *keyTable) len() int { return len(t.ends) }

// has reports whether a key has been added.
func (t *keyTable) has(key []byte) bool { return t.find(key) >= 0 }

// find returns the number of a key, or -1.
func (t *keyTable) find(key []byte) int {
	if number, ok := t.index.FindBytes(key, t.key); ok {
		return number
	}
	return -1
}

// add returns the number of a key, which it copies if it is new.
func (t *keyTable) add(key []byte) (number int, isNew bool) {
	if number := t.find(key); number >= 0 {
		return number, false
	}
	t.index.AddBytes(key, t.len())
	if cap(t.keys)-len(t.keys) < len(key) { // see appendDoubling
		t.keys = slices.Grow(t.keys, len(t.keys)+len(key))
	}
	t.keys = append(t.keys, key...)
	t.ends = appendDoubling(t.ends, len(t.keys))
	return t.len() - 1, true
}

// key returns the key with a number. It is valid until reset, and an append to it makes a copy.
func (t *keyTable) key(number int) []byte {
	start, end := 0, t.ends[number]
	if number > 0 {
		start = t.ends[number-1]
	}
	return t.keys[start:end:end]
}

// reset removes all keys.
func (t *keyTable) reset() {
	t.index.Reset()
	t.keys, t.ends = t.keys[:0], t.ends[:0]
}

// buckets groups the entries of a list by their keys. It holds only the entries' positions in the list.
// The zero value is empty.
type buckets struct {
	keys keyTable
	// chains has the first and the last entry of each key.
	chains stack.Of[struct{ first, last int32 }]
	// links has, for each entry, the next one with the same key, or -1.
	links stack.Of[int32]
}

// add gives the list's next entry a key, and reports whether the key is new.
func (b *buckets) add(key []byte) (isNew bool) {
	entry := int32(b.links.Len())
	b.links.Push(-1)
	number, isNew := b.keys.add(key)
	if isNew {
		b.chains.Push(struct{ first, last int32 }{entry, entry})
		return true
	}
	chain := b.chains.At(number)
	*b.links.At(int(chain.last)), chain.last = entry, entry
	return false
}

// first returns the first entry of the key with a number. For the number -1 it returns -1.
func (b *buckets) first(number int) int {
	if number < 0 {
		return -1
	}
	return int(b.chains.At(number).first)
}

// next returns the next entry with the same key, or -1.
func (b *buckets) next(entry int) int { return int(*b.links.At(entry)) }
