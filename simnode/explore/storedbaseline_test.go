package explore_test

import (
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// Release 1113ae2f has written this baseline for the racy paymentAPI.
func TestBaselineOfVersion9AcceptsItsFindings(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	text, err := os.ReadFile("testdata/baseline-v9-payments.json")
	require.NoError(t, err)
	old, err := report.Parse(text)
	require.NoError(t, err)
	require.Len(t, old.Findings, 3)

	cfg := paymentAPI(racy, callsOfVersion8...)
	cfg.Budget, cfg.BaselineReports = explore.Budget{}, []*report.Report{old}
	r, findings := sweep(t, cfg)
	require.Empty(t, findings, r.String())
	require.Len(t, r.Accepted, len(old.Findings), r.String())
}
