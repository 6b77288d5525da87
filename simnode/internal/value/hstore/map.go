package hstore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
)

// OID is that of the type.
const OID = pgdata.FirstExtensionOID + 2

// Pair is a key with its value, which is a string or nil.
type Pair struct {
	Key   string
	Value any
}

// Map is a value. It is never changed once made.
type Map struct {
	// Pairs are in the order of their keys, shorter ones first.
	Pairs []Pair
}

// New makes a value of pairs, which it keeps. Of those with one key the first counts.
func New(pairs []Pair) *Map {
	slices.SortStableFunc(pairs, byKey)
	return &Map{slices.CompactFunc(pairs, func(a, b Pair) bool { return a.Key == b.Key })}
}

func byKey(a, b Pair) int { return cmp.Or(len(a.Key)-len(b.Key), strings.Compare(a.Key, b.Key)) }

// Get finds the value of a key.
func (m *Map) Get(key string) (value any, ok bool) {
	if i, ok := slices.BinarySearchFunc(m.Pairs, Pair{Key: key}, byKey); ok {
		return m.Pairs[i].Value, true
	}
	return nil, false
}

// Has reports whether m has a key with that value.
func (m *Map) Has(p Pair) bool {
	value, ok := m.Get(p.Key)
	return ok && value == p.Value
}

// Flat gives each key, followed by its value.
func (m *Map) Flat() []any {
	out := make([]any, 0, 2*len(m.Pairs))
	for _, p := range m.Pairs {
		out = append(out, p.Key, p.Value)
	}
	return out
}

// JSONB gives an object of strings and nulls.
func (m *Map) JSONB() *jsonb.Value {
	keys, items := make([]string, len(m.Pairs)), make([]*jsonb.Value, len(m.Pairs))
	for i, p := range m.Pairs {
		keys[i], items[i] = p.Key, &jsonb.Value{}
		if s, ok := p.Value.(string); ok {
			items[i] = jsonb.NewString(s)
		}
	}
	return jsonb.NewObject(keys, items)
}

// Type implements types.Value.
func (m *Map) Type() uint32 { return OID }

// AppendText implements types.Value.
func (m *Map) AppendText(buf []byte, _ *time.Location) []byte {
	for i, p := range m.Pairs {
		if i > 0 {
			buf = append(buf, ", "...)
		}
		buf = appendQuoted(append(appendQuoted(buf, p.Key), "=>"...), p.Value)
	}
	return buf
}

// AppendBinary implements types.Value.
func (m *Map) AppendBinary(buf []byte) []byte {
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(m.Pairs)))
	for _, item := range m.Flat() {
		if s, ok := item.(string); ok {
			buf = append(binary.BigEndian.AppendUint32(buf, uint32(len(s))), s...)
		} else {
			buf = binary.BigEndian.AppendUint32(buf, math.MaxUint32)
		}
	}
	return buf
}

// Compare implements types.Value.
func (m *Map) Compare(other any) int {
	return bytes.Compare(m.AppendKey(nil), other.(*Map).AppendKey(nil))
}

// AppendKey implements types.Value. PostgreSQL orders by all texts in a row, then by how they are divided.
func (m *Map) AppendKey(buf []byte) []byte {
	division := binary.BigEndian.AppendUint32([]byte{0}, uint32(len(m.Pairs)))
	for _, item := range m.Flat() {
		s, ok := item.(string)
		size := 2 * uint32(len(s))
		if !ok {
			size++
		}
		buf, division = append(buf, s...), binary.BigEndian.AppendUint32(division, size)
	}
	return append(buf, division...)
}

func appendQuoted(buf []byte, item any) []byte {
	s, ok := item.(string)
	if !ok {
		return append(buf, "NULL"...)
	}
	buf = append(buf, '"')
	for _, c := range []byte(s) {
		if c == '"' || c == '\\' {
			buf = append(buf, '\\')
		}
		buf = append(buf, c)
	}
	return append(buf, '"')
}
