// Package hedge sends a slow read to a second node, and returns the first result.
//
// A cluster's Hedger races the two attempts, and cleans up after the loser. Latencies says when
// the second attempt starts, and Budget how often. CopyArgs and Context let an attempt outlive
// its call.
//
// The package knows neither connections nor statements: it sees only the interface Attempt.
// Start at hedger.go.
//
// Both attempts run on goroutines of their own, and the loser runs on. A cancel request names a session
// and not a statement, so cancelling the first attempt would cost a connection for each hedge. A hedge
// runs in a read-only transaction, because no text shows every write of a view, a policy or an
// operator. It wins only with its last row or a full buffer, because the write may come at any row. The
// percentile has its own window, because the histograms of Stats include writes and never forget.
package hedge
