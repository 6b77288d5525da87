package apps_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// deployTwice explores two copies of a program that both find the second migration pending.
func (m tool) deployTwice(t *testing.T, runs int) *report.Report {
	deploy := func(ctx context.Context, c *simtest.Copy) (any, error) {
		return nil, m.apply(ctx, c.DSN(), prices(2, m.suffix, m.up))
	}
	r := simtest.Explorer{Schema: m.schema(1), Budget: explore.Budget{Runs: runs}}.Report(t, deploy, deploy)
	t.Log(r)
	return r
}

func TestExploreGooseWithoutLock(t *testing.T) {
	found := unlockedGoose.deployTwice(t, 100).Finding
	require.NotNil(t, found)
	require.Zero(t, found.Faults)
	require.Contains(t, found.Rows, report.Row{Table: "prices", Extra: true, Text: "id=1 cents=50000"})
}

func TestExploreLockedMigrations(t *testing.T) {
	for _, m := range lockingTools {
		t.Run(m.name, func(t *testing.T) {
			runs := longtest.Count(1200, 300)
			if m.name == "goose" { // each poll for its lock takes a second
				longtest.Skip(t)
				runs = 40
			}
			r := m.deployTwice(t, runs)
			require.Nil(t, r.Finding)
			require.Positive(t, r.Orders)
			require.Positive(t, r.Faults)
		})
	}
}
