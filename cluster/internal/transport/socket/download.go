package socket

import (
	"sync/atomic"
	"time"
)

// minDownloadBytes is the size from which a response counts as a download.
const minDownloadBytes = minUploadBytes

// response follows the latest run of a connection's reads without a write between them. It is safe
// for concurrent use.
type response struct {
	sizeBytes atomic.Int64
	// downloadAt is when a part of any download last arrived. It is like Conn.lastRead.
	downloadAt atomic.Int64
}

// count is called after each read. continues is set unless that was the first since a write.
func (r *response) count(n int, continues bool, at time.Duration) {
	size := int64(n)
	if continues {
		size += r.sizeBytes.Load()
	}
	r.sizeBytes.Store(size)
	if size >= minDownloadBytes {
		r.downloadAt.Store(int64(at))
	}
}
