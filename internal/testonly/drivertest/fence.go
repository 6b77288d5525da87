package drivertest

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/driver"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

// FenceParams switch a fence on whose table is the test's own.
func FenceParams(table string) []string {
	return []string{"commit_fence=table", "fence_table=" + url.QueryEscape(table)}
}

// InstallFence makes a fence table on a server and returns the parameters that
// use it.
func InstallFence(t testing.TB, dsn, table string) []string {
	t.Helper()
	longtest.CheckClock(t)
	params := FenceParams(table)
	cfg, err := driver.ParseConfig(Patient(WithParams(dsn, params...)))
	require.NoError(t, err)
	require.NoError(t, cluster.InstallFence(t.Context(), cfg))
	require.NoError(t, cluster.InstallFence(t.Context(), cfg), "installing again does no harm")
	return params
}
