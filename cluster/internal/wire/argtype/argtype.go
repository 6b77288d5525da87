package argtype

import (
	"net/netip"
	"reflect"
	"time"
)

// IsKnown reports whether a type belongs to a package whose argument types take no locks. A value of
// such a type may still hold one that does, as sql.Null can.
func IsKnown(t reflect.Type) bool {
	switch t.PkgPath() {
	case "time", "database/sql", "encoding/json", "encoding/json/jsontext", "math/big", "net", "net/netip", "uuid",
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
		return !IsBasic(t.Elem().Kind()) && HasUnknownMethods(t)
	case reflect.Map, reflect.Slice, reflect.Struct:
		return HasUnknownMethods(t)
	default:
		return false
	}
}

// IsBasic reports whether a kind is that of a boolean, a number or a string.
func IsBasic(kind reflect.Kind) bool { return kind <= reflect.Complex128 || kind == reflect.String }

// HasUnknownMethods reports whether a type that isn't known has methods. That includes those of a pointer
// to t, which encoding/json calls for a field or an element.
func HasUnknownMethods(t reflect.Type) bool {
	mayHaveMethods := t.PkgPath() != "" || t.Kind() == reflect.Struct
	return mayHaveMethods && !IsKnown(t) && reflect.PointerTo(t).NumMethod() > 0
}

// IsFlat reports whether an assignment copies all that can change in a value of a type.
func IsFlat(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Array:
		return IsFlat(t.Elem())
	case reflect.Struct:
		if t == reflect.TypeFor[netip.Addr]() {
			return true
		}
		for i := range t.NumField() {
			if !IsFlat(t.Field(i).Type) {
				return false
			}
		}
		return true
	case reflect.Pointer:
		return t == reflect.TypeFor[*time.Location]()
	case reflect.Slice, reflect.Map, reflect.Interface, reflect.Func, reflect.Chan, reflect.UnsafePointer:
		return false
	default:
		return true
	}
}
