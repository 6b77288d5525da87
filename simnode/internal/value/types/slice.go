package types

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// At gives an element by its subscripts (int4), NULL if there is none.
func (a *Array) At(subscripts []Datum) Datum {
	if len(subscripts) != len(a.Dims) {
		return nil
	}
	at := int32(0)
	for i, d := range a.Dims {
		n := subscripts[i].(int32) - d.Lower
		if n < 0 || n >= d.Length {
			return nil
		}
		at = at*d.Length + n
	}
	return a.Items[at]
}

// Slice gives the part between bounds (int4, or nil for the array's own), which counts
// from 1; it is empty if there is nothing between.
func (a *Array) Slice(low, high []Datum) *Array {
	out := &Array{Elem: a.Elem}
	if len(low) > len(a.Dims) || len(a.Dims) == 0 {
		return out
	}
	from := make([]int32, len(a.Dims))
	for i, d := range a.Dims {
		first, last := d.Lower, d.Lower+d.Length-1
		if i < len(low) && low[i] != nil {
			first = max(first, low[i].(int32))
		}
		if i < len(high) && high[i] != nil {
			last = min(last, high[i].(int32))
		}
		if first > last {
			return out
		}
		from[i] = first - d.Lower
		out.Dims = append(out.Dims, Dim{Length: last - first + 1, Lower: 1})
	}
	a.copySlice(out, from, 0, 0)
	return out
}

func (a *Array) copySlice(out *Array, from []int32, dim int, at int32) {
	for i := range out.Dims[dim].Length {
		next := at*a.Dims[dim].Length + from[dim] + i
		if dim+1 < len(a.Dims) {
			a.copySlice(out, from, dim+1, next)
		} else {
			out.Items = append(out.Items, a.Items[next])
		}
	}
}

// MaxArrayItems is how many elements an array may have: PostgreSQL's own limit.
const MaxArrayItems = 134217727

func errSubscripts() error { return sqlerr.New("2202E", "wrong number of array subscripts") }

func errOutside() error { return sqlerr.New("2202E", "array subscript out of range") }

// With gives the array with one element set (int4 subscripts). An array of one dimension
// grows by NULLs up to the new element; an empty one has the subscripts' dimensions
// afterwards.
func (a *Array) With(subscripts []Datum, d Datum) (*Array, error) {
	bounds := make([]int32, len(subscripts))
	for i, s := range subscripts {
		if s == nil {
			return nil, errNullSubscript()
		}
		bounds[i] = s.(int32)
	}
	if len(a.Dims) == 0 {
		out := &Array{Elem: a.Elem, Items: []Datum{d}}
		for _, n := range bounds {
			out.Dims = append(out.Dims, Dim{Length: 1, Lower: n})
		}
		return out, nil
	}
	if len(a.Dims) != len(bounds) {
		return nil, errSubscripts()
	}
	if len(bounds) == 1 {
		if dim := a.Dims[0]; int64(bounds[0]) == int64(dim.Lower)+int64(dim.Length) && bounds[0] < MaxArrayItems {
			return a.Appended(d), nil
		}
		return a.spliced(bounds[0], bounds[0], []Datum{d})
	}
	out := &Array{Elem: a.Elem, Dims: a.Dims, Items: append([]Datum(nil), a.Items...)}
	at := int32(0)
	for i, dim := range a.Dims {
		n := bounds[i] - dim.Lower
		if n < 0 || n >= dim.Length {
			return nil, errOutside()
		}
		at = at*dim.Length + n
	}
	out.Items[at] = d
	return out, nil
}

func errNullSubscript() error {
	return sqlerr.New("22004", "array subscript in assignment must not be null")
}

// spliced sets the elements from low to high of an array with one dimension.
func (a *Array) spliced(low, high int32, items []Datum) (*Array, error) {
	dim := a.Dims[0]
	first, last := min(int64(low), int64(dim.Lower)), max(int64(high), int64(dim.Lower)+int64(dim.Length)-1)
	if last-first+1 > MaxArrayItems {
		return nil, sqlerr.New("54000", "array size exceeds the maximum allowed (%d)", MaxArrayItems)
	}
	out := &Array{Elem: a.Elem, Dims: []Dim{{Length: int32(last - first + 1), Lower: int32(first)}}}
	out.Items = make([]Datum, last-first+1)
	copy(out.Items[int64(dim.Lower)-first:], a.Items)
	copy(out.Items[int64(low)-first:int64(high)-first+1], items)
	return out, nil
}

