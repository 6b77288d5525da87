package types

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/value/collation"
)

// Sorts, groups and indexes compare values by their type. Texts in an ICU collation, and the parts of arrays
// and rows in "C", go by a pseudo-type for that purpose: one for each order, and a second one for char(n).
const (
	firstCollated OID = 9700 // PostgreSQL's releases leave this range unused
	firstPadded       = firstCollated + collation.ICUVariants
	inBytes           = firstPadded + collation.ICUVariants
	paddedInBytes     = inBytes + 1
)

// The arrays of char(n) and varchar.
const (
	BpcharArray  OID = 1014
	VarcharArray OID = 1015
)

// Collated returns the type to give to Compare for texts, or arrays of texts, in an ICU collation.
// No value or column has that type.
func Collated(of OID, order collation.ICU) OID {
	if of == Bpchar || of == BpcharArray {
		return firstPadded + OID(order.Code())
	}
	return firstCollated + OID(order.Code())
}

// ByteOrdered is Collated for the collation "C".
func ByteOrdered(of OID) OID {
	if of == Bpchar || of == BpcharArray {
		return paddedInBytes
	}
	return inBytes
}

// IsCollated reports whether a type is a result of Collated or ByteOrdered.
func IsCollated(of OID) bool { return firstCollated <= of && of <= paddedInBytes }

// CollatedKey returns bytes that compare as a text does under a result of Collated.
func CollatedKey(of OID, s string) []byte {
	if of >= firstPadded && of != inBytes {
		s = strings.TrimRight(s, " ")
	}
	if of >= inBytes {
		return []byte(s)
	}
	return collation.ICUOf(uint8((of - firstCollated) % collation.ICUVariants)).Key(s)
}

// ElemIn returns the type by which the elements are compared if the array is compared by of.
func (a *Array) ElemIn(of OID) OID {
	if IsCollated(of) {
		return of
	}
	return a.Elem
}

// ComparedAs returns the type to give to Compare for the values of the field.
func (f *Field) ComparedAs() OID {
	if f.Collation.IsICU() {
		return Collated(f.Type, f.Collation.ICU)
	}
	if f.Collation.Bytes {
		return ByteOrdered(f.Type)
	}
	return f.Type
}
