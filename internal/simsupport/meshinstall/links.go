package meshinstall

import (
	"maps"
	"slices"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// links is the logical replication of the listed servers. Several servers may have slots of one name, so
// each subscription accounts for only one slot.
type links struct {
	// members counts the servers for which isMember holds.
	members int
	// unreadSlots has the slots that no listed server reads.
	unreadSlots []string
	// strayFeeds counts the subscriptions whose slot is on no listed server.
	strayFeeds int
}

func linksOf(reports []meshrecord.Report) (l links) {
	for _, r := range reports {
		l.unreadSlots = append(l.unreadSlots, slices.Sorted(maps.Keys(r.Slots))...)
		if isMember(r) {
			l.members++
		}
	}
	for _, r := range reports {
		for _, feed := range r.Feeds {
			if i := slices.Index(l.unreadSlots, feed); i >= 0 {
				l.unreadSlots = slices.Delete(l.unreadSlots, i, i+1)
			} else {
				l.strayFeeds++
			}
		}
	}
	return l
}

// isMember reports whether a server has a slot and an enabled subscription. The subscriptions of
// multimaster, which needs no election, are always disabled.
func isMember(r meshrecord.Report) bool {
	return len(r.Slots) > 0 && len(r.Feeds) > len(r.DisabledFeeds)
}

// lacksMember reports whether an unlisted server seems to be linked with all members in both directions.
func (l links) lacksMember() bool {
	return l.members > 0 && min(len(l.unreadSlots), l.strayFeeds) >= l.members
}
