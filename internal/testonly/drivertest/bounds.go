package drivertest

import (
	"time"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// LongestWait is what no operation may exceed on a machine that has time to
// spare. It is measured on real servers with real clocks, so the best of
// Measurements counts: what a busy machine adds once says nothing about the
// driver, while a driver that is too slow is so every time. The same bound is
// held to the millisecond in virtual time, by the bank among others.
var LongestWait = func() time.Duration {
	if longtest.Race {
		return 3 * time.Second // the race detector makes everything slower, the detector of frozen nodes too
	}
	return time.Second
}()

// Measurements is how often a real-time bound is measured before it counts as
// broken.
const Measurements = 3
