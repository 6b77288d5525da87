package status

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/meshrecord"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestServerTextCannotCommandTheTerminal(t *testing.T) {
	text := Report{Nodes: []Node{{Version: "\x1b[2J", Note: "\x1b]0;x\a"}}}.String()
	require.NotContains(t, text, "\x1b")
}

func TestLagIsShown(t *testing.T) {
	r := Of(cluster.Stats{Nodes: []cluster.NodeStats{
		{Addr: "a", Reserve: true},
		{Addr: "b", Lag: 2500 * time.Millisecond, LagKnown: true, ReplicationStopped: true},
	}}, time.Time{})
	require.Contains(t, Of(cluster.Stats{Nodes: []cluster.NodeStats{{Addr: "c", Lag: NotableLag}}}, time.Time{}).String(), "Warning: c: Its replication lags by at least 2.0 s.")
	require.Regexp(t, `GETS +LAG\na .* nothing \(reserve\) +-\nb .* nothing +2.5 s \(stopped\)\n`, r.String())
	text, err := json.Marshal(r)
	require.NoError(t, err)
	require.Regexp(t, `"lag_seconds":null.*"lag_seconds":2.5,"replication_stopped":true`, string(text))
}

// An operation's login may be refused before the first probe has ended.
func TestNoteBeforeTheFirstProbe(t *testing.T) {
	for _, code := range []string{"28P01", "28000", "3D000", "53300"} {
		refusal := &pgconn.PgError{Severity: "FATAL", Code: code}
		require.Equal(t, refusal.Error(), nodeOf(cluster.NodeStats{Err: refusal}, false).Note)
	}
	require.Equal(t, "no answer yet", nodeOf(cluster.NodeStats{}, false).Note)
	mismatch := &cluster.IdentityError{NodeA: "a:1", NodeB: "b:1 at 127.0.0.2"}
	require.Equal(t, mismatch.Error(), nodeOf(cluster.NodeStats{Addr: "b:1", Err: mismatch}, false).Note)
	require.Equal(t, "no answer yet", nodeOf(cluster.NodeStats{Addr: "c:1", Err: mismatch}, false).Note)
}

func TestStoppedReplicationBesideANodeThatIsDown(t *testing.T) {
	up := func(role cluster.Role, stopped bool) cluster.NodeStats {
		return cluster.NodeStats{State: health.Up, Role: role, ReplicationStopped: stopped}
	}
	report := func(isMesh bool, nodes ...cluster.NodeStats) Report {
		nodes = append(nodes, cluster.NodeStats{State: health.Down})
		return Of(cluster.Stats{Nodes: nodes, Placement: cluster.Placement{Elected: isMesh}}, time.Time{})
	}
	require.Len(t, report(false, up(cluster.RoleWriter, false), up(cluster.RoleReadOnly, true)).Findings().Problems, 1)
	require.Empty(t, report(false, up(cluster.RoleReadOnly, true)).Findings().Problems, "its primary is down")

	mesh := report(true, up(cluster.RoleWriter, true), up(cluster.RoleWriter, true))
	require.Empty(t, mesh.Findings().Problems, "both subscribe to the server that is down")
	mesh.markIdleSlots([]*meshrecord.Report{
		{Feeds: []string{"a_b", "a_c"}, Slots: map[string]meshrecord.Slot{"b_a": {}, "c_a": {}}},
		{Feeds: []string{"b_a", "b_c"}, Slots: map[string]meshrecord.Slot{"a_b": {Active: true}, "c_b": {}}},
		nil,
	})
	require.Len(t, mesh.Findings().Problems, 1)
}
