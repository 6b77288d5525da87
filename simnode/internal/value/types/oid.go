package types

import (
	"fmt"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
)

// OID is PostgreSQL's object identifier of a type.
type OID = uint32

// PostgreSQL's own OIDs of the types that the simulated cluster knows.
const (
	Bool         OID = 16
	Bytea        OID = 17
	CharOID      OID = 18 // "char", one byte: not character(n)
	Name         OID = 19
	Int8         OID = 20
	Int2         OID = 21
	Int2Vector   OID = 22 // in catalogs only
	Int4         OID = 23
	Text         OID = 25
	OidOID       OID = 26
	NodeTree     OID = 194 // in catalogs only
	Float8       OID = 701
	Unknown      OID = 705
	Varchar      OID = 1043
	DateOID      OID = 1082
	TimestampOID OID = 1114
	Timestamptz  OID = 1184
	Numeric      OID = 1700
	UUID         OID = 2950
	RegclassOID  OID = 2205
	VoidOID      OID = 2278

	JSON        OID = 114
	XID         OID = 28
	CID         OID = 29
	TID         OID = 27
	OIDVector   OID = 30
	CIDR        OID = 650
	Float4      OID = 700
	Money       OID = 790
	Inet        OID = 869
	Macaddr     OID = 829
	Macaddr8    OID = 774
	Bpchar      OID = 1042
	Time        OID = 1083
	IntervalOID OID = 1186
	Timetz      OID = 1266
	Bit         OID = 1560
	Varbit      OID = 1562
	RecordOID   OID = 2249
	RecordArray OID = 2287
	CString     OID = 2275
	JSONB       OID = 3802
	JSONPath    OID = 4072
	XID8        OID = 5069
	TextArray   OID = 1009
	NameArray   OID = 1003
	Int2Array   OID = 1005
	Int4Array   OID = 1007
	Int8Array   OID = 1016
	Float8Array OID = 1022
	OIDArray    OID = 1028
	Trigger     OID = 2279
)

// The pseudo-types that only signatures of operators, functions and aggregates
// use; no value has them.
const (
	AnyElement  OID = 2283
	AnyNonArray OID = 2776
	Any         OID = 2276

	AnyArray      OID = 2277
	AnyEnum       OID = 3500
	AnyRange      OID = 3831
	AnyMultirange OID = 4537

	AnyCompatible           OID = 5077
	AnyCompatibleArray      OID = 5078
	AnyCompatibleNonArray   OID = 5079
	AnyCompatibleRange      OID = 5080
	AnyCompatibleMultirange OID = 4538
)

// NoTypmod is the type modifier of a type without one.
const NoTypmod int32 = -1

// Category is pg_type.typcategory: operators and functions prefer candidates of
// an operand's own category.
type Category byte

// The categories of the types known here.
const (
	CategoryUnknown  Category = 'X'
	CategoryBool     Category = 'B'
	CategoryNumeric  Category = 'N'
	CategoryString   Category = 'S'
	CategoryDateTime Category = 'D'
	CategoryUser     Category = 'U'
	CategoryArray    Category = 'A'
	CategoryInternal Category = 'Z'
	CategoryPseudo   Category = 'P'
	CategoryEnum     Category = 'E'
	CategoryRange    Category = 'R'
	CategoryTimespan Category = 'T'
)

// Info is what pg_type says of a type.
type Info struct {
	OID       OID
	Name      string   // pg_type.typname, such as "int4"
	SQLName   string   // format_type, such as "integer": error messages use it
	Length    int16    // pg_type.typlen; -1 variable, -2 unknown's C string
	Category  Category // pg_type.typcategory
	Preferred bool     // pg_type.typispreferred
	Kind      byte     // pg_type.typtype: b base, c composite, d domain, e enum, m multirange, p pseudo, r range
	Elem      OID      // of an array; 0 for any other type
	Array     OID      // the type of arrays of this one; 0 for none
}

// builtins has PostgreSQL's own types by OID.
var builtins = sync.OnceValue(func() map[OID]Info { return describe(pgdata.Types()) })

// ofExtensions has the types of all extensions by OID.
var ofExtensions = sync.OnceValue(func() map[OID]Info {
	var all []*pgdata.Type
	for _, x := range pgdata.Extensions() {
		all = append(all, x.Types...)
	}
	return describe(all)
})

