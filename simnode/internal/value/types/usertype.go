package types

import (
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
)

// UserTypes finds the types that users made, by OID.
type UserTypes interface {
	UserType(oid OID) (*UserType, bool)
	// HasExtension reports whether the database has an extension.
	HasExtension(name string) bool
}

// UserType describes a type that a user made, or the type of its arrays, or that of a
// table's rows.
type UserType struct {
	Info
	Labels []Enum // of an enum, in order
	// Uncommitted are the orders of the labels that this transaction has added, and may not use.
	Uncommitted []float32
	// Base is what a domain is made of in the end: never a domain.
	Base   OID
	TypMod int32
	// Check looks at a value of a domain: 23502, 23514.
	Check func(d Datum) error
	// Fields are those of a composite type.
	Fields []Field
}

// Enum is a value of an enum. Its order is that of pg_enum.enumsortorder.
type Enum struct {
	Order float32
	Label string
}

// Field is a field of a composite type or of a record.
type Field struct {
	Name   string
	Type   OID
	TypMod int32
	// Collation is that of the column or expression that the field comes from.
	Collation collation.Collation `json:",omitzero"`
}

// userType finds a type of a user's; nil for none.
func (e Env) userType(oid OID) *UserType {
	if e.Types == nil {
		return nil
	}
	t, _ := e.Types.UserType(oid)
	return t
}

// CheckNull returns the error of a domain that doesn't allow NULL, and nil for any other type.
func (e Env) CheckNull(oid OID) error {
	const firstUserOID = 16384 // spares the built-in types a look at the catalog
	if oid < firstUserOID {
		return nil
	}
	if t := e.userType(oid); t != nil && t.Check != nil {
		return t.Check(nil)
	}
	return nil
}

// Info gives what is known of a type, a user's among them. An OID that nothing has gives
// a type that is called "???".
func (e Env) Info(oid OID) Info {
	if info, ok := Lookup(oid); ok {
		return info
	}
	if t := e.userType(oid); t != nil {
		return t.Info
	}
	return Info{OID: oid, Name: "???", SQLName: "???", Category: CategoryUnknown}
}

// User finds a type that a user made; nil for none.
func (e Env) User(oid OID) *UserType { return e.userType(oid) }

// BaseType sees through domains.
func (e Env) BaseType(oid OID) OID {
	if oid >= firstUserOID {
		if t := e.userType(oid); t != nil && t.Kind == 'd' {
			return t.Base
		}
	}
	return oid
}

// checkNull fails if a type is a domain that takes no NULL.
func (e Env) checkNull(oid OID) error {
	if oid < firstUserOID {
		return nil
	}
	if t := e.userType(oid); t != nil && t.Check != nil {
		return t.Check(nil)
	}
	return nil
}

// IsDomain reports whether a type is a domain.
func (e Env) IsDomain(oid OID) bool { return e.BaseType(oid) != oid }

// firstUserOID is where the OIDs of users' objects begin.
const firstUserOID OID = 16384

// isUsers reports whether only a catalog knows a type. Those of extensions are known without.
func isUsers(oid OID) bool { return oid >= firstUserOID && !pgdata.OfExtension(oid) }

// Format names a type as format_type does.
func (e Env) Format(oid OID, typmod int32) string {
	if pgdata.OfExtension(oid) {
		if t := e.userType(oid); t != nil {
			return WithTypmod(t.SQLName, typmod) // with its schema, where the path doesn't lead to it
		}
	} else if _, ok := Lookup(oid); ok {
		return FormatType(oid, typmod)
	}
	return e.Info(oid).SQLName
}

// WithTypmod adds a modifier to the name of an extension's type, or of an array of that type.
func WithTypmod(name string, typmod int32) string {
	if typmod < 0 {
		return name
	}
	element := strings.TrimSuffix(name, "[]")
	return fmt.Sprintf("%s(%d)%s", element, typmod, name[len(element):])
}

// Elem gives the element type of an array type, 0 for any other type.
func (e Env) Elem(oid OID) OID {
	if info, ok := Lookup(oid); ok {
		return info.Elem
	}
	if t := e.userType(oid); t != nil {
		return t.Elem
	}
	return 0
}

// Usable returns a label of the enum, or 55P04 if the transaction that has added it is still open.
func (t *UserType) Usable(l Enum) (Datum, error) {
	if slices.Contains(t.Uncommitted, l.Order) {
		return nil, sqlerr.New("55P04", "unsafe use of new value \"%s\" of enum type %s", l.Label, t.SQLName).
			WithHint("New enum values must be committed before they can be used.")
	}
	return l, nil
}

// parseUser reads a value of a type that a user made.
func parseUser(t *UserType, s string, env Env) (Datum, error) {
	switch {
	case t.Elem != 0:
		return parseArray(t.OID, t.Elem, s, env)
	case t.Kind == 'e':
		for _, l := range t.Labels {
			if l.Label == s {
				return t.Usable(l)
			}
		}
		return nil, sqlerr.New("22P02", "invalid input value for enum %s: \"%s\"", t.SQLName, s)
	case t.Kind == 'd':
		d, err := ParseTextIn(t.Base, t.TypMod, s, env)
		if err != nil || t.Check == nil {
			return d, err
		}
		return d, t.Check(d)
	case t.Kind == 'r':
		return checked(NewRangeKind(t.OID, t.Base).Read(s, env))
	case t.Kind == 'c':
		return parseRecord(t, s, env)
	}
	return nil, sqlerr.Unsupported("input of type " + t.SQLName)
}

// absent are PostgreSQL's types whose values the cluster doesn't have.
const absent = " box circle line lseg path polygon gtsvector" +
	" pg_ndistinct pg_dependencies pg_mcv_list pg_brin_bloom_summary pg_brin_minmax_multi_summary "

// Absent reports whether PostgreSQL has a type and the cluster has no values of it.
func Absent(oid OID) bool {
	info, ok := Lookup(oid)
	if !ok {
		return false
	}
	if info.Elem != 0 {
		return Absent(info.Elem)
	}
	return strings.Contains(absent, " "+info.Name+" ")
}

// Subtype gives what a range is made of, and the range of a multirange; 0 for any other
// type.
func Subtype(oid OID) OID {
	if t := pgdata.TypeByOID(oid); t != nil {
		return t.Subtype
	}
	return 0
}

// RangeOf gives the type of ranges over a type; 0 if there is none.
func RangeOf(subtype OID) OID { return withSubtype('r', subtype) }

// MultirangeOf gives the type of the multiranges of a range; 0 if there is none.
func MultirangeOf(rangeOID OID) OID { return withSubtype('m', rangeOID) }

func withSubtype(kind byte, subtype OID) OID {
	for _, t := range pgdata.Types() {
		if t.Kind == kind && t.Subtype == subtype && subtype != 0 {
			return t.OID
		}
	}
	return 0
}
