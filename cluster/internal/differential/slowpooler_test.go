package differential_test

import (
	"slices"
	"testing"
	"time"
)

// After a failover, the pool's first login at a slow pooler ends just before the prober finds the
// promoted server. That connection has no server yet, so the pool must keep it.
func TestFailoverKeepsNewConnectionToPooler(t *testing.T) {
	env := setup{servers: 2, targets: []target{thePrimary}, front: sessionSplitter, dialer: plainDialer}
	failover := disruption(func(e *environment) { e.promote(true) }, "the primary crashes, and its standby is promoted")
	requireNoViolation(t, env,
		pause(209*time.Millisecond), work(opWrite, opWrite, opWrite), setLoginTime(0, 15*time.Second), failover,
		work(slices.Repeat([]opKind{opRead, opWrite}, 12)...))
}
