package role

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// historyOf records self-reports such as "p1a": a primary or a standby, its timeline, and its run. A
// last self-report "?" isn't known.
func historyOf(selfReports string) (h History) {
	for text := range strings.FieldsSeq(selfReports) {
		h.Last = SelfReport{}
		if text == "?" {
			continue
		}
		h.Last = SelfReport{Role: Writer, Timeline: uint32(text[1] - '0'), RunID: text[2:]}
		if text[0] == 's' {
			h.Last.Role, h.Last.Reason = ReadOnly, ReasonRecovery
		}
		h.Record(h.Last)
	}
	return h
}

func TestAbandoned(t *testing.T) {
	for name, c := range map[string]struct {
		addresses []string
		want      uint32
	}{
		"both servers are restored":           {[]string{"p1a s2b p1c", "s1d p2d s1e"}, 2},
		"the runs aren't known":               {[]string{"p1 s2 p1", "s1 p2 s1"}, 2},
		"after two switchovers":               {[]string{"p1a s2b p3b p1c", "s1d p2d s3e s1f"}, 3},
		"beside a node that never answered":   {[]string{"p1a s2b p1c", "s1d p2d s1e", "?"}, 2},
		"no promotion":                        {[]string{"p1a", "s1b"}, 0},
		"only the primary is restored":        {[]string{"p1a s2b p1c", "s1d p2d"}, 0},
		"only the standby is restored":        {[]string{"p1a s2b", "s1d p2d s1e"}, 0},
		"both come back as primaries":         {[]string{"p1a s2b p1c", "s1d p2d p1e"}, 0},
		"a third server isn't restored":       {[]string{"p1a s2b p1c", "s1d p2d s1e", "s2f"}, 0},
		"its present timeline isn't known":    {[]string{"p1a s2b p1c", "s1d p2d s1e", "s2f ?"}, 0},
		"the promoted server isn't listed":    {[]string{"p1a s2b p1c", "s1d s2d s1e"}, 0},
		"the primary hasn't restarted":        {[]string{"p1a s2b p1a", "s1d p2d s1e"}, 0},
		"an address has followed a failover":  {[]string{"p1a p2d p1c", "s1d p2d s1e"}, 0},
		"an address has led to the old one":   {[]string{"p1a", "p2d p1a s1e"}, 0},
		"the standby has never been promoted": {[]string{"p2a p1b", "s1c"}, 0},
	} {
		var histories []History
		for _, selfReports := range c.addresses {
			histories = append(histories, historyOf(selfReports))
		}
		require.Equal(t, c.want, Abandoned(histories), name)
	}
}
