package lock

import "math/bits"

// Mode is how a key is held: a set of the modes of PostgreSQL's table locks (its manual,
// "Explicit Locking"). Bit n-1 stands for the mode with number n.
type Mode uint8

// The modes of tables.
const (
	AccessShare Mode = 1 << iota
	RowShare
	RowExclusive
	ShareUpdateExclusive
	TableShare
	ShareRowExclusive
	TableExclusive
	AccessExclusive
)

// The modes of rows. Each excludes all that a weaker one does.
const (
	// Unknown is the zero value: not held.
	Unknown Mode = 0
	// KeyShared allows all holders but exclusive ones.
	KeyShared = AccessShare
	// Shared allows shared holders of both kinds.
	Shared = RowShare
	// NoKeyExclusive allows only KeyShared.
	NoKeyExclusive = TableExclusive
	// Exclusive allows no other holder.
	Exclusive = AccessExclusive
)

// allows has, for each mode of tables, those that other owners may hold beside it.
var allows = [...]Mode{
	^AccessExclusive,
	^(TableExclusive | AccessExclusive),
	AccessShare | RowShare | RowExclusive | ShareUpdateExclusive,
	AccessShare | RowShare | RowExclusive,
	AccessShare | RowShare | TableShare,
	AccessShare | RowShare,
	AccessShare,
	Unknown,
}

func (m Mode) excluded() (set Mode) {
	for ; m != 0; m &= m - 1 {
		set |= ^allows[bits.TrailingZeros8(uint8(m))]
	}
	return set
}

// Excludes reports whether two owners can't hold a key in these modes.
func (m Mode) Excludes(other Mode) bool { return m.excluded()&other != 0 }

// Strong reports whether m has more than the modes that queries and writes take.
func (m Mode) Strong() bool { return m > AccessShare|RowShare|RowExclusive }

// covers reports whether m excludes all that other does.
func (m Mode) covers(other Mode) bool { return other.excluded()&^m.excluded() == 0 }

// with gives how a key is held after it was taken in another mode too.
func (m Mode) with(other Mode) Mode {
	if other.covers(m) {
		return other
	}
	return m | other
}
