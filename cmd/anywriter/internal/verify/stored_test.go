package verify

import (
	"encoding/json"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
)

// Release 1113ae2f has written this report. Scripts read its fields, so none may be lost or renamed.
func TestReportOfVersion1KeepsItsFields(t *testing.T) {
	stored, err := os.ReadFile("testdata/report-v1.json")
	require.NoError(t, err)
	var report Report
	require.NoError(t, json.Unmarshal(stored, &report))
	again, err := json.Marshal(report)
	require.NoError(t, err)
	require.JSONEq(t, string(stored), string(again))
}
