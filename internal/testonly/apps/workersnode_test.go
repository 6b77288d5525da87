package apps_test

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// TestWorkersInNode needs the packages pg, pg-boss and graphile-worker in NODE_PATH.
func TestWorkersInNode(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	if err := exec.Command("node", "-e", "for (const p of ['pg', 'pg-boss', 'graphile-worker']) require.resolve(p)").Run(); err != nil {
		t.Skip("needs Node with pg, pg-boss and graphile-worker in NODE_PATH")
	}
	command := filepath.Join(t.TempDir(), "anywriter")
	out, err := exec.Command("go", "build", "-C", "../../..", "-o", command, "./cmd/anywriter").CombinedOutput()
	require.NoError(t, err, "%s", out)

	for _, library := range []string{"pg-boss", "graphile-worker"} {
		for _, style := range []handlerStyle{inTransaction, withKey, outside} {
			t.Run(library+"/"+string(style), func(t *testing.T) {
				t.Parallel()
				var stderr strings.Builder
				cmd := exec.CommandContext(t.Context(), command, "explore", "--json", "--worker", "--budget", "25", "--init", "bank.sql",
					"--setup", "node "+library+".js setup", "--", "node", library+".js", string(style))
				cmd.Dir, cmd.Stderr = filepath.Join("testdata", "workers"), &stderr
				out, _ := cmd.Output() // a finding has the status 1
				require.Empty(t, stderr.String())
				var r report.Report
				require.NoError(t, json.Unmarshal(out, &r))
				requireVerdict(t, style, &r)
			})
		}
	}
}
