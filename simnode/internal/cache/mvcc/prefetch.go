package mvcc

import (
	"runtime"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// prefetch brings the newest versions of a scan's batch into the processor's cache. Three pointers lead from an entry to
// its row, and the scan would wait for each load in turn. Each loop here follows one more pointer for all entries, so the
// processor overlaps those loads.
func prefetch(batch []item[txlog.Key, *rowEntry]) {
	if len(batch) <= firstBatch { // the scan may stop early
		return
	}
	for i := range batch {
		batch[i].value.newest.Load()
	}
	for i := range batch {
		if v := batch[i].value.newest.Load(); v != nil {
			v.decoded.Load()
		}
	}
	for i := range batch {
		if v := batch[i].value.newest.Load(); v != nil {
			if decoded := v.decoded.Load(); decoded != nil {
				runtime.KeepAlive(*decoded)
			}
		}
	}
}
