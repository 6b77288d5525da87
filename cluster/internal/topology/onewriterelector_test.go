package topology

import (
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/engine"
)

// A node keeps its last error after it has recovered. A later freeze must not look like another shutdown,
// or the writer would step down when it thaws.
func TestEarlierShutdownDoesNotDeposeAWriter(t *testing.T) {
	profile := engine.Unknown()
	var s nodestate.State
	s.Profile = &profile
	s, _ = nodestate.Step(s, nodestate.Dialed{Err: &pgconn.PgError{Code: "57P03"}}, time.Now())
	require.False(t, electionFacts(&s).TakesWrites)
	s, _ = nodestate.Step(s, nodestate.Dialed{}, time.Now())
	s.Health.State = health.Suspect
	require.Error(t, s.LastError)
	require.True(t, electionFacts(&s).TakesWrites)
}
