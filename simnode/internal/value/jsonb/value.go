package jsonb

import (
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/value/decimal"
)

// The OIDs of the types.
const (
	OID     = 3802 // jsonb
	TextOID = 114  // json
)

// Kind is what an item is. The kinds are in jsonb's order.
type Kind uint8

// The kinds.
const (
	Null Kind = iota
	String
	Number
	Bool
	Array
	Object
)

// String names the kind as jsonb_typeof does.
func (k Kind) String() string {
	return [...]string{"null", "string", "number", "boolean", "array", "object"}[k]
}

// Value is an item. It is never changed once made.
type Value struct {
	Kind Kind
	// True is the value of a Bool, Str that of a String, Num that of a Number.
	True bool
	Str  string
	Num  *apd.Decimal
	// Items are the elements of an Array or the values of an Object, whose Keys are in
	// parallel. The keys of jsonb are sorted, shorter ones first, and none comes twice.
	Items []*Value
	Keys  []string
	// Raw is the item's own text if it is a part of a json text: its keys are then in the
	// order of the text, and a number has only this. It is empty in jsonb.
	Raw string
}

// NewString makes a string.
func NewString(s string) *Value { return &Value{Kind: String, Str: s} }

// NewBool makes true or false.
func NewBool(b bool) *Value { return &Value{Kind: Bool, True: b} }

// NewNumber makes a number, which must be finite.
func NewNumber(d *apd.Decimal) *Value { return &Value{Kind: Number, Num: d} }

// NewArray makes an array of items, which it keeps.
func NewArray(items []*Value) *Value { return &Value{Kind: Array, Items: items} }

// NewObject makes an object of pairs, which it may change and keep. Of a key that comes
// twice the last value counts.
func NewObject(keys []string, items []*Value) *Value {
	v := &Value{Kind: Object, Keys: keys, Items: items}
	v.normalizeKeys()
	return v
}

// normalizeKeys sorts an object's keys, and keeps the last value of a key that comes twice.
func (v *Value) normalizeKeys() {
	sort.Stable((*pairs)(v))
	n := 0
	for i := range v.Keys {
		if i+1 < len(v.Keys) && v.Keys[i+1] == v.Keys[i] {
			continue
		}
		v.Keys[n], v.Items[n] = v.Keys[i], v.Items[i]
		n++
	}
	v.Keys, v.Items = v.Keys[:n], v.Items[:n]
}

// pairs sorts an object's pairs by their keys.
type pairs Value

func (p *pairs) Len() int           { return len(p.Keys) }
func (p *pairs) Less(i, j int) bool { return compareKeys(p.Keys[i], p.Keys[j]) < 0 }
func (p *pairs) Swap(i, j int) {
	p.Keys[i], p.Keys[j] = p.Keys[j], p.Keys[i]
	p.Items[i], p.Items[j] = p.Items[j], p.Items[i]
}

// compareKeys is the order in which jsonb keeps keys.
func compareKeys(a, b string) int {
	if len(a) != len(b) {
		return len(a) - len(b)
	}
	return strings.Compare(a, b)
}

// IsScalar reports whether v is neither an array nor an object.
func (v *Value) IsScalar() bool { return v.Kind < Array }

// Field gives the value of a key, nil if v has none. Of a key that comes twice in a json
// text the last value counts.
func (v *Value) Field(key string) *Value {
	if v.Kind != Object {
		return nil
	}
	if v.Raw == "" {
		i, ok := sort.Find(len(v.Keys), func(i int) int { return compareKeys(key, v.Keys[i]) })
		if !ok {
			return nil
		}
		return v.Items[i]
	}
	for i, k := range slices.Backward(v.Keys) {
		if k == key {
			return v.Items[i]
		}
	}
	return nil
}

// Element gives an element of an array, from its end for a negative i; nil if there is none.
func (v *Value) Element(i int) *Value {
	if v.Kind != Array {
		return nil
	}
	if i < 0 {
		i += len(v.Items)
	}
	if i < 0 || i >= len(v.Items) {
		return nil
	}
	return v.Items[i]
}

// Type implements types.Value.
func (v *Value) Type() uint32 { return OID }

// AppendText implements types.Value: it writes jsonb_out's form, or the item's own text.
func (v *Value) AppendText(buf []byte, _ *time.Location) []byte { return v.appendText(buf) }

// String is the form that AppendText writes.
func (v *Value) String() string { return string(v.appendText(nil)) }

// Plain is the text of ->>: a string without quotes and escapes. ok is false for null.
func (v *Value) Plain() (text string, ok bool) {
	switch v.Kind {
	case Null:
		return "", false
	case String:
		return v.Str, true
	}
	return v.String(), true
}

func (v *Value) appendText(buf []byte) []byte {
	if v.Raw != "" {
		return append(buf, v.Raw...)
	}
	switch v.Kind {
	case Null:
		return append(buf, "null"...)
	case String:
		return AppendQuoted(buf, v.Str)
	case Number:
		return decimal.AppendText(buf, v.Num)
	case Bool:
		if v.True {
			return append(buf, "true"...)
		}
		return append(buf, "false"...)
	case Array:
		buf = append(buf, '[')
		for i, item := range v.Items {
			if i > 0 {
				buf = append(buf, ", "...)
			}
			buf = item.appendText(buf)
		}
		return append(buf, ']')
	}
	buf = append(buf, '{')
	for i, item := range v.Items {
		if i > 0 {
			buf = append(buf, ", "...)
		}
		buf = append(AppendQuoted(buf, v.Keys[i]), ": "...)
		buf = item.appendText(buf)
	}
	return append(buf, '}')
}

// AppendQuoted writes a string as JSON does.
func AppendQuoted(buf []byte, s string) []byte {
	const hex = "0123456789abcdef"
	buf = append(buf, '"')
	for i := range len(s) {
		c := s[i]
		if c >= ' ' && c != '"' && c != '\\' {
			buf = append(buf, c)
		} else if at := strings.IndexByte("\b\f\n\r\t\"\\", c); at >= 0 {
			buf = append(buf, '\\', `bfnrt"\`[at])
		} else {
			buf = append(buf, '\\', 'u', '0', '0', hex[c>>4], hex[c&15])
		}
	}
	return append(buf, '"')
}

// binaryVersion begins the binary forms of jsonb and jsonpath.
const binaryVersion = 1

// AppendBinary implements types.Value: a version, then the text.
func (v *Value) AppendBinary(buf []byte) []byte { return v.appendText(append(buf, binaryVersion)) }

// Text is a json value: the text that it was given, which is valid.
type Text string

// Type implements types.Value.
func (t Text) Type() uint32 { return TextOID }

// AppendText implements types.Value.
func (t Text) AppendText(buf []byte, _ *time.Location) []byte { return append(buf, t...) }

// AppendBinary implements types.Value.
func (t Text) AppendBinary(buf []byte) []byte { return append(buf, t...) }

// Compare implements types.Value. The type has no order; this one is by bytes.
func (t Text) Compare(other any) int { return strings.Compare(string(t), string(other.(Text))) }

// AppendKey implements types.Value.
func (t Text) AppendKey(buf []byte) []byte { return appendKeyString(buf, string(t)) }
