package nodestate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

// run returns a self-report with the RunID that a complete probe reports.
func run(c role.SelfReport, id string) role.SelfReport {
	c.RunID = id
	return c
}

// Each case starts with a primary whose timeline is 2, or isn't known.
func TestMinTimeline(t *testing.T) {
	standby := readOnly(role.ReasonRecovery)
	shown := func(c role.SelfReport) TimelineSeen {
		return TimelineSeen{SelfReport: c, SentAt: epoch.AddDate(0, 0, 1)}
	}
	for _, c := range []struct {
		name    string
		unasked bool
		events  []Event
		want    uint32
		ledBack bool
	}{
		{name: "one primary"},
		{name: "a standby that is behind", events: []Event{shown(standby)}},
		{name: "a promoted server", events: []Event{shown(primary(3))}, want: 3},
		{name: "an old primary", events: []Event{shown(primary(1))}, want: 2, ledBack: true},
		{name: "a late answer of the old primary", events: []Event{shown(primary(3)), TimelineSeen{SelfReport: primary(2), SentAt: epoch}}, want: 3},
		{name: "a failed check", events: []Event{shown(primary(3)), OldPrimaryReached{}}, want: 3, ledBack: true},
		{name: "Reset", events: []Event{shown(primary(1)), Reset{}, OldPrimaryReached{}}},
		{name: "another cluster", events: []Event{shown(role.SelfReport{Role: role.Writer, System: "t", Timeline: 5})}},
		{name: "the first server reports its timeline", unasked: true, events: []Event{Probed{SelfReport: primary(2)}}},
		{name: "the first server is left before it does", unasked: true, events: []Event{identified(t, "x", "2"), Probed{SelfReport: primary(2)}}, want: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodes, first := newCluster(t, 1), primary(2)
			if c.unasked {
				first = role.SelfReport{Role: role.Writer}
			}
			nodes.join(t, 0, "x", "1", first)
			nodes.apply(0, c.events...)
			require.Equal(t, c.want, nodes.nodes[0].MinTimeline)
			require.Equal(t, c.ledBack, nodes.nodes[0].LedBack)
		})
	}
}

// Node a is an old primary. Each case has events of node b, which has shown the promoted server.
func TestProofOfPromotion(t *testing.T) {
	old, standby := run(primary(1), "1"), run(readOnly(role.ReasonRecovery), "3")
	subscriber := run(primary(2), "2")
	subscriber.UpstreamSlots, old.Slots = "orders", "orders"
	for _, c := range []struct {
		name   string
		events []Event
		want   role.Role
	}{
		{"it leaves the list", []Event{Listed{Leaving}}, role.Superseded},
		{"it leads to a, and isn't probed yet", []Event{identified(t, "x", "1")}, role.Superseded},
		{"it leads to a", []Event{identified(t, "x", "1"), Probed{SelfReport: old}}, role.Superseded},
		{"it is rebuilt as a's standby", []Event{identified(t, "x", "3"), Probed{SelfReport: standby}}, role.Writer},
		{"it leads to a, and then to a's standby", []Event{Probed{SelfReport: old}, identified(t, "x", "3"), Probed{SelfReport: standby}}, role.Superseded},
		{"it subscribes to a", []Event{Probed{SelfReport: subscriber}, TimelineSeen{SelfReport: primary(2)}}, role.Writer},
		{"Reset while it answers", []Event{Reset{}}, role.Superseded},
		{"Reset while it is down", []Event{down, Reset{}}, role.Writer},
	} {
		t.Run(c.name, func(t *testing.T) {
			nodes := newCluster(t, 2)
			nodes.join(t, 0, "x", "1", old)
			nodes.join(t, 1, "x", "2", run(primary(2), "2"))
			nodes.apply(1, c.events...)
			require.Equal(t, c.want, nodes.nodes[0].Role.Role)
			nodes.apply(0, Probed{SelfReport: old})
			require.Equal(t, c.want, nodes.nodes[0].Role.Role, "after a's next probe")
		})
	}
}
