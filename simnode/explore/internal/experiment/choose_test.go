package experiment

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/explore/internal/traffic"
)

// exchange returns a request that reads some keys, and writes each of some others in a commit of its own.
func exchange(line string, status int, reads, writes string) *traffic.Exchange {
	method, target, _ := strings.Cut(line, " ")
	return &traffic.Exchange{
		Request: traffic.Request{Method: method, Target: target}, Response: traffic.Response{Status: status},
		Footprint: record.Footprint{Statements: []uint32{1}, Reads: strings.Fields(reads), Writes: strings.Fields(writes), Effects: len(strings.Fields(writes))},
	}
}

func TestChoose(t *testing.T) {
	type exchanges = []*traffic.Exchange
	for name, test := range map[string]struct {
		exchanges
		retries bool
		want    string
	}{
		"a read":              {exchanges: exchanges{exchange("GET /a", 200, "t1", "")}},
		"a failure":           {exchanges: exchanges{exchange("POST /a", 500, "", "t1")}},
		"a refusal":           {exchanges: exchanges{exchange("GET /a", 403, "t1", "")}, want: "alone /a"},
		"two commits":         {exchanges: exchanges{exchange("POST /a", 200, "", "t1 u1")}, want: "alone /a, twice /a, again /a"},
		"a commit, and retry": {exchanges: exchanges{exchange("POST /a", 200, "", "t1")}, retries: true, want: "alone /a, twice /a, again /a"},
		"one shape on different rows": {
			exchanges: exchanges{exchange("PUT /a/1", 200, "t1", "t1"), exchange("PUT /a/2", 200, "t2", "t2")},
			want:      "alone /a/1, twice /a/1",
		},
		"a series": {
			exchanges: exchanges{exchange("PUT /a/1", 200, "t", "t1"), exchange("PUT /a/2", 200, "t", "t2")},
			want:      "alone /a/1, twice /a/1, twice /a/2 later, pair /a/1 /a/2",
		},
		"a refusal after a scan": {
			exchanges: exchanges{exchange("PUT /a/1", 200, "t", "t1"), exchange("PUT /a/2", 409, "t", "")},
			want:      "alone /a/1, alone /a/2, twice /a/1, pair /a/1 /a/2",
		},
		"only one affects the other": {
			exchanges: exchanges{exchange("PUT /a", 200, "", "t1"), exchange("PUT /b", 200, "t1", "u1")},
			want:      "alone /a, alone /b, twice /a, twice /b, pair /a /b later",
		},
	} {
		var got []string
		for _, x := range Choose(Classify(test.exchanges), test.retries) {
			text := fmt.Sprint(x.Kind)
			for _, r := range x.Instances[0] {
				text += " " + r.Request.Target
			}
			if x.Minor {
				text += " later"
			}
			got = append(got, text)
		}
		require.Equal(t, test.want, strings.Join(got, ", "), name)
	}
}

func TestATokenFindsItsRequestsInAnotherRecording(t *testing.T) {
	const token = "e2-pair-497500aan1-497500aan2.v1.a2b1"
	first := Classify([]*traffic.Exchange{exchange("PUT /a/1", 200, "", "t1"), exchange("PUT /a/2", 200, "", "t2")})
	require.Equal(t, token, Token(Pair, first, "v1.a2b1"))
	replay, err := ParseToken(token)
	require.NoError(t, err)

	later := Classify([]*traffic.Exchange{exchange("GET /", 200, "", ""), exchange("PUT /a/8", 200, "", "t8"), exchange("PUT /a/9", 200, "", "t9")})
	x, err := replay.Find(later)
	require.NoError(t, err)
	require.Equal(t, Experiment{Kind: Pair, Instances: [][]*Request{later[1:]}}, x)
	_, err = replay.Find(later[:2])
	require.ErrorContains(t, err, "wasn't recorded")

	for _, invalid := range []string{"", "v1.a2b1", "e1-pair-00000000n1.v1.a2b1", "e1-alone-00000000n1.v1.a2b1", "e3-twice-00000000n1.v1.a2b1"} {
		_, err := ParseToken(invalid)
		require.Error(t, err, invalid)
	}
}

func TestTimesOfLastUse(t *testing.T) {
	var exchanges []*traffic.Exchange
	for line, columns := range map[string]string{
		"GET /a": "key.used", "POST /a": "session.expiry", "POST /b": "session.expiry",
		"PUT /plans/1": "session.expiry plan.end", "PUT /plans/2": "plan.end", "PUT /plans/3": "plan.end",
	} {
		x := exchange(line, 200, "", "")
		x.Footprint.Refreshed, exchanges = strings.Fields(columns), append(exchanges, x)
		if line == "POST /a" {
			x.Footprint.Effects = 1
		}
	}
	for _, line := range []string{"POST /claim/gold", "POST /claim/wood", "POST /claim/stone"} { // the time is all that they write
		x := exchange(line, 200, "", "")
		x.Footprint.Refreshed, exchanges = []string{"player.last_claim"}, append(exchanges, x)
	}
	require.ElementsMatch(t, []string{"key.used", "session.expiry"}, TimesOfLastUse(Classify(exchanges)))
}

func TestARequestThatOnlyRefreshesIsRaced(t *testing.T) {
	exchanges := []*traffic.Exchange{exchange("GET /a", 200, "", ""), exchange("POST /b", 200, "", "")}
	for _, x := range exchanges {
		x.Footprint.Refreshes, x.Footprint.Refreshed = true, []string{"player.seen"}
	}
	var got []string
	for _, x := range Choose(Classify(exchanges), false) {
		got = append(got, fmt.Sprint(x.Kind, " ", x.Instances[0][0].Route))
	}
	require.Equal(t, []string{"alone GET /a", "alone POST /b", "twice GET /a", "twice POST /b"}, got)
}
