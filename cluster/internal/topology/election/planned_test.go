package election

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

func TestKilledHandoverNamesItsRemedy(t *testing.T) {
	s := newScript(t, withTable)
	s.a.record.State, s.a.record.Planned = meshrecord.SteppingDown, true
	s.a.record.Serial++
	for _, server := range s.servers {
		server.setReadOnly(true)
	}
	require.Contains(t, s.writesWait(), "if anywriter mesh handover no longer runs, run it again")
}

// anywriter mesh handover stops the writes before it makes the writer read-only. If it is killed in between, they resume.
func TestPlannedHandoverIsCanceledOnlyAfterItsLimit(t *testing.T) {
	s := newScript(t, withTable)
	s.b.setReadOnly(true)
	s.c.setReadOnly(true)
	s.run(expiry)
	s.a.record.State, s.a.record.Planned = meshrecord.SteppingDown, true
	s.a.record.Serial++
	require.False(t, s.runUntil(2*expiry, func() bool { return s.a.record.State == meshrecord.Writer }))
	s.writesGoTo(s.a, handoverLimit)
	require.False(t, s.a.record.Planned)
}
