package socket

import (
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/health"
)

const (
	// minUploadBytes is the size from which a request counts as an upload. A smaller one fits in TCP's
	// initial window, and delays no probe for long.
	//
	// An upload can fill a slow link. The node is then Suspect and other nodes get the new work, but its
	// sessions go on.
	minUploadBytes = 12_000
	// rateMargin is how many times slower than its last upload a link may become, as when other
	// programs begin to share it.
	rateMargin = 16
	// rateValidity is how long the last upload says anything about the link. A program that uploads
	// every few minutes keeps its quick failover.
	rateValidity = 10 * time.Minute
)

// request follows the latest run of a connection's writes without a read between them. It is safe
// for concurrent use.
type request struct {
	// sizeBytes is 0 after end. A read alone doesn't clear it: the server answers the first statements
	// of a batch while the others are still on their way. readSinceWrite makes the next write begin a new run.
	sizeBytes      atomic.Int64
	readSinceWrite atomic.Bool
	// upload is valid while sizeBytes is at least minUploadBytes.
	upload atomic.Pointer[uploadTimes]
}

// uploadTimes describes the writes of a run, from the one with which it has become an upload.
type uploadTimes struct {
	firstAt, lastAt time.Time
	sizeBytes       int64
}

// count is called before each write.
func (r *request) count(n int) {
	var earlier int64
	if !r.readSinceWrite.Swap(false) {
		earlier = r.sizeBytes.Load()
	}
	size := earlier + int64(n)
	if size >= minUploadBytes {
		now := time.Now()
		times := uploadTimes{firstAt: now}
		if earlier >= minUploadBytes {
			times = *r.upload.Load()
		}
		times.lastAt = now
		times.sizeBytes += int64(n)
		r.upload.Store(&times)
	}
	r.sizeBytes.Store(size)
}

// uploadBytes returns the size of a large request that may still be on its way, or 0. A statement may run for
// much longer than the slowest link needs for it.
func (r *request) uploadBytes() int64 {
	size := r.sizeBytes.Load()
	if size < minUploadBytes || time.Since(r.upload.Load().lastAt).Seconds()*health.SlowestUploadRate > float64(size) {
		return 0
	}
	return size
}

// shownRate returns the least rate of an upload that has been answered, or nil for any other request.
func (r *request) shownRate() *linkRate {
	if r.sizeBytes.Load() < minUploadBytes || !r.readSinceWrite.Load() {
		return nil
	}
	times, now := r.upload.Load(), time.Now()
	took := max(now.Sub(times.firstAt), time.Microsecond)
	return &linkRate{bytesPerSecond: int64(float64(times.sizeBytes) / took.Seconds()), sizeBytes: times.sizeBytes, shownAt: now}
}

func (r *request) end() {
	if r.sizeBytes.Load() >= minUploadBytes {
		r.sizeBytes.Store(0)
	}
}

// linkRate is the rate that an upload has had, the server's own time included.
type linkRate struct {
	bytesPerSecond, sizeBytes int64
	shownAt                   time.Time
}

// replaces reports whether r says more than an earlier rate, which may be nil. The server's time weighs
// more in a much smaller upload, so that doesn't show a slower link.
func (r *linkRate) replaces(earlier *linkRate) bool {
	return earlier == nil || r.assumed() >= earlier.assumed() || 2*r.sizeBytes >= earlier.sizeBytes
}

// assumed returns the bytes a second that the link is taken to carry at least. r may be nil.
func (r *linkRate) assumed() int64 {
	if r == nil || time.Since(r.shownAt) > rateValidity {
		return health.SlowestUploadRate
	}
	return max(r.bytesPerSecond/rateMargin, health.SlowestUploadRate)
}
