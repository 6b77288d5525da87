package election

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// These scripts cover the servers whose confirmed position or whose settings mean something else than PostgreSQL's.

func TestWritesDoNotMoveToAServerThatDiscardsTransactions(t *testing.T) {
	for _, setup := range []setup{withTable, {}, withFailover} {
		t.Run(fmt.Sprintf("%+v", setup), func(t *testing.T) {
			s := newScript(t, setup)
			s.a.discardsFailed, s.b.discardsFailed, s.c.discardsFailed = true, true, true
			s.a.kill()
			s.a.start()
			s.restartAll(nil, 0)
			s.writesGoTo(s.a, 2*failoverTime)
			s.run(time.Second)
			if setup.replacesSilent {
				s.a.kill()
			} else {
				s.a.setReadOnly(true)
			}
			require.Contains(t, s.writesWait(), "spock.exception_behaviour")
			if !setup.replacesSilent {
				s.b.discardsFailed = false
				s.writesGoTo(s.b, 2*failoverTime)
			}
		})
	}
}

func TestReserveThatDiscardsTransactionsIsNotCurrent(t *testing.T) {
	s := newScript(t, withTable)
	s.b.discardsFailed = true
	s.run(time.Second)
	require.NotEqual(t, meshrecord.LacksNothing, s.b.record.Lacks)
	s.a.setReadOnly(true)
	s.writesGoTo(s.c, 2*failoverTime)
}

func TestSpockReadOnlyIsNamed(t *testing.T) {
	s := newScript(t, withTable)
	s.a.isSpockReadOnly = true
	s.a.setReadOnly(true)
	require.Regexp(t, "spock.readonly.*default_transaction_read_only", s.writesWait())
	s.restartToRead()
	require.Contains(t, s.instances[0].verdict.Why, "spock.readonly")

	s = newScript(t, withTable)
	s.c.isSpockReadOnly = true
	s.c.setReadOnly(true)
	s.writesGoTo(s.a, time.Second)
	s.a.setReadOnly(true)
	require.Contains(t, s.writesWait(), "spock.readonly")
}

// pgactive shows its slots, but not which server reads them.
func TestHandoverOnPgactiveWaitsForTheSlots(t *testing.T) {
	for _, hasTable := range []bool{true, false} {
		for name, counter := range map[string]func(*link) *int{
			"lag":           func(l *link) *int { return &l.stalled },
			"not connected": func(l *link) *int { return &l.broken },
		} {
			t.Run(fmt.Sprint(name, ", ", hasTable), func(t *testing.T) {
				s := newScript(t, setup{hasTable: hasTable, hidesFeeds: true})
				s.a.leftovers.Slots = map[string]meshrecord.Slot{"capture": {Active: true}} // it never confirms
				release := raise(counter(s.a.links[1]))
				s.run(time.Second)
				s.a.setReadOnly(true)
				require.Contains(t, s.writesWait(), "has yet to apply")
				release()
				s.writesGoTo(s.b, 2*failoverTime)
			})
		}
	}
}

func TestWithoutTheTableSpocksWriterResumesAfterARefusedHandover(t *testing.T) {
	s := newScript(t, setup{requiresFirstListed: true})
	s.a.discardsFailed, s.b.discardsFailed, s.c.discardsFailed = true, true, true
	s.run(time.Second)
	s.a.setReadOnly(true)
	s.writesWait()
	s.a.setReadOnly(false)
	s.writesGoTo(s.a, 2*failoverTime)
}
