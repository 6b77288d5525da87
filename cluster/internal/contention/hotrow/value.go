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

// hashValue hashes an argument by its contents. It never calls a Valuer, whose Value may work only once.
// It leaves out the parts that other goroutines may be changing, so those count as equal.
func hashValue(a any) uint64 {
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
		return hashNamed(a)
	case pgx.StrictNamedArgs:
		return hashNamed(a)
	}
	v := reflect.ValueOf(a)
	if v.Kind() == reflect.Map {
		return hashMap(v)
	}
	return hashComposite(v)
}

func hashNamed(args map[string]any) (h uint64) {
	for name, a := range args {
		h += mix(hashText(name), hashComposite(reflect.ValueOf(a))) // the sum doesn't depend on the order
	}
	return h
}

// maxMapEntries bounds the allocations for a map. A larger one has no first entries to stand for it.
const maxMapEntries = 16

func hashMap(m reflect.Value) uint64 {
	h := uint64(m.Len())
	for entry := m.MapRange(); m.Len() <= maxMapEntries && entry.Next(); {
		h += mix(hashComposite(entry.Key()), hashComposite(entry.Value()))
	}
	return h
}

func hashComposite(v reflect.Value) uint64 {
	s := valueHasher{partsLeft: maxValueParts}
	return s.hashPart(v)
}

// valueHasher walks one value, without an allocation.
type valueHasher struct {
	partsLeft int
	// structDepth counts the structs around the present part.
	structDepth int
}

func (s *valueHasher) hashPart(v reflect.Value) uint64 {
	if s.partsLeft == 0 || !v.IsValid() {
		return 0
	}
	s.partsLeft--
	switch kind := v.Kind(); {
	case v.CanInt():
		return uint64(v.Int())
	case v.CanUint():
		return v.Uint()
	case v.CanFloat():
		return uint64(int64(v.Float() * 1e6))
	case kind == reflect.String:
		return hashText(v.String())
	case kind == reflect.Bool && v.Bool():
		return 1
	case kind == reflect.Struct:
		return s.hashStruct(v)
	case kind == reflect.Array, kind == reflect.Slice:
		return s.hashElements(v)
	case kind == reflect.Interface, kind == reflect.Pointer && !s.mayBeShared(v.Type().Elem()):
		return s.hashPart(v.Elem())
	default:
		return 0
	}
}

// mayBeShared reports whether a pointer to a type may lead out of the value, for example to its parent.
func (s *valueHasher) mayBeShared(target reflect.Type) bool {
	if s.structDepth == 0 || target.Kind() != reflect.Struct {
		return false
	}
	return target != reflect.TypeFor[big.Int]() && target != reflect.TypeFor[time.Time]()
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
	}
	if isSynchronized(v) {
		return 0
	}
	s.structDepth++
	for i := range min(v.NumField(), s.partsLeft) {
		if v.Type().Field(i).Tag.Get("json") != "-" {
			h = mix(h, s.hashPart(v.Field(i)))
		}
	}
	s.structDepth--
	return h
}

// isSynchronized reports whether a struct has a lock or an atomic field, and so is meant for concurrent use.
func isSynchronized(v reflect.Value) bool {
	for i := range v.NumField() {
		t := v.Field(i).Type()
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if path := t.PkgPath(); path == "sync" || path == "sync/atomic" {
			return true
		}
	}
	return false
}
