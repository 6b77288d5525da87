package argmemo

import (
	"reflect"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/wire/argtype"
)

// inertTypes tells whether a value is inert: encoding it runs no code of the application, whatever the
// parameter's type is. It caches its verdicts on types. The zero value is ready for use.
type inertTypes struct{ known map[reflect.Type]bool }

// maxDepth ends the descent into a cyclic value, which then doesn't count as inert.
const maxDepth = 8

func (c *inertTypes) has(arg any) bool { return c.hasWithin(arg, maxDepth) }

func (c *inertTypes) hasWithin(arg any, depth int) bool {
	switch arg := arg.(type) {
	case nil, bool, int, int32, int64, float64, string, []byte, time.Time:
		return true
	case []any:
		for _, element := range arg {
			if depth == 0 || !c.hasWithin(element, depth-1) {
				return false
			}
		}
		return true
	case map[string]any:
		for _, element := range arg {
			if depth == 0 || !c.hasWithin(element, depth-1) {
				return false
			}
		}
		return true
	}
	return c.hasType(reflect.TypeOf(arg)) || depth > 0 && c.hasContents(reflect.ValueOf(arg), depth-1)
}

func (c *inertTypes) hasType(t reflect.Type) bool {
	inert, ok := c.known[t]
	if !ok {
		if c.known == nil {
			c.known = map[reflect.Type]bool{}
		}
		inert = isInert(t, map[reflect.Type]bool{})
		c.known[t] = inert
	}
	return inert
}

// hasContents looks into a container of pgx or the standard library, such as pgtype.Range[any]. It reads
// no type of the application, in which another goroutine may be changing a field that isn't encoded.
func (c *inertTypes) hasContents(v reflect.Value, depth int) bool {
	v = reflect.Indirect(v)
	if !v.IsValid() || !argtype.IsKnown(v.Type()) {
		return false
	}
	var n int
	var part func(int) reflect.Value
	switch v.Kind() {
	case reflect.Struct:
		n, part = v.NumField(), v.Field
	case reflect.Slice:
		n, part = v.Len(), v.Index
	default:
		return false
	}
	for i := range n {
		if !part(i).CanInterface() || !c.hasWithin(part(i).Interface(), depth) {
			return false
		}
	}
	return true
}

// isInert reports whether all values of a type are inert. seen has the types whose check has begun.
func isInert(t reflect.Type, seen map[reflect.Type]bool) bool {
	if seen[t] {
		return true
	}
	seen[t] = true
	if argtype.HasUnknownMethods(t) {
		return false
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array:
		return isInert(t.Elem(), seen)
	case reflect.Map:
		return isInert(t.Key(), seen) && isInert(t.Elem(), seen)
	case reflect.Struct:
		for f := range t.Fields() {
			if (f.IsExported() || f.Anonymous) && !isInert(f.Type, seen) {
				return false
			}
		}
		return true
	default:
		return argtype.IsBasic(t.Kind())
	}
}

// isStateless reports whether a method gets a copy of all that a value holds, so that it can neither
// change the value nor reach a stream through it.
func isStateless(arg any) bool { return isNil(arg) || argtype.IsFlat(reflect.TypeOf(arg)) }
