package election

import (
	"strings"
	"time"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// pgactive and PGD show their slots, but not which server reads each.

// hasApplied reports whether a successor has confirmed a former writer's log up to a position. If the successor's slot is
// unknown, all active peer slots must have confirmed the position. The slots that have confirmed it must also be at least
// as many as the other members that answer.
func (m mesh) hasApplied(successor, former *Server, position uint64, now time.Time) bool {
	if !successor.HidesFeeds {
		return successor.hasReached(former, position)
	}
	slots, awaited := former.peerSlots(), 0
	for _, s := range m {
		if s != former && s.answers(now) && len(s.peerSlots()) > 0 {
			awaited++
		}
	}
	for name, slot := range slots {
		if former.log.confirmed[name] >= position {
			awaited--
		} else if slot.Active {
			return false
		}
	}
	return awaited <= 0 || len(slots) == 0
}

// peerSlots returns the slots that the engine has made for other members. A slot for change data capture may confirm
// nothing for hours.
func (s *Server) peerSlots() map[string]meshrecord.Slot {
	slots := map[string]meshrecord.Slot{}
	for name, slot := range s.report.Slots {
		if strings.HasPrefix(name, "pgactive_") || strings.HasPrefix(name, "bdr_") {
			slots[name] = slot
		}
	}
	return slots
}
