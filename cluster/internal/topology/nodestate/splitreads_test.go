package nodestate

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

func TestMaySplitReads(t *testing.T) {
	first, second := identified(t, "x", "1"), identified(t, "x", "2")
	probed := func(on Identified, report role.SelfReport) Probed {
		return Probed{Identity: on.Server.Identity, SelfReport: report, SentAt: epoch}
	}
	asPrimary, asStandby := probed(first, primary(2)), probed(first, readOnly(role.ReasonRecovery))
	refused := PooledTxRefused{}
	for name, c := range map[string]struct {
		events []Event
		want   bool
	}{
		"no evidence":                   {[]Event{asPrimary}, false},
		"a probe has shown it":          {[]Event{asPrimary, SplitDetected{}}, true},
		"a primary has refused":         {[]Event{asPrimary, refused}, true},
		"the refusal is no new role":    {[]Event{asPrimary, refused, WriteRefused{}, asPrimary}, true},
		"it has become a standby":       {[]Event{asPrimary, refused, asStandby}, false},
		"it has been promoted again":    {[]Event{asPrimary, refused, asStandby, asPrimary}, false},
		"a standby has refused":         {[]Event{asStandby, refused}, false},
		"the pooler has another server": {[]Event{asPrimary, refused, second, probed(second, primary(3))}, false},
	} {
		s := State{Addr: "a", Profile: first.Server.Profile}
		for _, e := range append([]Event{first}, c.events...) {
			s, _ = Step(s, e, epoch)
		}
		require.Equal(t, c.want, s.MaySplitReads(), name)
	}
}
