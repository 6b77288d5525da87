//go:build !unix

package longtest

import "time"

var started = time.Now()

// CPUTime returns the real time since the process started. On Unix it returns the processor time.
func CPUTime() time.Duration { return time.Since(started) }
