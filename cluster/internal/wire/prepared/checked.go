package prepared

import (
	"hash/maphash"
	"sync"
)

// maxTexts bounds the set to about a megabyte. A program with more texts than that
// probably uses most of them only once.
const maxTexts = 1 << 15

// Texts is a set of statement texts or names. It keeps only their hashes, so it suits facts
// whose rare confusion does no harm, such as that a server has accepted a text. It is safe for
// concurrent use. Create it with NewTexts.
type Texts struct {
	seed maphash.Seed

	mu     sync.RWMutex // mu guards hashes.
	hashes map[uint64]struct{}
}

// NewTexts returns an empty set.
func NewTexts() *Texts {
	return &Texts{seed: maphash.MakeSeed(), hashes: make(map[uint64]struct{})}
}

// Has reports whether the text is in the set.
func (t *Texts) Has(sql string) bool {
	h := maphash.String(t.seed, sql)
	t.mu.RLock()
	defer t.mu.RUnlock()
	_, ok := t.hashes[h]
	return ok
}

// Add puts the text into the set. A full set is emptied first.
func (t *Texts) Add(sql string) {
	h := maphash.String(t.seed, sql)
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.hashes) >= maxTexts {
		clear(t.hashes)
	}
	t.hashes[h] = struct{}{}
}

// Drop removes the text.
func (t *Texts) Drop(sql string) {
	if !t.Has(sql) {
		return // most texts that fail were never prepared
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.hashes, maphash.String(t.seed, sql))
}
