package meshinstall

import (
	"maps"
	"slices"

	"github.com/anywriter/anywriter/internal/meshrecord"
)

// links summarizes the subscriptions and slots of the listed servers.
type links struct {
	// members counts the servers for which isMember holds.
	members int
	// unreadSlots has the slots that no listed server reads.
	unreadSlots []string
	// strayFeeds counts the subscriptions whose slot is on no listed server.
	strayFeeds int
}

func linksOf(reports []meshrecord.Report) (l links) {
	var feeds, slots []string
	for _, r := range reports {
		feeds = append(feeds, r.Feeds...)
		slots = append(slots, slices.Sorted(maps.Keys(r.Slots))...)
		if isMember(r) {
			l.members++
		}
	}
	l.unreadSlots = meshrecord.Unmatched(slots, feeds)
	l.strayFeeds = len(meshrecord.Unmatched(feeds, slots))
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
