package jsonb

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Assign puts a value where a path of subscripts leads, and makes what is missing on the
// way. Errors are 22023 for a scalar on the way and an element before the first one, 22P02
// for an array's subscript that is no number.
func (v *Value) Assign(path []string, by *Value) (*Value, error) {
	if err := by.CheckDepth(len(path)); err != nil {
		return nil, err
	}
	return v.assign(path, 0, by)
}

func (v *Value) assign(path []string, level int, by *Value) (*Value, error) {
	if level == len(path) {
		return by, nil
	}
	switch v.Kind {
	case Object:
		return v.assignField(path, level, by)
	case Array:
		return v.assignElement(path, level, by)
	}
	return nil, refused("cannot replace existing key").
		WithDetail("The path assumes key is a composite object, but it is a scalar value.")
}

func (v *Value) assignField(path []string, level int, by *Value) (*Value, error) {
	i := slices.Index(v.Keys, path[level])
	if i < 0 {
		return NewObject(append(slices.Clone(v.Keys), path[level]), append(slices.Clone(v.Items), wrap(path[level+1:], by))), nil
	}
	item, err := v.Items[i].assign(path, level+1, by)
	if err != nil {
		return nil, err
	}
	items := slices.Clone(v.Items)
	items[i] = item
	return &Value{Kind: Object, Keys: v.Keys, Items: items}, nil
}

func (v *Value) assignElement(path []string, level int, by *Value) (*Value, error) {
	n := len(v.Items)
	i, ok := Index(path[level])
	switch {
	case !ok:
		return nil, sqlerr.New("22P02", "path element at position %d is not an integer: \"%s\"", level+1, path[level])
	case i < -n:
		return nil, refused("path element at position %d is out of range: %d", level+1, i)
	case i < 0:
		i += n
	case i >= n:
		return NewArray(append(fill(slices.Clone(v.Items), i), wrap(path[level+1:], by))), nil
	}
	item, err := v.Items[i].assign(path, level+1, by)
	if err != nil {
		return nil, err
	}
	items := slices.Clone(v.Items)
	items[i] = item
	return NewArray(items), nil
}

// fill adds nulls up to a length.
func fill(items []*Value, n int) []*Value {
	for len(items) < n {
		items = append(items, &Value{})
	}
	return items
}

// wrap puts a value into new arrays and objects, as the steps of a path want them.
func wrap(path []string, v *Value) *Value {
	for _, step := range slices.Backward(path) {
		if i, ok := Index(step); ok {
			v = NewArray(append(fill(nil, i), v))
		} else {
			v = NewObject([]string{step}, []*Value{v})
		}
	}
	return v
}
