package topology

// standing is where a node is on its way into the set of nodes and out of it. The
// zero value is member.
type standing uint32

const (
	// member: in the set.
	member standing = iota
	// joining: in the next set, and being made ready. Given nothing yet.
	joining
	// retiring: in the set, but not in the next.
	retiring
	// leaving: in no set. Keeps what it has and is given nothing more.
	leaving
)

// present reports whether the node is in the set.
func (s standing) present() bool { return s == member || s == retiring }

// meets reports whether a node may turn out to be another name of another one: if
// both are in one set, and the other wasn't brought in later.
func (s standing) meets(other standing) bool {
	switch s {
	case joining:
		return other == member || other == joining
	case leaving:
		return false
	default:
		return other.present()
	}
}

// heeds reports whether the role of a node depends on what another one says, too. A
// node that is leaving may still be superseded by one of the set: what runs on it is
// lost then.
func (s standing) heeds(other standing) bool {
	return s.meets(other) || s == leaving && other.present()
}

// note says what is special about a node; empty if nothing is.
func (s standing) note() string {
	return [...]string{"", "is being added", "", "has been taken out; what runs there goes on"}[s]
}
