package sequence

import "github.com/anywriter/anywriter/simnode/internal/schema/catalog"

// The length of a node's block doubles each time, from the first to the last of these: a
// sequence that is used once wastes at most 7 values when the node ends.
const (
	firstBlock = 8
	lastBlock  = 256
)

// A block has at most one in so many of the values that are left. The 16 nodes of the largest
// cluster then take a quarter of them at once, and the last 127 values go one by one.
const shares = 64

// Stock is how one life of a node draws from the counters. It is safe for concurrent use.
type Stock struct {
	counters *Counters
	node     int
	blocks   bool
}

// Stock begins a life of a node. With blocks the node takes many values at once, so that they are
// not in order across nodes; those of its earlier lives are lost.
func (c *Counters) Stock(node int, blocks bool) *Stock {
	return &Stock{counters: c, node: node, blocks: blocks}
}

// block is the values that a node has in stock. It is kept with the run, so that setval and
// ALTER SEQUENCE make it void on all nodes at once.
type block struct {
	stretch
	life *Stock
	size int64 // as asked for
}

// take gives the values that a session caches, at least one.
func (n *Stock) take(r *run, s *catalog.Sequence) (stretch, error) {
	cache := max(s.Cache, 1)
	if !n.blocks {
		return r.take(s, cache)
	}
	b := r.blocks[n.node]
	if b == nil || b.life != n {
		if r.blocks == nil {
			r.blocks = make(map[int]*block)
		}
		b = &block{life: n, size: firstBlock / 2}
		r.blocks[n.node] = b
	}
	if !b.has(s) {
		left := ahead(s, r.last)
		if s.Cycle {
			left = ahead(s, origin(s))
		}
		b.size = max(min(b.size*2, lastBlock, int64(left/shares)), 1)
		var err error
		if b.stretch, err = r.take(s, max(b.size, cache)); err != nil {
			return stretch{}, err
		}
	}
	return b.cut(cache), nil
}

// used is the position without the unused values of the last block. Those of other blocks count
// as given out.
func (r *run) used() position {
	for _, b := range r.blocks {
		if b.left > 0 && b.next+(b.left-1)*b.increment == r.last {
			return position{b.next - b.increment, true}
		}
	}
	return r.position
}

// set moves the position and makes all blocks void.
func (r *run) set(p position) { r.position, r.blocks = p, nil }
