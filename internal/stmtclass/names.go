package stmtclass

// Names is a set of function names in one word: a Bloom filter with two bits for each
// name. Sets are joined with |. The zero value is empty.
type Names uint64

// NameOf returns the set with one name, spelled as the catalog has it. It is empty
// unless Info.Calls can have that name in some Version.
func NameOf(name []byte) Names {
	if kind, _ := builtIn(name); kind != harmless {
		return 0
	}
	return nameOf(name)
}

// nameOf hashes a name by FNV-1a. Names that begin with pg_ are the system's.
func nameOf(name []byte) Names {
	if len(name) > 3 && string(name[:3]) == "pg_" {
		return 0
	}
	h := uint32(2166136261)
	for _, c := range name {
		h = (h ^ uint32(c)) * 16777619
	}
	first := h >> 26
	return 1<<first | 1<<((first+1+h%63)%64)
}

// MayHave reports whether the set may have all names of another one. It is never false
// if the set has them.
func (n Names) MayHave(other Names) bool { return n&other == other }
