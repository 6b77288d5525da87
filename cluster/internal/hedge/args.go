package hedge

import (
	"math/big"
	"reflect"
	"slices"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/wire/argtype"
)

const (
	// maxCopyBytes bounds the work for one read, most of which are never hedged.
	maxCopyBytes = 64 << 10
	// maxDepth ends the walk through a cyclic value.
	maxDepth = 32
)

// CopyArgs returns arguments that share no mutable memory with the given ones. It reports
// false if they are too large, or contain what can't be copied: a function, a channel, an
// unexported field that refers to other memory, or memory that a type's methods may guard.
func CopyArgs(args []any) ([]any, bool) {
	out, c := slices.Clone(args), copier{leftBytes: maxCopyBytes}
	for i, arg := range out {
		switch arg.(type) {
		case nil, bool, int, int32, int64, float64, string, time.Time:
		default:
			if !c.unshare(reflect.ValueOf(&out[i]).Elem(), 0) {
				return nil, false
			}
		}
	}
	return out, true
}

type copier struct{ leftBytes int }

// unshare replaces everything that v refers to by copies.
func (c *copier) unshare(v reflect.Value, depth int) bool {
	if argtype.IsFlat(v.Type()) || v.IsZero() {
		return true
	}
	depth++
	if depth > maxDepth || !v.CanSet() || argtype.MayBeGuarded(v.Type()) {
		return false
	}
	switch v.Kind() {
	case reflect.Interface, reflect.Pointer:
		elem, ok := c.clone(v.Elem(), depth)
		if !ok {
			return false
		}
		if v.Kind() == reflect.Pointer {
			elem = elem.Addr()
		}
		v.Set(elem)
		return true
	case reflect.Slice:
		if !c.take(v.Len() * int(v.Type().Elem().Size())) {
			return false
		}
		v.Set(reflect.AppendSlice(reflect.MakeSlice(v.Type(), 0, v.Len()), v))
		return argtype.IsFlat(v.Type().Elem()) || c.unshareEach(v.Len(), v.Index, depth)
	case reflect.Array:
		return c.unshareEach(v.Len(), v.Index, depth)
	case reflect.Struct:
		if n, ok := v.Addr().Interface().(*big.Int); ok { // in pgtype.Numeric
			*n = *new(big.Int).Set(n)
			return c.take(n.BitLen() / 8)
		}
		return c.unshareEach(v.NumField(), v.Field, depth)
	case reflect.Map:
		return c.unshareMap(v, depth)
	default:
		return false
	}
}

func (c *copier) unshareEach(n int, part func(int) reflect.Value, depth int) bool {
	for i := range n {
		if !c.unshare(part(i), depth) {
			return false
		}
	}
	return true
}

func (c *copier) unshareMap(v reflect.Value, depth int) bool {
	out := reflect.MakeMap(v.Type())
	for entry := v.MapRange(); entry.Next(); {
		key, keyOK := c.clone(entry.Key(), depth)
		value, valueOK := c.clone(entry.Value(), depth)
		if !keyOK || !valueOK {
			return false
		}
		out.SetMapIndex(key, value)
	}
	v.Set(out)
	return true
}

// clone returns an addressable copy of v.
func (c *copier) clone(v reflect.Value, depth int) (reflect.Value, bool) {
	if !c.take(int(v.Type().Size())) {
		return reflect.Value{}, false
	}
	out := reflect.New(v.Type()).Elem()
	out.Set(v)
	return out, c.unshare(out, depth)
}

func (c *copier) take(sizeBytes int) bool {
	c.leftBytes -= sizeBytes
	return c.leftBytes >= 0
}
