package replication

import (
	"slices"
	"strings"
)

// Member is a listed primary of a mesh.
type Member struct {
	Addr string
	// IsWritable is set if the driver may ever send it writes.
	IsWritable bool
	// Feeds has the names of the slots that it reads on other servers, and Slots the names of its own.
	Feeds, Slots []string
}

func (m Member) reads(provider Member) bool {
	return slices.ContainsFunc(m.Feeds, func(feed string) bool { return slices.Contains(provider.Slots, feed) })
}

// CheckLinks finds the members that lack a subscription to another. It finds nothing if no member
// subscribes to any other, because another tool may replicate between them.
func CheckLinks(members []Member) (f Findings) {
	anyOther := func(m Member, holds func(other Member) bool) bool {
		return slices.ContainsFunc(members, func(other Member) bool { return other.Addr != m.Addr && holds(other) })
	}
	var full, unjoined []Member
	isLinked := false
	for _, m := range members {
		subscribes, provides := anyOther(m, m.reads), anyOther(m, func(other Member) bool { return other.reads(m) })
		isLinked = isLinked || subscribes
		switch {
		case provides, subscribes && m.IsWritable: // a subscriber that only serves reads needs no further links
			full = append(full, m)
		case !subscribes:
			unjoined = append(unjoined, m)
		}
	}
	if !isLinked {
		return f
	}
	for _, m := range unjoined {
		f.warn(m.Addr, "It hasn't joined the mesh, and gets no changes.", "Subscribe it to the other servers and them to it, or take it off the list.")
	}
	for _, m := range full {
		var missing []string
		for _, provider := range full {
			if provider.Addr != m.Addr && !m.reads(provider) {
				missing = append(missing, provider.Addr)
			}
		}
		if len(missing) > 0 {
			f.Problems = append(f.Problems, Finding{
				Node: m.Addr, What: "It has no subscription to " + strings.Join(missing, ", ") + ", so it misses the writes that are made there.",
				Remedy: "Create the subscription, and copy the rows that were written so far.", LacksRows: true,
			})
		}
	}
	return f
}
