package cluster_test

import (
	"reflect"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
)

// Programs compare nodes with ==, and use them as keys of maps.
func TestNodeConfigIsComparable(t *testing.T) {
	require.True(t, reflect.TypeFor[cluster.NodeConfig]().Comparable())
	config, err := cluster.ParseConfig("postgres://app@n1,n2/bank")
	require.NoError(t, err)
	first := config.Nodes[0]
	index := map[any]int{first: 1, config.Nodes[1]: 2, cluster.NodeConfig{Name: "n3", Conn: first.Conn}: 3}
	require.Equal(t, 1, index[config.Nodes[0]])
	require.Equal(t, 3, index[cluster.NodeConfig{Name: "n3", Conn: first.Conn}])
}
