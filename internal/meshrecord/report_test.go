package meshrecord

import (
	"encoding/hex"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
)

// parseRow returns the report of a server with some links and a stored record.
func parseRow(t *testing.T, run, feeds, slots string, record []byte) Report {
	row := make([][]byte, columnCount)
	row[runColumn], row[feedsColumn], row[slotsColumn] = []byte(run), []byte(feeds), []byte(slots)
	row[recordColumn] = []byte("x" + hex.EncodeToString(record))
	r, err := Request{}.Parse(row)
	require.NoError(t, err)
	return r
}

func TestWhichCopiesKeepTheRecord(t *testing.T) {
	const feeds, slots, capture = "a_from_b,a_from_c", "b_from_a:0/1:t,c_from_a:0/1:t", "capture:0/1:t"
	source := parseRow(t, "1", feeds, slots+","+capture, nil)
	stored, err := json.Marshal(Record{Version: Version, Term: 7, State: Writer, Run: source.Run, Links: source.Links, FeedsHash: source.FeedsHash})
	require.NoError(t, err)
	for name, c := range map[string]struct {
		feeds, slots string
		keeps        bool
	}{
		"a promoted standby":                       {feeds, slots + "," + capture, true},
		"one that lacks a slot of no member":       {feeds, slots, true},
		"a restored backup":                        {feeds, "", false},
		"a restored backup with a slot of its own": {feeds, capture, false},
		"a copy that has joined as a member":       {"d_from_a,d_from_b", "a_from_d:0/1:t,b_from_d:0/1:t", false},
	} {
		require.Equal(t, c.keeps, parseRow(t, "2", c.feeds, c.slots, stored).Record.Term == 7, name)
	}
}

// The text is a writer's record as 9cc598e3 stores it, which has no hash of the feeds.
func TestRecordOfTheFirstReleaseSurvivesARestart(t *testing.T) {
	const stored = `{"version":1,"serial":4,"term":20405382,"state":"writer","run":1,"links":4064558961,"had_subscription":true,"subscribed_to_all":true}`
	require.Equal(t, "writer", parseRow(t, "1", "in", "out:0/1:t", []byte(stored)).Describe())
	require.Equal(t, "writer before its restart", parseRow(t, "2", "in", "out:0/1:t", []byte(stored)).Describe())
}
