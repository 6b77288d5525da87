package drivertest

import (
	"database/sql"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/health"
)

// WithRealServers runs test in virtual time, which stands still while a goroutine waits for a socket.
// So a busy machine makes no probe late, no timeout expire and no connection old. The servers must be
// started before, and be controlled through outside, which runs a function in real time. A deadline
// can't end a statement that a server is running. A test that doesn't control its servers needs only
// [synctest.Test].
func WithRealServers(t *testing.T, test func(t *testing.T, outside func(func() error))) {
	calls, results := make(chan func() error), make(chan error)
	defer close(calls)
	go func() { // ends with the test
		for call := range calls {
			results <- call()
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		test(t, func(call func() error) {
			calls <- call
			require.NoError(t, <-results)
		})
	})
}

// WithShared is [WithRealServers] for a test that only sends statements to the shared server.
func WithShared(t *testing.T, test func(t *testing.T)) {
	Shared(t)
	synctest.Test(t, test)
}

// RequireNoFault fails a test in real time unless the first node is up. A probe may be late, which a
// busy machine causes too.
func RequireNoFault(t *testing.T, db *sql.DB) {
	t.Helper()
	node := ClusterOf(t, db).Stats().Nodes[0]
	isLate := node.Reason == health.ReasonLate || node.Reason == health.ReasonBusy
	require.True(t, node.State == health.Up || isLate, "the node is %v: %v", node.State, node.Reason)
}
