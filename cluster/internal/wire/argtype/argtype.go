package argtype

import "reflect"

// IsKnown reports whether a type belongs to a package whose argument types take no locks. A value of
// such a type may still hold one that does, as sql.Null can.
func IsKnown(t reflect.Type) bool {
	switch t.PkgPath() {
	case "time", "database/sql", "encoding/json", "encoding/json/jsontext", "math/big", "net", "net/netip",
		"github.com/jackc/pgx/v5", "github.com/jackc/pgx/v5/pgtype", "github.com/jackc/pgx/v5/pgtype/zeronull",
		"github.com/google/uuid", "github.com/lib/pq":
		return true
	default:
		return false
	}
}

// MayBeGuarded reports whether a value of a type may lead to memory that only its methods may read.
// It judges one level: a caller that descends into the value asks again for each part.
func MayBeGuarded(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer:
		return t.NumMethod() > 0 && !IsKnown(t.Elem())
	case reflect.Array:
		return !isBasic(t.Elem().Kind()) && hasUnknownMethods(t)
	case reflect.Map, reflect.Slice, reflect.Struct:
		return hasUnknownMethods(t)
	default:
		return false
	}
}

func isBasic(kind reflect.Kind) bool { return kind <= reflect.Complex128 || kind == reflect.String }

// hasUnknownMethods includes the methods of a pointer to t, which encoding/json calls for a field or an element.
func hasUnknownMethods(t reflect.Type) bool {
	mayHaveMethods := t.PkgPath() != "" || t.Kind() == reflect.Struct
	return mayHaveMethods && !IsKnown(t) && reflect.PointerTo(t).NumMethod() > 0
}
