package nodestate

// Membership is a node's position in a change of the node list. The zero value is Member.
type Membership uint8

const (
	// Member is a node of the list.
	Member Membership = iota
	// Joining is a node of the next list only. It is probed, but gets no work.
	Joining
	// Retiring is a node of the list that isn't in the next one.
	Retiring
	// Leaving is a node that was removed. It finishes its work and gets no more.
	Leaving
)

// Active reports whether the node is in the current list.
func (m Membership) Active() bool { return m == Member || m == Retiring }

// sharesList reports whether a node is compared with another one: both are in one list, and the
// other node wasn't added later.
func (m Membership) sharesList(other Membership) bool {
	switch m {
	case Joining:
		return other == Member || other == Joining
	case Leaving:
		return false
	default:
		return other.Active()
	}
}

// yieldsTo reports whether another node's self-report affects the node's role. A member can still
// supersede a leaving node, whose commits would be lost.
func (m Membership) yieldsTo(other Membership) bool {
	return m.sharesList(other) || m == Leaving && other.Active()
}
