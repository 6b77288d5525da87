package sequence

import (
	"context"
	"fmt"
	"math"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// Fetch reserves count units of a counter in the log and gives the first of them. Units are
// counted from 1, and a count of 0 only tells the next one. It must be safe for concurrent use.
type Fetch func(ctx context.Context, counter uint32, count int64) (first int64, err error)

// oidCounter is the counter in the log that numbers relations.
const oidCounter uint32 = 0

// Allocator is a node's stock of OIDs. Use NewAllocator. It is safe for concurrent use.
type Allocator struct {
	fetch Fetch

	// turn guards the fields below. It is a channel, because its holder may wait for the log.
	turn      chan struct{}
	next, end int64 // the units in stock are next … end-1
	size      int64 // of the last fetch
}

// NewAllocator makes an empty stock.
func NewAllocator(fetch Fetch) *Allocator {
	return &Allocator{fetch: fetch, turn: make(chan struct{}, 1), size: firstBlock / 2}
}

// NextOID gives an OID for a new relation, at or above catalog.FirstUserOID. Errors
// are those of Fetch, and context.Cause(ctx).
func (a *Allocator) NextOID(ctx context.Context) (uint32, error) {
	select {
	case a.turn <- struct{}{}:
		defer func() { <-a.turn }()
	case <-ctx.Done():
		return 0, context.Cause(ctx)
	}
	if a.next == a.end {
		a.size = min(a.size*2, lastBlock)
		first, err := a.fetch(ctx, oidCounter, a.size)
		if err != nil {
			return 0, fmt.Errorf("sequence: reserve %d OIDs: %w", a.size, err)
		}
		a.next, a.end = first, first+a.size
	}
	oid := int64(catalog.FirstUserOID) - 1 + a.next
	if oid > math.MaxUint32 {
		return 0, sqlerr.New("54000", "no more OIDs for new relations")
	}
	a.next++
	return uint32(oid), nil
}

// Reach returns when the storage has answered a request, or with the error of Fetch.
func (a *Allocator) Reach(ctx context.Context) error {
	_, err := a.fetch(ctx, oidCounter, 0)
	return err
}
