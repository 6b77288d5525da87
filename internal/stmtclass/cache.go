package stmtclass

import (
	"hash/maphash"
	"sync/atomic"
)

// Cache remembers the classes of up to 4,096 recent texts, so that a call can classify its statement before it looks
// for a node. It keeps no text, only a hash of 128 bits. It is safe for concurrent use, and a nil Cache remembers nothing.
type Cache struct {
	seeds [2]maphash.Seed
	// sets is indexed by a text's hash. Each set has four slots, so that frequent texts seldom displace each other.
	sets [1024][4]atomic.Pointer[cached]
	// misses chooses the slot that a new text gets in a full set.
	misses atomic.Uint32
}

// cached is the classification of one text. It is immutable.
type cached struct {
	hash     [2]uint64
	info     Info
	onlySets bool
}

// NewCache returns an empty cache.
func NewCache() *Cache {
	return &Cache{seeds: [...]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}}
}

// Classify returns v.Classify(sql).
func (c *Cache) Classify(v Version, sql string) Info {
	if c == nil {
		return v.Classify(sql)
	}
	return c.lookUp(v, sql).info
}

// OnlySets reports whether settings are the only session state that a text changes, and the function [OnlySets] is true
// for it.
func (c *Cache) OnlySets(v Version, sql string) bool {
	if c == nil {
		return v.Classify(sql).Dirt == DirtSetting && OnlySets(sql)
	}
	return c.lookUp(v, sql).onlySets
}

func (c *Cache) lookUp(v Version, sql string) *cached {
	// maphash.String would hash a long text in parts of 128 bytes, at twice the cost.
	hash := [...]uint64{maphash.Comparable(c.seeds[0], sql), maphash.Comparable(c.seeds[1], sql)}
	set := &c.sets[hash[0]%uint64(len(c.sets))]
	slot := 0
	for ; slot < len(set); slot++ {
		entry := set[slot].Load()
		if entry == nil {
			break
		}
		if entry.hash == hash && entry.info.holdsFor(v) {
			return entry
		}
	}
	if slot == len(set) {
		slot = int(c.misses.Add(1) % uint32(len(set)))
	}
	entry := &cached{hash: hash, info: v.Classify(sql)}
	entry.onlySets = entry.info.Dirt == DirtSetting && OnlySets(sql)
	set[slot].Store(entry)
	return entry
}
