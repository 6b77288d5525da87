package drain

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/cmd/anywriter/internal/status"
	"github.com/anywriter/anywriter/health"
)

func TestChoose(t *testing.T) {
	writer := func(addr, engine string) cluster.NodeStats {
		return cluster.NodeStats{Addr: addr, Engine: engine, Role: cluster.RoleWriter, State: health.Up}
	}
	reserve, alias, down := writer("b", "pglogical"), writer("b", "postgres"), writer("b", "unknown")
	reserve.Reserve, alias.SameAs = true, "a"
	down.State, down.Err = health.Down, errors.New("refused")
	for name, c := range map[string]struct {
		nodes               []cluster.NodeStats
		host, want, wantErr string
	}{
		"a mesh":           {nodes: []cluster.NodeStats{reserve, writer("a", "pglogical")}, want: "a"},
		"a named reserve":  {nodes: []cluster.NodeStats{reserve, writer("a", "pglogical")}, host: "b", want: "b"},
		"a second address": {nodes: []cluster.NodeStats{writer("a", "postgres"), alias}, want: "a"},
		"a lost standby":   {nodes: []cluster.NodeStats{down, writer("a", "postgres")}, want: "a"},
		"a lost host":      {nodes: []cluster.NodeStats{down}, host: "b", wantErr: "can't be used: b: refused"},
		"two writers":      {nodes: []cluster.NodeStats{writer("a", "spock"), writer("b", "spock")}, wantErr: "a, b; name one with --host"},
		"multimaster":      {nodes: []cluster.NodeStats{writer("a", "multimaster")}, wantErr: "the engine of a is multimaster"},
		"the simulator":    {nodes: []cluster.NodeStats{writer("a", "simnode")}, host: "a", wantErr: "the engine of a is simnode"},
	} {
		got, err := choose(status.Of(cluster.Stats{Nodes: c.nodes}, time.Time{}).Nodes, c.host)
		require.Equal(t, c.want, got, name)
		if c.wantErr != "" {
			require.ErrorContains(t, err, c.wantErr, name)
		}
	}
}
