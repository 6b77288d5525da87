package main

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// heapFloorBytes is how large the heap of a command with a simulated cluster may grow between collections,
// however little of it is alive. Go's default would collect more often the smaller a test's database is.
const heapFloorBytes = 64 << 20

// keepHeapFloor sets the collector's percentage now and after each collection, unless the user has set GOGC.
// It changes the whole process, so only main calls it.
func keepHeapFloor() {
	if os.Getenv("GOGC") != "" {
		return
	}
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(gcPercent(live[0].Value.Uint64()))
	runtime.AddCleanup(new(*byte), func(struct{}) { keepHeapFloor() }, struct{}{})
}

// gcPercent returns the GOGC at which a heap grows to heapFloorBytes, or else doubles as by default.
func gcPercent(liveBytes uint64) int {
	const smallestHeapBytes = 4 << 20 // the runtime's own floor, which it multiplies by the percentage
	return max(int(100*heapFloorBytes/max(liveBytes, smallestHeapBytes))-100, 100)
}
