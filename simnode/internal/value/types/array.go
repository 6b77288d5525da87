package types

import (
	"strings"
	"sync/atomic"
	"time"
)

// Array is a value of an array type: Items in row-major order. It is never changed once
// made.
type Array struct {
	Elem  OID
	Dims  []Dim // none for an empty array
	Items []Datum
	room  *room // see Appended; may be nil
}

// room is the memory of the items of several arrays, each the beginning of the next.
type room struct {
	items []Datum
	used  atomic.Int64
}

// Appended returns an array of one dimension with one more element. The first call on an array
// takes the free place after its items, so that a loop of appends takes linear time. It is safe
// for concurrent use.
func (a *Array) Appended(d Datum) *Array {
	n, r := len(a.Items), a.room
	// A copy of an Array may have got other items.
	if r == nil || n >= len(r.items) || &r.items[0] != &a.Items[0] || !r.used.CompareAndSwap(int64(n), int64(n+1)) {
		r = &room{items: make([]Datum, n+1+n/4)}
		copy(r.items, a.Items)
		r.used.Store(int64(n + 1))
	}
	r.items[n] = d
	return &Array{Elem: a.Elem, Dims: []Dim{{Length: int32(n + 1), Lower: a.Dims[0].Lower}}, Items: r.items[: n+1 : n+1], room: r}
}

// NewArray makes an array of one dimension that counts from 1, or an empty one.
func NewArray(elem OID, items []Datum) *Array {
	if len(items) == 0 {
		return &Array{Elem: elem}
	}
	return &Array{Elem: elem, Dims: []Dim{{Length: int32(len(items)), Lower: 1}}, Items: items}
}

// NewVector makes an int2vector or an oidvector, which count from 0.
func NewVector(elem OID, items []Datum) *Array {
	return &Array{Elem: elem, Dims: []Dim{{Length: int32(len(items)), Lower: 0}}, Items: items}
}

// convert casts every element.
func (a *Array) convert(to, elem OID, env Env) (Datum, error) {
	out := &Array{Elem: elem, Dims: a.Dims, Items: make([]Datum, len(a.Items))}
	for i, d := range a.Items {
		var err error
		if out.Items[i], err = Cast(d, a.Elem, elem, NoTypmod, Explicit, env); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// delimiter stands between the elements: a comma but for boxes.
func delimiter(elem OID) byte {
	const box = 603
	if elem == box {
		return ';'
	}
	return ','
}

// appendArray writes array_out's form.
func appendArray(buf []byte, oid OID, a *Array, loc *time.Location, style TimeStyle) ([]byte, error) {
	if oid == Int2Vector || oid == OIDVector {
		return appendVector(buf, a), nil
	}
	if len(a.Dims) == 0 {
		return append(buf, "{}"...), nil
	}
	for _, d := range a.Dims {
		if d.Lower != 1 {
			buf = appendBounds(buf, a.Dims)
			break
		}
	}
	items := a.Items
	return a.appendLevel(buf, 0, &items, loc, style)
}

func appendBounds(buf []byte, dims []Dim) []byte {
	for _, d := range dims {
		buf = append(buf, '[')
		buf = appendInt(buf, d.Lower)
		buf = append(buf, ':')
		buf = appendInt(buf, d.Lower+d.Length-1)
		buf = append(buf, ']')
	}
	return append(buf, '=')
}

func (a *Array) appendLevel(buf []byte, level int, items *[]Datum, loc *time.Location, style TimeStyle) ([]byte, error) {
	buf = append(buf, '{')
	for i := range a.Dims[level].Length {
		if i > 0 {
			buf = append(buf, delimiter(a.Elem))
		}
		if level+1 < len(a.Dims) {
			var err error
			if buf, err = a.appendLevel(buf, level+1, items, loc, style); err != nil {
				return buf, err
			}
			continue
		}
		d := (*items)[0]
		*items = (*items)[1:]
		if d == nil {
			buf = append(buf, "NULL"...)
			continue
		}
		text, err := AppendStyled(nil, a.Elem, d, loc, style)
		if err != nil {
			return buf, err
		}
		buf = appendQuoted(buf, string(text), delimiter(a.Elem))
	}
	return append(buf, '}'), nil
}

func appendQuoted(buf []byte, s string, delim byte) []byte {
	quote := s == "" || strings.EqualFold(s, "null")
	for i := 0; i < len(s) && !quote; i++ {
		quote = s[i] == delim || strings.IndexByte("\"\\{} \t\n\r\v\f", s[i]) >= 0
	}
	if !quote {
		return append(buf, s...)
	}
	buf = append(buf, '"')
	for i := range len(s) {
		if s[i] == '"' || s[i] == '\\' {
			buf = append(buf, '\\')
		}
		buf = append(buf, s[i])
	}
	return append(buf, '"')
}

// appendVector writes numbers with a space between.
func appendVector(buf []byte, a *Array) []byte {
	for i, d := range a.Items {
		if i > 0 {
			buf = append(buf, ' ')
		}
		buf = appendInt(buf, d)
	}
	return buf
}

func parseVector(elem OID, s string, env Env) (Datum, error) {
	var items []Datum
	for word := range strings.FieldsSeq(s) {
		d, err := parseText(elem, word, env)
		if err != nil {
			return nil, err
		}
		items = append(items, d)
	}
	return NewVector(elem, items), nil
}

func parseArray(oid, elem OID, s string, env Env) (Datum, error) {
	if oid == Int2Vector || oid == OIDVector {
		return parseVector(elem, s, env)
	}
	r := newArrayReader(s, delimiter(elem))
	dims, err := r.Dims()
	if err != nil {
		return nil, err
	}
	out := &Array{Elem: elem}
	for text, null := range r.Items {
		var d Datum
		if !null {
			if d, err = parseText(elem, text, env); err != nil {
				return nil, err
			}
		}
		out.Dims, out.Items = dims, append(out.Items, d)
	}
	return out, nil
}
