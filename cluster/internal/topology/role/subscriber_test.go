package role

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOneWaySubscribers(t *testing.T) {
	node := func(feeds, slots string) SelfReport {
		return SelfReport{Role: Writer, UpstreamSlots: feeds, Slots: slots}
	}
	disconnected := func(feeds, slots string) SelfReport {
		return SelfReport{Role: Writer, UpstreamSlots: feeds, Slots: slots, Disconnected: true}
	}
	standbyOf := func(feeds string) SelfReport {
		return SelfReport{Role: ReadOnly, Reason: ReasonRecovery, UpstreamSlots: feeds}
	}
	pending, unreachable := SelfReport{Absence: Pending}, SelfReport{Absence: Unreachable}

	// In want, W is a writer, S a one-way subscriber, and - any other node.
	for name, c := range map[string]struct {
		selfReports []SelfReport
		want        string
	}{
		"a provider and its subscriber": {[]SelfReport{node("", "ab"), node("ab", "")}, "WS"},
		"two subscribers":               {[]SelfReport{node("", "ab,ac"), node("ab", ""), node("ac", "")}, "WSS"},
		"two providers":                 {[]SelfReport{node("", "ac"), node("", "bc"), node("ac,bc", "")}, "WWS"},
		"a chain":                       {[]SelfReport{node("", "ab"), node("ab", "bc"), node("bc", "")}, "WSS"},
		"a chain of equal names":        {[]SelfReport{node("", "s"), node("s", "s"), node("s", "")}, "WSS"},
		"a diamond":                     {[]SelfReport{node("", "ab"), node("ab", "bc,bd"), node("bc", "cd"), node("bd,cd", "")}, "WSSS"},
		"a slot for change capture":     {[]SelfReport{node("", "ab"), node("ab", "cdc")}, "WS"},
		"and an absent member":          {[]SelfReport{node("", "ab"), node("ab", "cdc"), unreachable}, "WS-"},
		"a subscriber with a standby":   {[]SelfReport{node("", "ab"), node("ab", ""), standbyOf("ab")}, "WS-"},
		"independent servers":           {[]SelfReport{node("", "ab"), {Role: Writer, UpstreamSlots: "ab", Independent: true}}, "WW"},

		"a mesh":                        {[]SelfReport{node("ba", "ab"), node("ab", "ba")}, "WW"},
		"a mesh of equal names":         {[]SelfReport{node("s", "s"), node("s", "s")}, "WW"},
		"a ring":                        {[]SelfReport{node("ca", "ab"), node("ab", "bc"), node("bc", "ca")}, "WWW"},
		"a mesh with a subscriber":      {[]SelfReport{node("ba", "ab,ac"), node("ab", "ba"), node("ac", "")}, "WWS"},
		"a mesh reads a joining member": {[]SelfReport{node("ba,ca", "ab"), node("ab", "ba"), node("", "ca")}, "WWW"},
		"a mesh with an absent member":  {[]SelfReport{unreachable, disconnected("ab", "ba")}, "-W"},
		"a ring with an absent member":  {[]SelfReport{disconnected("ca", "ab"), node("ab", "bc"), pending}, "WW-"},

		"an unlisted provider":           {[]SelfReport{disconnected("xa", "")}, "W"},
		"and a standby":                  {[]SelfReport{disconnected("xa", ""), standbyOf("xa")}, "W-"},
		"and an unreachable standby":     {[]SelfReport{node("xa", ""), unreachable}, "W-"},
		"and a second subscriber":        {[]SelfReport{disconnected("xa", ""), disconnected("xb", "")}, "WW"},
		"the provider is unreachable":    {[]SelfReport{unreachable, disconnected("ab", "")}, "-S"},
		"and the head of a chain":        {[]SelfReport{unreachable, disconnected("ab", "bc"), node("bc", "")}, "-SS"},
		"the provider may yet answer":    {[]SelfReport{pending, node("ab", "")}, "-S"},
		"the provider has lost the slot": {[]SelfReport{node("", ""), disconnected("ab", "")}, "WS"},
		"a promoted copy subscribes": {[]SelfReport{
			{Role: Writer, System: "s", Timeline: 1, Slots: "ab"}, {Role: Writer, System: "s", Timeline: 2, UpstreamSlots: "ab"},
		}, "WS"},
		"a promoted standby subscribes elsewhere": {[]SelfReport{
			{Role: Writer, System: "s", Timeline: 1}, {Role: Writer, System: "s", Timeline: 2, UpstreamSlots: "xb", Disconnected: true},
		}, "-W"},
	} {
		want := []byte(c.want)
		for range 2 { // the order of the list doesn't matter
			got := slices.Repeat([]byte{'-'}, len(c.selfReports))
			for i := range c.selfReports {
				switch Assign(c.selfReports, i) {
				case Assignment{Role: Writer}:
					got[i] = 'W'
				case Assignment{Role: ReadOnly, Reason: ReasonSubscriber}:
					got[i] = 'S'
				}
			}
			require.Equal(t, string(want), string(got), name)
			slices.Reverse(c.selfReports)
			slices.Reverse(want)
		}
	}
}