func describe(list []*pgdata.Type) map[OID]Info {
	all := make(map[OID]Info, len(list))
	for _, t := range list {
		info := Info{
			OID: t.OID, Name: t.Name, SQLName: sqlNames[t.OID], Length: t.Length, Category: Category(t.Category),
			Preferred: t.Preferred, Kind: t.Kind, Array: t.Array,
		}
		if info.SQLName == "" {
			info.SQLName = t.Name
		}
		if t.IsArray {
			info.Elem = t.Element
		}
		all[t.OID] = info
	}
	for oid, info := range all {
		if info.Elem != 0 && oid != Int2Vector && oid != OIDVector {
			info.SQLName = all[info.Elem].SQLName + "[]"
			all[oid] = info
		}
	}
	return all
}

// sqlNames has what format_type calls types otherwise than pg_type, and the names that
// need quotes.
var sqlNames = map[OID]string{
	Bool: "boolean", Int2: "smallint", Int4: "integer", Int8: "bigint", Float4: "real", Float8: "double precision",
	Varchar: "character varying", Bpchar: "character", CharOID: `"char"`, Any: `"any"`,
	TimestampOID: "timestamp without time zone", Timestamptz: "timestamp with time zone",
	Time: "time without time zone", Timetz: "time with time zone", Bit: "bit", Varbit: "bit varying",
}

// Lookup gives what is known of a type of PostgreSQL's own or of an extension. ok is false
// for any other, those that users made among them.
func Lookup(oid OID) (info Info, ok bool) {
	if pgdata.OfExtension(oid) {
		info, ok = ofExtensions()[oid]
		return info, ok
	}
	info, ok = builtins()[oid]
	return info, ok
}

// ByName finds a type of PostgreSQL's own by a name that the grammar produces:
// pg_type's names, and the spellings that it keeps (such as "integer" in DDL that we
// wrote ourselves). Serial types are not types; see package analyze.
func ByName(name string) (OID, bool) {
	switch name {
	case "boolean":
		return Bool, true
	case "bigint":
		return Int8, true
	case "smallint":
		return Int2, true
	case "integer", "int":
		return Int4, true
	case "double precision":
		return Float8, true
	case "character varying":
		return Varchar, true
	case "timestamp without time zone":
		return TimestampOID, true
	case "timestamp with time zone":
		return Timestamptz, true
	case "decimal":
		return Numeric, true
	}
	if t := pgdata.TypeByName(name); t != nil {
		return t.OID, true
	}
	return 0, false
}

// FormatType names a type as PostgreSQL's format_type does, with the modifier:
// "character varying(10)", "numeric(10,2)". An unknown OID gives "???", as there; so does one
// whose name depends on the search path, for which there is Env.Format.
func FormatType(oid OID, typmod int32) string {
	info, ok := Lookup(oid)
	if !ok || pgdata.OfExtension(oid) {
		return "???"
	}
	if info.Elem != 0 && oid != Int2Vector && oid != OIDVector {
		return FormatType(info.Elem, typmod) + "[]"
	}
	if typmod < 0 {
		if oid == Bpchar {
			return "character"
		}
		return info.SQLName
	}
	switch oid {
	case Varchar, Bpchar:
		if typmod >= varHeader {
			return fmt.Sprintf("%s(%d)", info.SQLName, typmod-varHeader)
		}
	case Bit, Varbit:
		return fmt.Sprintf("%s(%d)", info.SQLName, typmod)
	case Numeric:
		if typmod >= varHeader {
			p, s := numericTypmod(typmod)
			return fmt.Sprintf("%s(%d,%d)", info.SQLName, p, s)
		}
	case IntervalOID:
		return info.SQLName + interval.FieldsOf(typmod)
	case TimestampOID, Timestamptz, Time, Timetz:
		name, zone, _ := strings.Cut(info.SQLName, " ")
		return fmt.Sprintf("%s(%d) %s", name, typmod, zone)
	}
	return info.SQLName
}

// IsInteger reports whether a type is smallint, integer or bigint.
func IsInteger(t OID) bool { return t == Int2 || t == Int4 || t == Int8 }

// IsString reports whether a type is text or varchar, whose values compare alike.
func IsString(t OID) bool { return t == Text || t == Varchar }
