package doctor

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/simnode"
)

func TestStatusAndDoctorNameWriterOrder(t *testing.T) {
	for _, c := range []struct {
		name, keys string
		firstDown  bool
		// want has N1 to N3 for the nodes. The list is N3, N2, N1.
		want string
	}{
		{name: "default", want: "The one writer is N1, not the first host N3. pgx would write to N3. Set writer_order=listed"},
		{name: "mesh", keys: "&engine=mesh", want: "pgx would write to N3. Set writer_order=listed"},
		{name: "only locks", keys: "&engine=synchronous&balancer=p2c", want: "The one writer is N1, not the first host N3."},
		{name: "first host down", firstDown: true, want: "N3, which is unavailable. pgx would write to N2. Set writer_order=listed"},
		{name: "key set, first host down", keys: "&writer_order=listed", firstDown: true, want: "pgx would write to N2 too. With writer_order=listed"},
		{name: "key set", keys: "&writer_order=listed"},
		{name: "no one writer", keys: "&balancer=p2c"},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				sim, err := simnode.Start(t.Context(), simnode.Config{InMemory: true})
				require.NoError(t, err)
				defer sim.Close()
				addrs := strings.NewReplacer("N1", sim.Node(1).Addr(), "N2", sim.Node(2).Addr(), "N3", sim.Node(3).Addr())
				dsn := addrs.Replace("postgres://postgres@N3,N2,N1/postgres?sslmode=disable") + c.keys
				if c.firstDown {
					sim.Node(3).Kill()
				}
				report := observe(t, sim, dsn)
				asJSON, err := json.Marshal(report)
				require.NoError(t, err)
				for _, text := range []string{diagnose(t, sim.Dial, dsn), fmt.Sprint(report), string(asJSON)} {
					assert.Contains(t, text, addrs.Replace(c.want))
					assert.Equal(t, c.want != "", strings.Contains(text, "writer_order"), text)
				}
			})
		})
	}
}

func TestDoctorWarnsOfAMissingStartTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sim, err := simnode.Start(t.Context(), simnode.Config{InMemory: true})
		require.NoError(t, err)
		defer sim.Close()
		assert.Contains(t, diagnose(t, sim.Dial, sim.DSN()+"&writer_order=uptime"), "doesn't tell its start time")
		assert.NotContains(t, diagnose(t, sim.Dial, sim.DSN()), "start time")
	})
}

// observe returns what status reports.
func observe(t *testing.T, sim *simnode.Sim, dsn string) status.Report {
	config, err := cluster.ParseConfig(dsn)
	require.NoError(t, err)
	config.DialFunc = sim.Dial
	observer, err := status.Open(t.Context(), config)
	require.NoError(t, err)
	defer observer.Close()
	observer.Settle(t.Context(), 5*time.Second)
	return observer.Report(t.Context(), 5*time.Second)
}
