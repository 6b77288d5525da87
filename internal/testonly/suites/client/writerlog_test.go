package client_test

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/simnode"
)

func TestLogNamesEachOneWriterOutsideAMesh(t *testing.T) {
	t.Parallel()
	for _, keys := range []string{"max_writers=1", "writer_order=listed"} {
		synctest.Test(t, func(t *testing.T) {
			sim := drivertest.StartSim(t, simnode.Config{InMemory: true, Latency: 100 * time.Microsecond})
			config, err := cluster.ParseConfig(drivertest.WithParams(sim.DSN(), keys, "writer_order=listed"))
			require.NoError(t, err)
			var log lockedBuffer
			config.DialFunc, config.Logger = sim.Dial, slog.New(slog.NewTextHandler(&log, nil))
			c, err := cluster.Open(t.Context(), config)
			require.NoError(t, err)
			defer c.Close()
			logged := func() (nodes []string) {
				time.Sleep(10 * time.Second)
				for _, rest := range strings.Split(log.String(), `new writer" node=`)[1:] {
					nodes = append(nodes, strings.Fields(rest)[0])
				}
				return nodes
			}
			require.NoError(t, c.Ping(t.Context()))
			first, second := sim.Node(1).Addr(), sim.Node(2).Addr()
			assert.Equal(t, []string{first}, logged(), keys)
			restart := sim.Node(1).Kill()
			assert.Equal(t, []string{first, second}, logged(), keys)
			restart()
			assert.Equal(t, []string{first, second, first}, logged(), keys)
		})
	}
}
