package election

import (
	"cmp"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// Programs on pgx write to the first listed host, and programs with writer_order=identity to the first server in that
// order. While there are no records, a program with Config.RequiresFirstListed can't tell which kind of program runs
// beside it. If the two servers differ, it writes to neither. Once the table is installed, it moves the writes to the
// first listed server. Until then it reads on the first server by identity, so that programs with different lists agree.
// Beside programs on pgx that may be a reserve, so it needs writer_order=listed there.

// appointedTerm is the term of a writer that had the writes before there were records. Each ballot is higher.
const appointedTerm = 1

// isListedBefore reports whether both servers are in the program's list, and this one comes first.
func (s *Server) isListedBefore(other *Server) bool {
	return s.Position > 0 && s.Position < other.Position
}

// listedRival returns the server that programs on pgx would use in place of the appointed writer, or nil.
func (e *Election) listedRival(writer *Server, now time.Time) (rival *Server) {
	if !e.RequiresFirstListed {
		return nil
	}
	for _, s := range e.mesh {
		if !s.isListedBefore(cmp.Or(rival, writer)) || s.ReadOnly || !e.mesh.isMember(s, writer) {
			continue
		}
		if isDropped := !s.answers(now) && e.whyNotSkipped(s, now) == ""; !isDropped {
			rival = s
		}
	}
	return rival
}

// whyRivalBlocks returns why the writes can't move from the appointed writer to its listedRival, or "".
func (e *Election) whyRivalBlocks(writer, rival *Server, now time.Time) string {
	switch remedy := e.whyNotInstalled(now); {
	case remedy != "":
		return fmt.Sprintf("programs on pgx write to %s, which is listed first, but programs with writer_order=identity write to %s; "+
			"to write to %[1]s, %[3]s; to write to %[2]s, set writer_order=identity", rival.Addr, writer.Addr, remedy)
	case rival.hasStoppedFollowing(writer), rival.isBehind(writer):
		return whyBehind(rival, writer)
	default:
		return cmp.Or(writer.whyUnwritable(), e.whyUnfit(rival, writer))
	}
}

// leaveAppointed begins the first election if the appointed writer has a listedRival, and returns why the writes wait.
// Other instances may still write on the appointed server. It gets a SteppingDown record, which stops those writes and
// begins an ordinary handover.
func (e *Election) leaveAppointed(writer, rival *Server, now time.Time) (why string) {
	if why = e.whyRivalBlocks(writer, rival, now); why != "" {
		return why
	}
	if e.mesh.any(func(s *Server) bool { return s.record().Nominee }) {
		_, why = e.elect(now)
		return why
	}
	writer.propose(meshrecord.Record{Term: appointedTerm, State: meshrecord.SteppingDown, Run: writer.report.Run})
	return writer.Addr + " is handing the writes over"
}

// movesToFirstListed reports whether the instance is in the handover that leaveAppointed begins.
func (e *Election) movesToFirstListed() bool {
	return e.RequiresFirstListed && e.mesh.term() == appointedTerm
}

// nominatesEarly reports whether the instance nominates a candidate before the appointed writer has released the writes.
// The instance that has begun the handover lists its candidate before the writer, and nominates it at once. An instance
// that lists the writer first waits, because its nomination could overtake that one and move the writes to a third server.
func (e *Election) nominatesEarly(candidate *Server) bool {
	last := e.mesh.lastWriter()
	return e.movesToFirstListed() && (last == nil || candidate.isListedBefore(last))
}
