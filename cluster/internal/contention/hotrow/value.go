package hotrow

import (
	"math/big"
	"reflect"
	"time"

	"github.com/jackc/pgx/v5"
)

// maxValueParts is the number of elements, fields and pointers of an argument that are hashed. It
// bounds the cost, and ends the descent into a cyclic value.
const maxValueParts = 128

// valueHasher hashes arguments by their contents. It allocates nothing and calls no code of the
// application, unless callValuers is set.
type valueHasher struct {
	// callValuers lets a Value method stand for contents that are opaque.
	callValuers bool
	// opaqueParts counts the parts that were left out, mostly because another goroutine may be
	// changing them.
	opaqueParts int
	partsLeft   int
}

// hash hashes one argument.
func (s *valueHasher) hash(a any) (h uint64) {
	switch a := a.(type) {
	case int64:
		return uint64(a)
	case string:
		return hashText(a)
	case []byte:
		return hashText(a)
	case time.Time:
		return uint64(a.UnixNano())
	case pgx.NamedArgs:
		return s.hashNamed(a)
	case pgx.StrictNamedArgs:
		return s.hashNamed(a)
	}
	s.partsLeft = maxValueParts
	return s.hashPart(reflect.ValueOf(a))
}

func (s *valueHasher) hashNamed(args map[string]any) (h uint64) {
	for name, a := range args {
		s.partsLeft = maxValueParts
		h += mix(hashText(name), s.hashPart(reflect.ValueOf(a))) // the sum doesn't depend on the order
	}
	return h
}

func (s *valueHasher) hashPart(v reflect.Value) uint64 {
	if s.partsLeft == 0 || !v.IsValid() {
		return 0
	}
	s.partsLeft--
	before := s.opaqueParts
	h := s.hashContents(v)
	if s.callValuers && s.opaqueParts > before {
		if value, ok := callValuer(v); ok {
			s.opaqueParts = before
			return new(valueHasher).hash(value)
		}
	}
	return h
}

func (s *valueHasher) hashContents(v reflect.Value) (h uint64) {
	// An unexported field is read only in a copy, which has no address, and is never followed.
	switch kind, exported := v.Kind(), v.CanInterface(); {
	case !exported && v.CanAddr():
		s.opaqueParts++
	case v.CanInt():
		return uint64(v.Int())
	case v.CanUint():
		return v.Uint()
	case v.CanFloat():
		return uint64(int64(v.Float() * 1e6))
	case kind == reflect.String:
		return hashText(v.String())
	case kind == reflect.Bool:
		if v.Bool() {
			return 1
		}
	case kind == reflect.Struct:
		return s.hashStruct(v)
	case kind == reflect.Array, kind == reflect.Slice && exported:
		return s.hashElements(v)
	case (kind == reflect.Pointer || kind == reflect.Interface) && exported:
		return s.hashPart(v.Elem())
	default:
		s.opaqueParts++
	}
	return 0
}

func (s *valueHasher) hashElements(v reflect.Value) uint64 {
	h := uint64(v.Len())
	if v.Type().Elem().Kind() == reflect.Uint8 { // a UUID, for example, counts as one part
		for i := range min(v.Len(), maxValueBytes) {
			h = mix(h, v.Index(i).Uint())
		}
		return h
	}
	for i := range min(v.Len(), maxValueBytes) {
		h = mix(h, s.hashPart(v.Index(i)))
	}
	return h
}

func (s *valueHasher) hashStruct(v reflect.Value) (h uint64) {
	if v.CanInterface() {
		if t, ok := reflect.TypeAssert[time.Time](v); ok {
			return uint64(t.UnixNano())
		}
		if n, ok := reflect.TypeAssert[big.Int](v); ok { // of a pgtype.Numeric
			return uint64(n.Int64())
		}
	}
	if hasLock(v) {
		s.opaqueParts++
		return 0
	}
	for i := range v.NumField() {
		h = mix(h, s.hashPart(v.Field(i)))
	}
	return h
}

// hasLock reports whether a struct has a field of package sync, which may guard the others.
func hasLock(v reflect.Value) bool {
	for i := range v.NumField() {
		t := v.Field(i).Type()
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t.Kind() == reflect.Struct && t.PkgPath() == "sync" {
			return true
		}
	}
	return false
}

// callValuer returns the result of v's method Value, if v is a driver.Valuer. Only package driver
// may import that type.
func callValuer(v reflect.Value) (value any, ok bool) {
	if !v.CanInterface() {
		return nil, false
	}
	if v.Kind() == reflect.Struct && v.CanAddr() {
		v = v.Addr()
	}
	m := v.MethodByName("Value")
	if !m.IsValid() || m.Type().NumIn() != 0 || m.Type().NumOut() != 2 {
		return nil, false
	}
	defer func() { _ = recover() }() // encoding the argument reports a panic or an error
	return m.Call(nil)[0].Interface(), true
}
