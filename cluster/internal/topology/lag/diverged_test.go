package lag

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// An ordinary role may see a standby's old timeline long after a promotion.
func TestStandbyAheadOfThePrimary(t *testing.T) {
	type reports struct{ primary, standby uint64 }
	for name, c := range map[string]struct {
		rounds          []reports
		standbyTimeline uint32
		diverged        bool
	}{
		"the primary never gets there":      {[]reports{{100, 200}, {100, 200}, {100, 200}}, 1, true},
		"the primary's own log gets there":  {[]reports{{100, 200}, {100, 200}, {100, 200}, {300, 200}}, 1, true},
		"it follows the old primary":        {[]reports{{100, 200}, {100, 210}, {100, 220}, {100, 230}}, 1, true},
		"it has been rewound":               {[]reports{{100, 200}, {100, 200}, {100, 200}, {100, 100}}, 1, false},
		"a report of the primary came late": {[]reports{{100, 200}, {100, 200}, {200, 200}}, 1, false},
		"it is always asked later":          {[]reports{{100, 150}, {200, 250}, {300, 350}, {400, 450}}, 1, false},
		"it is on the primary's timeline":   {[]reports{{100, 200}, {100, 200}, {100, 200}}, 2, false},
	} {
		var primary, standby Server
		var l Lag
		now := second(1)
		for _, r := range c.rounds {
			primary.Add(Report{Position: r.primary, Timeline: 2}, now, time.Minute)
			standby.Add(Report{Standby: true, Position: r.standby, Timeline: c.standbyTimeline}, now.Add(100*time.Millisecond), time.Minute)
			l, now = standby.Lag(writers(&primary)), now.Add(250*time.Millisecond)
			require.True(t, c.diverged || name == "it has been rewound" || !l.Exceeds(time.Second), name)
		}
		require.Equal(t, c.diverged, l.Exceeds(time.Second), name)
	}
}

// The primary isn't listed. For a minute, the standby stays at position 100, and its peer is further.
func TestStandbyBehindAnotherStandby(t *testing.T) {
	const skew = 2 * time.Second
	for name, c := range map[string]struct {
		standby, peer func(elapsed time.Duration) Report
		lags          bool
	}{
		"the peer has stopped beyond a promotion": {
			func(time.Duration) Report { return Report{ReplayAge: time.Second} },
			func(d time.Duration) Report { return Report{ReplayAge: d + time.Second, Stopped: true} }, false,
		},
		"the peer is on the former timeline": {
			func(time.Duration) Report { return Report{ReplayAge: time.Second, Timeline: 2} },
			func(d time.Duration) Report { return Report{ReplayAge: d + time.Second, Timeline: 1} }, false,
		},
		"the peer has stopped after later commits": {
			func(d time.Duration) Report { return Report{ReplayAge: d + time.Second} },
			func(d time.Duration) Report { return Report{ReplayAge: d, Stopped: true} }, true,
		},
		"the primary's clock is ahead": {
			func(d time.Duration) Report { return Report{ReplayAge: max(d-skew, 0)} },
			func(time.Duration) Report { return Report{} }, true,
		},
		"the standby's clock is behind, and the database is quiet": {
			func(d time.Duration) Report { return Report{ReplayAge: max(d-skew, 0)} },
			func(d time.Duration) Report { return Report{ReplayAge: d} }, true,
		},
	} {
		var standby, peer Server
		for i := range 60 {
			ours, theirs := c.standby(time.Duration(i)*time.Second), c.peer(time.Duration(i)*time.Second)
			ours.Standby, ours.Position = true, 100
			theirs.Standby, theirs.Position = true, 200
			standby.Add(ours, second(i+1), time.Minute)
			peer.Add(theirs, second(i+1), time.Minute)
		}
		require.Equal(t, c.lags, standby.Lag([]Peer{{Server: &peer}}).Exceeds(time.Second), name)
	}
}
