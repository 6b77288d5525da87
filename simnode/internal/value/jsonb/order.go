package jsonb

import (
	"cmp"
	"encoding/binary"

	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
)

// Compare implements types.Value, in the order of jsonb's btree: by kind, then by size,
// then item by item. An empty array alone comes before everything, because PostgreSQL keeps
// a scalar alone as an array of one element.
func (v *Value) Compare(other any) int {
	o := other.(*Value)
	if n := cmp.Compare(topRank(v), topRank(o)); n != 0 {
		return n
	}
	return compare(v, o)
}

func topRank(v *Value) int {
	if v.Kind == Array && len(v.Items) == 0 {
		return 0
	}
	return 1
}

func compare(a, b *Value) int {
	if a.Kind != b.Kind {
		return cmp.Compare(a.Kind, b.Kind)
	}
	switch a.Kind {
	case String:
		return collation.Compare(a.Str, b.Str)
	case Number:
		return decimal.Compare(a.Num, b.Num)
	case Bool:
		switch {
		case a.True == b.True:
			return 0
		case b.True:
			return -1
		}
		return 1
	}
	if n := cmp.Compare(len(a.Items), len(b.Items)); n != 0 {
		return n
	}
	for i := range a.Items {
		if a.Kind == Object {
			if n := collation.Compare(a.Keys[i], b.Keys[i]); n != 0 {
				return n
			}
		}
		if n := compare(a.Items[i], b.Items[i]); n != 0 {
			return n
		}
	}
	return 0
}

// AppendKey implements types.Value.
func (v *Value) AppendKey(buf []byte) []byte {
	return appendKey(append(buf, byte(topRank(v))), v)
}

func appendKey(buf []byte, v *Value) []byte {
	buf = append(buf, byte(v.Kind))
	switch v.Kind {
	case Null:
		return buf
	case String:
		return appendKeyString(buf, v.Str)
	case Number:
		return decimal.AppendKey(buf, v.Num)
	case Bool:
		if v.True {
			return append(buf, 1)
		}
		return append(buf, 0)
	}
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(v.Items)))
	for i, item := range v.Items {
		if v.Kind == Object {
			buf = appendKeyString(buf, v.Keys[i])
		}
		buf = appendKey(buf, item)
	}
	return buf
}

// appendKeyString ends a string with a zero byte, which none contains.
func appendKeyString(buf []byte, s string) []byte { return append(append(buf, s...), 0) }

// Contains is the operator @>: every item of o is somewhere in v at the same depth. An
// array contains a scalar, too.
func (v *Value) Contains(o *Value) bool {
	if v.Kind == Array && o.IsScalar() {
		return v.has(o)
	}
	return contains(v, o)
}

func contains(v, o *Value) bool {
	if v.Kind != o.Kind {
		return false
	}
	switch v.Kind {
	case Object:
		for i, key := range o.Keys {
			if mine := v.Field(key); mine == nil || !contains(mine, o.Items[i]) {
				return false
			}
		}
		return true
	case Array:
		for _, item := range o.Items {
			if !v.has(item) {
				return false
			}
		}
		return true
	case String:
		return v.Str == o.Str
	}
	return compare(v, o) == 0
}

// has reports whether an element contains o.
func (v *Value) has(o *Value) bool {
	for _, item := range v.Items {
		if contains(item, o) {
			return true
		}
	}
	return false
}

// HasKey is the operator ?: a key of an object, a string of an array, or the string itself.
func (v *Value) HasKey(key string) bool {
	switch v.Kind {
	case Object:
		return v.Field(key) != nil
	case Array:
		for _, item := range v.Items {
			if item.Kind == String && item.Str == key {
				return true
			}
		}
	case String:
		return v.Str == key
	}
	return false
}
