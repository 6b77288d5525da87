package collation

import (
	"fmt"
	"strconv"
	"strings"
)

// Collation says how texts are compared. The zero value is the collation of the database.
type Collation struct {
	// OID identifies an ICU collation in pg_collation. It is 0 for any other.
	OID uint32
	// ICU is the order of an ICU collation.
	ICU ICU
	// Bytes is set for "C" and its synonyms, which compare bytes.
	Bytes bool
}

// IsICU reports whether c is an ICU collation.
func (c Collation) IsICU() bool { return c.OID != 0 }

// Nondeterministic reports whether texts with different bytes can be equal.
func (c Collation) Nondeterministic() bool { return c.ICU.Loose }

// icuPrefix begins the stored name of an ICU collation.
const icuPrefix = "icu#"

// Stored returns the name under which a descriptor keeps c, "" for the database's collation. That of
// an ICU collation has its order and its OID: it outlasts a rename, and an index needs no catalog.
func (c Collation) Stored() string {
	switch {
	case c.IsICU():
		return fmt.Sprintf("%s%c%d", icuPrefix, 'a'+c.ICU.Code(), c.OID)
	case c.Bytes:
		return "C"
	}
	return ""
}

// FromStored is the inverse of Stored. It also takes the names of the other built-in collations.
func FromStored(name string) Collation {
	if name == "" || name == "default" || strings.HasPrefix(name, "en_US") {
		return Collation{}
	}
	if rest, ok := strings.CutPrefix(name, icuPrefix); ok && rest != "" {
		oid, _ := strconv.ParseUint(rest[1:], 10, 32) // Stored has written it
		return Collation{OID: uint32(oid), ICU: ICUOf(rest[0] - 'a')}
	}
	return Collation{Bytes: true}
}
