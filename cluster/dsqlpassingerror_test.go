package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestDSQLIsRecognisedAfterAnInternalError(t *testing.T) {
	for _, query := range []string{"select pg_catalog.version()", "select sys.dsql_major_version()"} {
		onDSQL(t, func(t *testing.T, s *dsqlStandIn) {
			s.fail(query, internalError)
			c := s.openCluster(t, tunnelDSN)
			_, err := c.Exec(t.Context(), insertOneItem)
			require.NoError(t, err)
			require.Equal(t, "dsql", c.Stats().Nodes[0].Engine)
		})
	}
}
