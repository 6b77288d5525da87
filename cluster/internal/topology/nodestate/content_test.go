package nodestate

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestContentOf(t *testing.T) {
	all := Content{Role: true, Timeline: true, Progress: true, Details: true}
	citus := identified(t, "x", "1")
	citus.Server.Profile = profile(t, "citus")
	for name, c := range map[string]struct {
		events []Event
		facts  ContentFacts
		want   Content
	}{
		"the usual probe":                   {nil, ContentFacts{ReportsRole: true, SinceDetails: DetailsInterval - 1}, Content{}},
		"PostgreSQL 13 is asked":            {nil, ContentFacts{}, Content{Role: true}},
		"so is another engine":              {[]Event{citus}, ContentFacts{ReportsRole: true}, Content{Role: true}},
		"the details are due":               {nil, ContentFacts{ReportsRole: true, SinceDetails: DetailsInterval}, all},
		"a node has changed":                {nil, ContentFacts{ReportsRole: true, Changed: true}, all},
		"this node is down":                 {[]Event{down}, ContentFacts{ReportsRole: true}, all},
		"a trial":                           {nil, ContentFacts{ReportsRole: true, Thorough: true}, all},
		"a member is unreachable":           {nil, ContentFacts{ReportsRole: true, MemberUnreachable: true}, Content{Role: true, Timeline: true}},
		"the lag decides":                   {nil, ContentFacts{ReportsRole: true, NeedsProgress: true}, Content{Role: true, Progress: true}},
		"a pooler may change its server":    {nil, ContentFacts{ReportsRole: true, Alone: true, WasWriter: true, Pooler: true}, Content{Role: true, Timeline: true, Run: true}},
		"an only primary has only its role": {nil, ContentFacts{Alone: true, WasWriter: true, Changed: true}, Content{Role: true, Details: true}},
		"unless it was a standby":           {nil, ContentFacts{Alone: true, Changed: true}, all},
	} {
		require.Equal(t, c.want, ContentOf(stateAfter(t, c.events), c.facts), name)
	}
}
