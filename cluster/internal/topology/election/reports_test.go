package election

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// These tests hand an Election single reports, for situations that depend on their order and age.

// reportOf returns the report of a server that has a record, and lets the instance change it.
func reportOf(r meshrecord.Record, askedAt time.Time) Report {
	return Report{meshrecord.Report{Access: meshrecord.Writable, Stored: "x", Record: r}, askedAt}
}

func TestOutdatedReportIsIgnored(t *testing.T) {
	var e Election
	s, now := new(Server), time.Unix(1000, 0)
	report := func(serial uint64, askedAt time.Time) Report {
		return Report{meshrecord.Report{Stored: fmt.Sprint(serial), Record: meshrecord.Record{Serial: serial}}, askedAt}
	}
	e.Record(s, report(2, now), now)
	e.Record(s, report(3, now.Add(-time.Millisecond)), now)
	e.Record(s, report(1, now.Add(time.Millisecond)), now)
	require.EqualValues(t, 2, s.record().Serial)
}

func TestWithoutTheTableAnEarlierServersReportExpiresToo(t *testing.T) {
	first, second := &Server{Addr: "a", ReadOnly: true}, &Server{Addr: "b", TakesWrites: true}
	e, now := Election{Servers: []*Server{first, second}, WantsWrites: true}, time.Unix(1000, 0)
	settled := meshrecord.Report{ClockMillis: 2 * handoverWindow.Milliseconds()}
	askedAt := now.Add(-meshrecord.Validity / 2)
	e.Record(first, Report{settled, askedAt}, askedAt)
	e.Record(second, Report{settled, now}, now)
	v := e.Decide(now)
	require.True(t, v.Ready, v.Why)
	require.Equal(t, askedAt.Add(meshrecord.Validity), v.StaleAt)
}

func TestFirstWriteGoesOnIfAReservesRecordNeverChanges(t *testing.T) {
	a, b := &Server{Addr: "a", TakesWrites: true}, &Server{Addr: "b", TakesWrites: true}
	e, began := Election{Servers: []*Server{a, b}, WantsWrites: true}, time.Unix(1000, 0)
	isReadyAt := func(now time.Time) bool {
		e.Record(a, reportOf(meshrecord.Record{Term: 1, State: meshrecord.Writer}, now), now)
		e.Record(b, Report{meshrecord.Report{Access: meshrecord.Writable}, now}, now)
		return e.Decide(now).Ready
	}
	require.False(t, isReadyAt(began))
	require.True(t, isReadyAt(began.Add(overdueAfter)))
}

func TestFirstAnswersWithoutTheTable(t *testing.T) {
	now := time.Unix(1000, 0)
	linked := meshrecord.Report{Feeds: []string{"in"}, Slots: map[string]meshrecord.Slot{"out": {}}, ClockMillis: 2 * handoverWindow.Milliseconds()}
	for name, c := range map[string]struct {
		ordersAsListed, secondAnswers, isRefused bool
		why                                      string
	}{
		"the second may show a record":    {ordersAsListed: true, why: "waiting for b"},
		"the second may come first":       {isRefused: true, why: "b may be the one writer"},
		"the first has yet to be overdue": {ordersAsListed: true, secondAnswers: true, why: "waiting for a"},
	} {
		a, b := &Server{Addr: "a", TakesWrites: true}, &Server{Addr: "b", TakesWrites: true}
		e := Election{OrdersAsListed: c.ordersAsListed, Servers: []*Server{a, b}, WantsWrites: true}
		answering := a
		if c.secondAnswers {
			answering = b
		}
		e.Record(answering, Report{linked, now}, now)
		if c.isRefused {
			b.Refused(Closed, now)
		}
		require.Contains(t, e.Decide(now).Why, c.why, name)
	}
}

// The writer may have stepped down since its report.
func TestVetoNeedsAFreshReportOfTheWriterFromAfterTheNomination(t *testing.T) {
	nominatedAt := time.Unix(1000, 0)
	vetoes := func(writerAt, now time.Time) bool {
		writer, nominee := &Server{Addr: "a", TakesWrites: true}, &Server{Addr: "b", TakesWrites: true}
		e := Election{Servers: []*Server{writer, nominee}, WantsWrites: true}
		e.Record(writer, reportOf(meshrecord.Record{Term: 1, State: meshrecord.Writer}, writerAt), writerAt)
		e.Record(nominee, reportOf(meshrecord.Record{Term: 1, Nominee: true, Ballot: 2}, nominatedAt), nominatedAt)
		e.Decide(now)
		return nominee.Swap != nil
	}
	after := nominatedAt.Add(time.Millisecond)
	require.True(t, vetoes(after, after))
	require.False(t, vetoes(nominatedAt.Add(-time.Millisecond), after))
	require.False(t, vetoes(after, after.Add(meshrecord.Validity)))
}

// The instance last knew a as read-only or as a subscriber, and reads the report before the role.
func TestOutdatedRoleDeposesNoWriter(t *testing.T) {
	reigning := meshrecord.Report{Access: meshrecord.Writable, Stored: "x", Record: meshrecord.Record{Term: 2, State: meshrecord.Writer}}
	formerTerm, formerLinks := reigning, reigning
	formerTerm.Record.Term, formerLinks.Links = 1, 1
	for _, former := range []meshrecord.Report{formerTerm, formerLinks} {
		a, b := &Server{Addr: "a", ReadOnly: true}, &Server{Addr: "b", TakesWrites: true}
		e, now := Election{Servers: []*Server{a, b}, WantsWrites: true}, time.Unix(1000, 0)
		e.Record(a, Report{former, now}, now)
		stepsDownAt := func(now time.Time) bool {
			e.Record(a, Report{reigning, now}, now)
			e.Record(b, reportOf(meshrecord.Record{Term: 2}, now), now)
			require.False(t, e.Decide(now).Ready)
			return a.Swap != nil && a.Swap.Next.State == meshrecord.SteppingDown
		}
		assert.False(t, stepsDownAt(now))
		assert.True(t, stepsDownAt(now.Add(overdueAfter)))
	}
}
