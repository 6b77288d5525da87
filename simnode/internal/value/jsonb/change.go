package jsonb

import (
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

func refused(format string, args ...any) *sqlerr.Error { return sqlerr.New("22023", format, args...) }

// Concat is the operator ||: two objects become one, anything else an array.
func (v *Value) Concat(o *Value) *Value {
	if v.Kind == Object && o.Kind == Object {
		return NewObject(slices.Concat(v.Keys, o.Keys), slices.Concat(v.Items, o.Items))
	}
	return NewArray(slices.Concat(v.elements(), o.elements()))
}

func (v *Value) elements() []*Value {
	if v.Kind == Array {
		return v.Items
	}
	return []*Value{v}
}

// Delete takes away keys of an object, or strings of an array: 22023 for a scalar.
func (v *Value) Delete(keys []string) (*Value, error) {
	if v.IsScalar() {
		return nil, refused("cannot delete from scalar")
	}
	out := &Value{Kind: v.Kind}
	for i, item := range v.Items {
		if v.Kind == Object {
			if !slices.Contains(keys, v.Keys[i]) {
				out.Keys, out.Items = append(out.Keys, v.Keys[i]), append(out.Items, item)
			}
		} else if item.Kind != String || !slices.Contains(keys, item.Str) {
			out.Items = append(out.Items, item)
		}
	}
	return out, nil
}

// DeleteElement takes away an element of an array, counted from its end for a negative i:
// 22023 for anything else.
func (v *Value) DeleteElement(i int) (*Value, error) {
	switch {
	case v.IsScalar():
		return nil, refused("cannot delete from scalar")
	case v.Kind == Object:
		return nil, refused("cannot delete from object using integer index")
	}
	if i < 0 {
		i += len(v.Items)
	}
	if i < 0 || i >= len(v.Items) {
		return v, nil
	}
	return NewArray(slices.Delete(slices.Clone(v.Items), i, i+1)), nil
}

// Edit says what Change does at the end of a path.
type Edit uint8

// The edits.
const (
	Replace      Edit = iota // what is there
	Create                   // replace, or add what isn't there
	InsertBefore             // only where no key is replaced
	InsertAfter
	Remove
)

// Step is an element of a path; nil is NULL.
type Step = *string

// Change edits what a path leads to. Errors are 22023 for a scalar or a key that an
// insertion would replace, 22004 for a NULL in the path, 22P02 for an array's index that is
// no number.
func (v *Value) Change(path []Step, by *Value, edit Edit) (*Value, error) {
	if v.IsScalar() {
		if edit == Remove {
			return nil, refused("cannot delete path in scalar")
		}
		return nil, refused("cannot set path in scalar")
	}
	if len(path) == 0 || len(v.Items) == 0 && (edit == Replace || edit == Remove) {
		return v, nil
	}
	if edit != Remove {
		if err := by.CheckDepth(len(path)); err != nil {
			return nil, err
		}
	}
	return v.change(path, 0, by, edit)
}

func (v *Value) change(path []Step, level int, by *Value, edit Edit) (*Value, error) {
	if path[level] == nil {
		return nil, sqlerr.New("22004", "path element at position %d is null", level+1)
	}
	switch v.Kind {
	case Object:
		return v.changeField(path, level, by, edit)
	case Array:
		return v.changeElement(path, level, by, edit)
	}
	return v, nil
}

func (v *Value) changeField(path []Step, level int, by *Value, edit Edit) (*Value, error) {
	key, last := *path[level], level == len(path)-1
	i := slices.Index(v.Keys, key)
	switch {
	case i < 0 && last && edit != Replace && edit != Remove:
		return NewObject(append(slices.Clone(v.Keys), key), append(slices.Clone(v.Items), by)), nil
	case i < 0:
		return v, nil
	case last && (edit == InsertBefore || edit == InsertAfter):
		return nil, refused("cannot replace existing key").WithHint("Try using the function jsonb_set to replace key value.")
	case last && edit == Remove:
		return v.Delete([]string{key})
	}
	items := slices.Clone(v.Items)
	if items[i] = by; !last {
		var err error
		if items[i], err = v.Items[i].change(path, level+1, by, edit); err != nil {
			return nil, err
		}
	}
	return &Value{Kind: Object, Keys: v.Keys, Items: items}, nil
}

func (v *Value) changeElement(path []Step, level int, by *Value, edit Edit) (*Value, error) {
	n, last := len(v.Items), level == len(path)-1
	i, ok := Index(*path[level])
	if !ok {
		return nil, sqlerr.New("22P02", "path element at position %d is not an integer: \"%s\"", level+1, *path[level])
	}
	adds := edit != Replace && edit != Remove
	if i < 0 {
		i += n
	}
	switch {
	case i < 0 && last && adds:
		return NewArray(append([]*Value{by}, v.Items...)), nil
	case i >= n && last && adds:
		return NewArray(append(slices.Clone(v.Items), by)), nil
	case i < 0 || i >= n:
		return v, nil
	}
	items := slices.Clone(v.Items)
	switch {
	case !last:
		var err error
		if items[i], err = v.Items[i].change(path, level+1, by, edit); err != nil {
			return nil, err
		}
	case edit == InsertBefore:
		items = slices.Insert(items, i, by)
	case edit == InsertAfter:
		items = slices.Insert(items, i+1, by)
	case edit == Remove:
		items = slices.Delete(items, i, i+1)
	default:
		items[i] = by
	}
	return NewArray(items), nil
}

// Index reads an array's index in a path as strtoint does: spaces before it are allowed.
func Index(s string) (int, bool) {
	n, err := strconv.ParseInt(strings.TrimLeft(s, " \t\n\v\f\r"), 10, 32)
	return int(n), err == nil
}

// StripNulls leaves out the pairs whose value is null, at every depth.
func (v *Value) StripNulls() *Value {
	if v.IsScalar() {
		return v
	}
	out := &Value{Kind: v.Kind}
	for i, item := range v.Items {
		if v.Kind == Object {
			if item.Kind == Null {
				continue
			}
			out.Keys = append(out.Keys, v.Keys[i])
		}
		out.Items = append(out.Items, item.StripNulls())
	}
	return out
}

// Pretty is the text with line breaks and indentation.
func (v *Value) Pretty() string { return string(v.pretty(nil, 0)) }

// Indentation returns the bytes with which Pretty indents v at a level. They grow with the square of the depth.
func (v *Value) Indentation(level int) int64 {
	n := int64(4 * level)
	if !v.IsScalar() { // the closing bracket has a line too
		n *= 2
	}
	for _, item := range v.Items {
		n += item.Indentation(level + 1)
	}
	return n
}

func (v *Value) pretty(buf []byte, level int) []byte {
	if v.IsScalar() {
		return v.appendText(buf)
	}
	brackets := "[]"
	if v.Kind == Object {
		brackets = "{}"
	}
	line := func(level int) { buf = append(append(buf, '\n'), strings.Repeat("    ", level)...) }
	buf = append(buf, brackets[0])
	for i, item := range v.Items {
		if i > 0 {
			buf = append(buf, ',')
		}
		line(level + 1)
		if v.Kind == Object {
			buf = append(AppendQuoted(buf, v.Keys[i]), ": "...)
		}
		buf = item.pretty(buf, level+1)
	}
	line(level)
	return append(buf, brackets[1])
}
