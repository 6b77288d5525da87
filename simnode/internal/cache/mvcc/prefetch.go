package mvcc

import (
	"cmp"
	"runtime"
	"slices"
)

// prefetch brings the newest versions of a scan's batch into the processor's cache. Three pointers lead from an entry to
// its row, and the scan would wait for each load in turn. Each loop here follows one more pointer for all entries, so the
// processor overlaps those loads. The scan of a secondary index also reads the versions' tuples.
func prefetch[K cmp.Ordered, V any](batch []item[K, V], rowOf func(V) *rowEntry, withTuples bool) {
	if len(batch) < 2 {
		return
	}
	var buffer [maxBatch / 8]*version
	for chunk := range slices.Chunk(batch, len(buffer)) {
		versions := buffer[:len(chunk)]
		for i := range versions {
			versions[i] = rowOf(chunk[i].value).newest.Load()
		}
		prefetchRows(versions, withTuples)
	}
}

func prefetchRows(versions []*version, withTuples bool) {
	for _, v := range versions {
		if v != nil {
			v.decoded.Load()
		}
	}
	for _, v := range versions {
		if v != nil {
			if decoded := v.decoded.Load(); decoded != nil {
				runtime.KeepAlive(decoded.form)
			}
			if withTuples && len(v.tuples) > 0 {
				runtime.KeepAlive(len(v.tuples[0]))
			}
		}
	}
}