// WithSlice gives the array with the part between bounds (int4, or nil for the array's own)
// replaced by the elements of another, in their order.
func (a *Array) WithSlice(low, high []Datum, from *Array) (*Array, error) {
	if len(a.Dims) == 0 {
		return newSlice(a.Elem, low, high, from)
	}
	if len(a.Dims) < len(low) {
		return nil, errSubscripts()
	}
	part := make([]Dim, len(a.Dims))
	count := int64(1)
	for i, d := range a.Dims {
		first, last := d.Lower, d.Lower+d.Length-1
		if i < len(low) && low[i] != nil {
			first = low[i].(int32)
		}
		if i < len(high) && high[i] != nil {
			last = high[i].(int32)
		}
		switch {
		case first > last:
			return nil, sqlerr.New("2202E", "upper bound cannot be less than lower bound")
		case len(a.Dims) > 1 && (first < d.Lower || last >= d.Lower+d.Length):
			return nil, errOutside()
		}
		part[i] = Dim{Length: last - first + 1, Lower: first}
		count *= int64(part[i].Length)
	}
	if int64(len(from.Items)) < count {
		return nil, sqlerr.New("2202E", "source array too small")
	}
	if len(a.Dims) == 1 {
		return a.spliced(part[0].Lower, part[0].Lower+part[0].Length-1, from.Items)
	}
	out := &Array{Elem: a.Elem, Dims: a.Dims, Items: append([]Datum(nil), a.Items...)}
	rest := from.Items
	out.fill(part, 0, 0, &rest)
	return out, nil
}

// fill writes items over a part of the array.
func (a *Array) fill(part []Dim, dim int, at int32, items *[]Datum) {
	for i := range part[dim].Length {
		next := at*a.Dims[dim].Length + part[dim].Lower - a.Dims[dim].Lower + i
		if dim+1 < len(a.Dims) {
			a.fill(part, dim+1, next, items)
			continue
		}
		a.Items[next] = (*items)[0]
		*items = (*items)[1:]
	}
}

// newSlice makes an array of a slice of an empty one.
func newSlice(elem OID, low, high []Datum, from *Array) (*Array, error) {
	out := &Array{Elem: elem}
	count := int64(1)
	for i := range low {
		if low[i] == nil || high[i] == nil {
			return nil, sqlerr.New("2202E", "array slice subscript must provide both boundaries").
				WithDetail("When assigning to a slice of an empty array value, slice boundaries must be fully specified.")
		}
		n := int64(high[i].(int32)) - int64(low[i].(int32)) + 1
		if n < 0 || n*count > MaxArrayItems {
			return nil, sqlerr.New("54000", "array size exceeds the maximum allowed (%d)", MaxArrayItems)
		}
		count *= n
		out.Dims = append(out.Dims, Dim{Length: int32(n), Lower: low[i].(int32)})
	}
	if int64(len(from.Items)) < count {
		return nil, sqlerr.New("2202E", "source array too small")
	}
	if count == 0 {
		return &Array{Elem: elem}, nil
	}
	out.Items = from.Items[:count:count]
	return out, nil
}

// Stackable checks the last of several arrays, which are to be the elements of one of a
// higher dimension: all must have the same dimensions.
func Stackable(parts []Datum) error {
	last, _ := parts[len(parts)-1].(*Array)
	if last == nil {
		return sqlerr.New("22004", "cannot accumulate null arrays")
	}
	if len(parts) == 1 {
		switch {
		case len(last.Dims) == 0:
			return sqlerr.New("2202E", "cannot accumulate empty arrays")
		case len(last.Dims) == MaxDims:
			return tooManyDims(MaxDims + 1)
		}
		return nil
	}
	if !slices.Equal(last.Dims, parts[0].(*Array).Dims) {
		return sqlerr.New("2202E", "cannot accumulate arrays of different dimensionality")
	}
	return nil
}

// Stack makes one array of arrays that are Stackable.
func Stack(elem OID, parts []Datum) *Array {
	out := &Array{Elem: elem}
	for i, p := range parts {
		a := p.(*Array)
		if i == 0 {
			out.Dims = append([]Dim{{Length: int32(len(parts)), Lower: 1}}, a.Dims...)
		}
		out.Items = append(out.Items, a.Items...)
	}
	return out
}
