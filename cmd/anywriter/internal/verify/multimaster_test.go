package verify

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/internal/testonly/drivertest"
	"github.com/anywriter/anywriter/internal/testonly/longtest"
)

func TestMultimaster(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	nodes := drivertest.StartMultimaster(t, nil).Nodes
	execAll(t, nodes[0], "create role app login; grant create on database postgres to app")
	dsn := strings.Replace(drivertest.Listed(nodes), "postgres@", "app@", 1)

	r := runOn(t, dsn, generous, nil)
	require.Equal(t, Held, r.Result, "%v", r)
	require.Equal(t, Held, promise(r, uniqueKey).Result)
	require.Equal(t, Held, promise(r, foreignKey).Result)
	require.Equal(t, Held, promise(r, plainTx).Result, "%v", r)
	for _, n := range r.Nodes {
		require.Equal(t, "multimaster", n.Engine)
		require.Positive(t, n.Operations)
		require.Less(t, n.Share, 0.75, "three in four operations write, and one node mustn't get them all: %v", r)
	}
	requireNoSchema(t, nodes...)

	r = runOn(t, dsn+"&balancer=p2c", generous, nil)
	require.Equal(t, Broken, promise(r, foreignKey).Result, "%v", r)
	require.Equal(t, Warning, promise(r, plainTx).Result, "%v", r)
	require.Equal(t, Held, promise(r, notLost).Result, "%v", r)
	requireNoSchema(t, nodes...)

	config, err := cluster.ParseConfig(dsn + "&commit_fence=table")
	require.NoError(t, err)
	kill := actions{inLoad: func() { assert.NoError(t, nodes[0].Kill()) }}
	r = runWith(t.Context(), t, Config{Cluster: config, Duration: 6 * time.Second, Timeout: 15 * time.Second}, kill)
	require.Equal(t, Held, r.Result, "%v", r)
	require.False(t, r.Nodes[0].Compared)
	requireNoSchema(t, nodes[1:]...)
}
