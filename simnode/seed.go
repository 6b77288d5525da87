package simnode

import (
	"encoding/binary"
	"math/rand/v2"
	"sync"
)

// newRandom returns the source of random() and of UUIDs for a whole cluster, nil for the seed 0.
// One source for all sessions gives a sequential program the same values on whichever connections
// it uses. Each generation of images has values of its own, so that a new UUID isn't in the image.
func newRandom(seed, generation uint64) *rand.Rand {
	if seed == 0 {
		return nil
	}
	var key [32]byte
	binary.BigEndian.PutUint64(key[:], seed)
	binary.BigEndian.PutUint64(key[8:], generation)
	return rand.New(&sharedSource{source: rand.NewChaCha8(key)})
}

// sharedSource makes a source safe for concurrent use.
type sharedSource struct {
	mu     sync.Mutex
	source rand.Source
}

func (s *sharedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.source.Uint64()
}
