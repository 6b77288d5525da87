package longtest

import (
	"testing"
	"time"
)

// Elapse lets d pass, also on the real clock. It is for a duration that is an input of the test,
// such as the length of a fault or of a measurement. To wait until something has happened,
// use a channel or require.Eventually.
func Elapse(t testing.TB, d time.Duration) {
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}
