package role

import (
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/sliceset"
)

// Assignment is the role that a node is given. It is comparable.
type Assignment struct {
	// Role is the node's role, and Reason says why it takes no writes.
	Role   Role
	Reason Reason
	// ClientReadOnly is copied from the node's self-report.
	ClientReadOnly bool
	// Successor is the index of the superseding node. Timeline is this node's, and NewTimeline the
	// successor's. All three are set only if a peer has superseded the node.
	Successor             int
	Timeline, NewTimeline uint32
}

// Assign returns the role of node i. A node gets the role that it reports, with two exceptions.
// A writer is Superseded if a node of the same System is on a higher timeline, because the
// promoted server never sees its commits. A writer that is a one-way subscriber is ReadOnly.
//
// The caller passes the last self-report of a node that is down. So an old primary stays superseded
// while the new one is down, and a subscriber stays read-only while its provider is.
func Assign(selfReports []SelfReport, i int) Assignment {
	c := selfReports[i]
	if by := supersededBy(selfReports, i); by >= 0 {
		return Assignment{
			Role: Superseded, Reason: ReasonTimeline, Successor: by,
			Timeline: c.Timeline, NewTimeline: selfReports[by].Timeline,
		}
	}
	if c.Role == Writer && isOneWaySubscriber(selfReports, i) {
		return Assignment{Role: ReadOnly, Reason: ReasonSubscriber}
	}
	return Assignment{Role: c.Role, Reason: c.Reason, ClientReadOnly: c.ClientReadOnly}
}

// supersededBy returns the index of the first node on the highest timeline that supersedes node old, or -1.
// A promoted copy of a mesh's member, such as a restored backup, replaces it only once the copy has joined.
func supersededBy(selfReports []SelfReport, old int) int {
	c := selfReports[old]
	best, highest := -1, c.Timeline
	for i, other := range selfReports {
		if other.Supersedes(c) && other.Timeline > highest && (isInMesh(selfReports, i) || !isInMesh(selfReports, old)) {
			best, highest = i, other.Timeline
		}
	}
	return best
}

// isInMesh reports whether node i and another node subscribe to each other.
func isInMesh(selfReports []SelfReport, i int) bool {
	return slices.ContainsFunc(selfReports, selfReports[i].IsLinkedWith)
}

// IsLinkedWith reports whether two different servers subscribe to each other.
func (c SelfReport) IsLinkedWith(other SelfReport) bool {
	subscribe := sliceset.Overlap(c.feeds(), other.slots()) && sliceset.Overlap(other.feeds(), c.slots())
	return subscribe && c != other && !c.sharesHistory(other)
}

// HasExtensionLinks reports whether a server both reads and provides a slot of pglogical or Spock.
func (c SelfReport) HasExtensionLinks() bool {
	ofExtension := func(name string) bool { return strings.HasPrefix(name, "pgl_") || strings.HasPrefix(name, "spk_") }
	return slices.ContainsFunc(c.feeds(), ofExtension) && slices.ContainsFunc(c.slots(), ofExtension)
}

// Supersedes reports whether c proves that old is the self-report of a former primary.
func (c SelfReport) Supersedes(old SelfReport) bool {
	return old.Role == Writer && old.Timeline > 0 && c.Timeline > old.Timeline && c.sharesHistory(old)
}

// sharesHistory reports whether two servers are physical copies of one server, and haven't become
// separate databases by logical replication.
func (c SelfReport) sharesHistory(other SelfReport) bool {
	ours, theirs := sliceset.Without(c.feeds(), other.feeds()), sliceset.Without(other.feeds(), c.feeds())
	mesh := len(ours) > 0 && len(theirs) > 0
	return c.System != "" && c.System == other.System && !mesh && !sliceset.Overlap(ours, other.slots()) && !sliceset.Overlap(theirs, c.slots())
}

// IndependentWriters returns the indices of two servers that write independent WALs, or -1 twice. Standbys
// and former primaries don't count.
func IndependentWriters(selfReports []SelfReport) (int, int) {
	decidesCommits := func(c SelfReport) bool {
		return c.RunID != "" && (c.Role == Writer || c.Reason == ReasonDefault) &&
			!slices.ContainsFunc(selfReports, func(o SelfReport) bool { return c.Timeline > 0 && o.Timeline > c.Timeline && o.sharesHistory(c) })
	}
	for i, a := range selfReports {
		for k, b := range selfReports[:i] {
			if a.RunID != b.RunID && decidesCommits(a) && decidesCommits(b) {
				return k, i
			}
		}
	}
	return -1, -1
}

// IsRivalOf reports whether both nodes say that they are the primary of the same physical history
// (a split brain).
func (c SelfReport) IsRivalOf(other SelfReport) bool {
	return c.Role == Writer && other.Role == Writer && c.sharesHistory(other)
}

// PromotedMemberRemedy follows OldPrimaryRemedy where one address has led to both servers. Subscriptions
// can't tell a mesh from a failover there.
const PromotedMemberRemedy = "if the servers are a mesh, of which one began as a promoted copy, set engine=mesh"
