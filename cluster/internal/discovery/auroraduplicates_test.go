package discovery

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/dsn"
)

func TestAuroraInstanceThatIsListedTwiceIsOneNode(t *testing.T) {
	config, err := dsn.Parse("host=db.cluster-x1.eu-west-1.rds.amazonaws.com port=5432")
	require.NoError(t, err)
	nodes, err := instances([]Node{{Addr: "db-2"}, {Addr: "db-1"}, {Addr: "db-2"}, {Addr: "DB-2"}}, config.Nodes)
	require.NoError(t, err)
	list, err := Seeds{Nodes: config.Nodes}.newEntries(nodes)
	require.NoError(t, err)
	list, err = normalize(list)
	require.NoError(t, err)
	require.Equal(t, []string{"db-1.x1.eu-west-1.rds.amazonaws.com:5432", "db-2.x1.eu-west-1.rds.amazonaws.com:5432"}, addrs(list))
}
