// Package longtest keeps `go test ./...` short. Tests run at one of three depths, which the
// environment variable ANYWRITER_TEST_DEPTH chooses:
//
//	quick   the default: tests of up to about a second, and a few seeds of each search
//	full    what CI runs for each change
//	long    what CI runs each night: measurements, lasting load, and many seeds
//
// A test that needs more than the quick depth calls [SkipBelow]. At the quick depth a DB is opened in
// virtual time; see [CheckClock]. Only tests may import the package. The command in slowest times them,
// and the one in skipped finds those that never run. Open depth.go first.
//
// # The clock of a test
//
// A test that takes more than about a second calls SkipBelow with Full, and [Count] gives a search its number of
// seeds. The fixtures that open a DB call CheckClock, so that a busy machine can't change a quick test's result.
//
//   - A test with servers in memory, or with servers that it has started before, calls synctest.Test.
//   - A test with the package's shared PostgreSQL calls drivertest.WithShared.
//   - A test that stops a real server, or adds a proxy's rules, calls drivertest.WithRealServers.
//   - A test calls [NeedsRealTime] if a timer must expire while a goroutine waits for a socket, or if it uses the
//     system's resolver, whose channels can't pass between bubbles. It then runs at the depth full, and under the
//     race detector.
//   - The one short test of a kind of fault on the real clock calls [OverRealSockets].
//
// Examples and benchmarks are exempt. The check doesn't see a DB that the command, simtest or a test's own sql.Open
// opens. To check a single test, set ANYWRITER_TEST_DEPTH=quick. In virtual time, virtualtime.Sleep advances the
// clock. A fault that has to last for some real time calls [Elapse].
//
// # The budget of CI
//
// .ci/run names the tests for the stage pg18, and the concurrent tests of the pool that are too slow for the depth
// quick. No other test needs an entry there. To stay within the budget:
//
//   - A test with a server of its own calls t.Parallel, unless it checks for leaked goroutines or measures the
//     process.
//   - A test that computes for many seconds has the depth long, unless driver/guarantees_test.go names it for a
//     promise. One test of each promise runs at the depth quick, even if it takes a few seconds.
//   - A test of a low-level package doesn't import the driver or the simulator. If the package also has internal
//     tests, Go compiles everything in between a second time. Such tests of the client go into
//     internal/testonly/suites.
//   - Each test program with the simulator takes seconds to link. Add such a test to the nearest package whose
//     tests already import the simulator, and say so in the doc.go of its subject.
package longtest
