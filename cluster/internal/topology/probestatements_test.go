package topology

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
)

func TestProbeStatementCountsAsTheDrivers(t *testing.T) {
	require.Regexp(t, "^"+prepared.NamePrefix, probeStatementName("select 1"))
}
