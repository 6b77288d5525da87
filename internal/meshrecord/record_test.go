package meshrecord

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

// Every later version must read this text as it stands.
func TestVersionOneKeepsItsFormat(t *testing.T) {
	const stored = `{"version":1,"serial":2,"term":3,"state":"handing_back","lacks":"table","run":4,"links":5,"had_subscription":true,` +
		`"subscribed_to_all":true,"irreplaceable":true,"ballot":6,"nominee":true,"uninformed":true,"rank":7,"current_since":8,"canceled_handovers":9,"next_handover":10,` +
		`"barrier":11,"behind":true,"move":{"from":12,"to":13},"overtaken":true}`
	want := Record{
		Version: 1, Serial: 2, Term: 3, State: HandingBack, Lacks: LacksTable, Run: 4, Links: 5, HadSubscription: true,
		SubscribedToAll: true, Irreplaceable: true, Ballot: 6, Nominee: true, Uninformed: true, Rank: 7, CurrentSinceMillis: 8, CanceledHandovers: 9, NextHandoverMillis: 10,
		Barrier: 11, Behind: true, Move: Move{From: 12, To: 13}, Overtaken: true,
	}
	require.Equal(t, want, Parse([]byte(stored)))
	text, err := json.Marshal(want)
	require.NoError(t, err)
	require.Equal(t, stored, string(text))
}

func TestParseTellsDamagedRecordsFromLaterOnes(t *testing.T) {
	for text, want := range map[string]Record{
		``:                                      {},
		`null`:                                  {},
		`{"version":1,"term":`:                  {},
		`{"term":3,"state":"writer"}`:           {},
		`{"version":1,"state":"';drop"}`:        {},
		`{"version":1,"canceled_handovers":-1}`: {},
		`{"version":1,"term":3,"new":true}`:     {Version: 1, Term: 3},
		`{"version":2,"term":3}`:                {Version: 2},
		`{"version":2,"term":{"major":3}}`:      {Version: 2},
	} {
		require.Equal(t, want, Parse([]byte(text)), text)
	}
}
