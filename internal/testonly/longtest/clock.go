package longtest

import (
	"strings"
	"sync"
	"testing"
	"time"
)

// realTimeTests has the names of the running tests that may open a DB on the real clock at any depth.
var realTimeTests sync.Map

// InVirtualTime reports whether the caller is in a bubble of testing/synctest, whose clock starts in 2000.
func InVirtualTime() bool { return time.Now().Year() <= 2020 }

// CheckClock fails a test that opens a DB on the real clock at the depth quick, where a busy machine
// could decide its result. Each fixture that opens a DB calls it. Benchmarks are exempt, and so are the
// tests that have called [NeedsRealTime] or [OverRealSockets].
func CheckClock(t testing.TB) {
	t.Helper()
	if _, isBenchmark := t.(*testing.B); isBenchmark {
		return
	}
	if InVirtualTime() || AtLeast(t, Full) || allowsRealTime(t.Name()) {
		return
	}
	t.Fatal("at the depth quick, a DB is opened in virtual time: use synctest.Test or drivertest.WithShared, " +
		"or else call longtest.NeedsRealTime")
}

// NeedsRealTime marks a short test that can't run in virtual time. The test is skipped at the depth quick,
// except under the race detector, which CI runs at that depth.
func NeedsRealTime(t testing.TB) {
	t.Helper()
	if !Race {
		SkipBelow(t, Full)
	}
	allowRealTime(t)
}

// OverRealSockets marks the one short test that shows a kind of fault on the real clock at the depth quick.
func OverRealSockets(t testing.TB, fault string) {
	t.Helper()
	t.Log("on the real clock:", fault)
	allowRealTime(t)
}

func allowRealTime(t testing.TB) {
	realTimeTests.Store(t.Name(), true)
	t.Cleanup(func() { realTimeTests.Delete(t.Name()) })
}

// allowsRealTime reports whether a test or one of its parents is marked.
func allowsRealTime(test string) bool {
	for marked := range realTimeTests.Range {
		if strings.HasPrefix(test+"/", marked.(string)+"/") {
			return true
		}
	}
	return false
}
