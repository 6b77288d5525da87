//go:build unix

package doctor

import (
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
)

// Only probes make lag grow, so a stall of the process must not count as time of measurement.
// The test isn't parallel, because it stops its process.
func TestLagIsMeasuredDespiteAStall(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	primary := pgtest.Start(t, pgtest.Options{})
	standby := primary.Standby(t)
	require.NoError(t, standby.Set("recovery_min_apply_delay", "1h"))
	execOn(t, primary, "create table t ()")

	config, err := cluster.ParseConfig(primary.DSN()+patient, standby.DSN())
	require.NoError(t, err)
	observer, err := status.Open(t.Context(), config)
	require.NoError(t, err)
	defer observer.Close()
	observer.Settle(t.Context(), time.Minute)

	stall := exec.Command("/bin/sh", "-c", "sleep 0.1; kill -STOP $PPID; sleep 3; kill -CONT $PPID")
	require.NoError(t, stall.Start())
	defer func() { assert.NoError(t, stall.Wait()) }()
	observer.MeasureLag(t.Context(), time.Minute)
	assert.GreaterOrEqual(t, observer.Report(t.Context(), time.Minute).Nodes[1].Stats.Lag, status.NotableLag)
}
