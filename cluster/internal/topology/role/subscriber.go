package role

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/sliceset"
)

// Logical replication forms a graph: changes flow from the server that has a slot to the
// server that has a feed of the same name. Slots that no member reads, such as those of change
// data capture, aren't part of it.
//
// A ring looks like a chain unless all its members are listed. A subscriber may get writes if the program has
// never reached its provider: while the subscription is streaming, if the subscriber has a slot that no
// listed node reads, or with pglogical on Aurora. A subscriber whose unlisted provider is down gets no writes
// if a listed standby has never answered either.

// isOneWaySubscriber reports whether node i subscribes to another member, and its own writes
// reach no cycle of the graph. Such writes end at subscribers that take no writes either. The
// members of a mesh are on a cycle, and the head of a chain subscribes to no member, so both
// remain writers.
func isOneWaySubscriber(selfReports []SelfReport, i int) bool {
	if selfReports[i].UpstreamSlots == "" || selfReports[i].Independent || !hasProvider(selfReports, i) {
		return false
	}
	if slices.ContainsFunc(selfReports, func(c SelfReport) bool { return c.Absence != 0 || c.SlotsPending() }) {
		selfReports = append(slices.Clip(selfReports), absentMembers(selfReports))
	}
	return !reachesCycle(selfReports, i, make([]visit, len(selfReports)))
}

// hasProvider reports whether node i subscribes to another member. Without the provider's slot
// as proof, a subscription that isn't streaming is attributed to a member that is unreachable,
// or to a writer that subscribes to nothing: pglogical drops the slot if the first copy fails.
// Any subscription is attributed to a member that has yet to report its slots.
func hasProvider(selfReports []SelfReport, i int) bool {
	c := selfReports[i]
	for k, other := range selfReports {
		separateWriter := other.Role == Writer && other.UpstreamSlots == "" && !c.Supersedes(other)
		suspected := other.Absence == Pending || separateWriter && other.SlotsPending() ||
			c.Disconnected && (other.Absence == Unreachable || separateWriter)
		if k != i && (suspected || sliceset.Overlap(c.feeds(), other.slots())) {
			return true
		}
	}
	return false
}

// absentMembers returns one SelfReport that stands in for all members that have never answered. They
// may read each slot, and provide each feed, whose other end isn't known.
func absentMembers(selfReports []SelfReport) SelfReport {
	var unread, unprovided []string
	for i, c := range selfReports {
		slots, feeds := c.slots(), c.feeds()
		for k, other := range selfReports {
			if k != i {
				slots, feeds = sliceset.Without(slots, other.feeds()), sliceset.Without(feeds, other.slots())
			}
		}
		unread, unprovided = append(unread, slots...), append(unprovided, feeds...)
	}
	return SelfReport{UpstreamSlots: strings.Join(unread, ","), Slots: strings.Join(unprovided, ",")}
}

// visit is the state of a node in a depth-first search.
type visit uint8

const (
	unvisited visit = iota
	onPath
	finished
)

// reachesCycle reports whether the changes of node i flow into a cycle.
func reachesCycle(selfReports []SelfReport, i int, visits []visit) bool {
	if visits[i] != unvisited {
		return visits[i] == onPath
	}
	visits[i] = onPath
	for k, other := range selfReports {
		if k != i && sliceset.Overlap(selfReports[i].slots(), other.feeds()) && reachesCycle(selfReports, k, visits) {
			return true
		}
	}
	visits[i] = finished
	return false
}

func (c SelfReport) feeds() []string { return strings.FieldsFunc(c.UpstreamSlots, isComma) }
func (c SelfReport) slots() []string { return strings.FieldsFunc(c.Slots, isComma) }

func isComma(r rune) bool { return r == ',' }
