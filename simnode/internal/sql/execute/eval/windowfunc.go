package eval

import (
	"sort"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// windowFunctions compute the value of row i of a partition.
var windowFunctions = map[string]func(f *Frame, p *partition, args []Eval, i int) (types.Datum, error){
	"row_number": func(_ *Frame, _ *partition, _ []Eval, i int) (types.Datum, error) { return int64(i + 1), nil },
	"rank": func(_ *Frame, p *partition, _ []Eval, i int) (types.Datum, error) {
		from, _ := p.peers(i)
		return int64(from + 1), nil
	},
	"dense_rank": func(_ *Frame, p *partition, _ []Eval, i int) (types.Datum, error) {
		return int64(p.row(i).peers.number + 1), nil
	},
	"percent_rank": func(_ *Frame, p *partition, _ []Eval, i int) (types.Datum, error) {
		from, _ := p.peers(i)
		if p.size() == 1 {
			return 0.0, nil
		}
		return float64(from) / float64(p.size()-1), nil
	},
	"cume_dist": func(_ *Frame, p *partition, _ []Eval, i int) (types.Datum, error) {
		_, to := p.peers(i)
		return float64(to) / float64(p.size()), nil
	},
	"ntile": ntile,
	"lag": func(f *Frame, p *partition, args []Eval, i int) (types.Datum, error) {
		return offsetValue(f, p, args, i, -1)
	},
	"lead": func(f *Frame, p *partition, args []Eval, i int) (types.Datum, error) {
		return offsetValue(f, p, args, i, 1)
	},
	"first_value": func(f *Frame, p *partition, args []Eval, i int) (types.Datum, error) {
		return frameValue(f, p, args[0], i, 1)
	},
	"last_value": func(f *Frame, p *partition, args []Eval, i int) (types.Datum, error) {
		return frameValue(f, p, args[0], i, -1)
	},
	"nth_value": func(f *Frame, p *partition, args []Eval, i int) (types.Datum, error) {
		n, err := p.at(f, args[1], i)
		if err != nil || n == nil {
			return nil, err
		}
		if n.(int32) <= 0 {
			return nil, sqlerr.New("22016", "argument of nth_value must be greater than zero")
		}
		return frameValue(f, p, args[0], i, int(n.(int32)))
	},
}

// at evaluates an argument for a row of the partition.
func (p *partition) at(f *Frame, e Eval, i int) (types.Datum, error) {
	f.Restore(p.row(i).State)
	return e(f)
}

func ntile(f *Frame, p *partition, args []Eval, i int) (types.Datum, error) {
	d, err := p.at(f, args[0], i)
	if err != nil || d == nil {
		return nil, err
	}
	n := int(d.(int32))
	if n <= 0 {
		return nil, sqlerr.New("22014", "argument of ntile must be greater than zero")
	}
	small, larger := p.size()/n, p.size()%n
	if i < larger*(small+1) {
		return int32(i/(small+1) + 1), nil
	}
	return int32((i-larger*(small+1))/small + larger + 1), nil
}

// offsetValue is lag (sign -1) and lead.
func offsetValue(f *Frame, p *partition, args []Eval, i, sign int) (types.Datum, error) {
	n := 1
	if len(args) > 1 {
		d, err := p.at(f, args[1], i)
		if err != nil || d == nil {
			return nil, err
		}
		n = int(d.(int32))
	}
	if to := i + sign*n; to >= 0 && to < p.size() {
		return p.at(f, args[0], to)
	}
	if len(args) > 2 {
		return p.at(f, args[2], i)
	}
	return nil, nil
}

// frameValue is the n-th value of the frame, from the end if n is negative.
func frameValue(f *Frame, p *partition, arg Eval, i, n int) (types.Datum, error) {
	f.Restore(p.row(i).State)
	from, to, err := p.bounds(f, i)
	if err != nil {
		return nil, err
	}
	k, step := from, 1
	if n < 0 {
		k, step, n = to-1, -1, -n
	}
	if p.frame.Exclude == ast.ExcludeNone {
		k, n = k+step*(n-1), 1
	}
	for ; from <= k && k < to; k += step {
		if err := f.Alive(); err != nil {
			return nil, err
		}
		if p.excluded(i, k) {
			continue
		}
		if n--; n == 0 {
			return p.at(f, arg, k)
		}
	}
	return nil, nil
}

// bounds gives the frame of a row: positions in the partition, the end apart.
func (p *partition) bounds(f *Frame, i int) (from, to int, err error) {
	if from, err = p.bound(f, i, p.frame.Start, p.start, false); err != nil {
		return 0, 0, err
	}
	if to, err = p.bound(f, i, p.frame.End, p.end, true); err != nil {
		return 0, 0, err
	}
	return from, max(from, to), nil
}

func (p *partition) bound(f *Frame, i int, kind ast.BoundKind, offset Eval, end bool) (int, error) {
	after := 0
	if end {
		after = 1
	}
	switch kind {
	case ast.BoundUnboundedPreceding:
		return 0, nil
	case ast.BoundUnboundedFollowing:
		return p.size(), nil
	case ast.BoundCurrent:
		if p.frame.Mode == ast.FrameRows {
			return i + after, nil
		}
		from, to := p.peers(i)
		if end {
			return to, nil
		}
		return from, nil
	}
	d, err := offset(f)
	if err != nil {
		return 0, err
	}
	if d == nil {
		return 0, sqlerr.New("22004", "frame %s offset must not be null", boundName(end))
	}
	sign := 1
	if kind == ast.BoundPreceding {
		sign = -1
	}
	if p.frame.Mode == ast.FrameRange {
		return p.rangeBound(f, i, d, sign, end)
	}
	n, _ := d.(int64)
	if n < 0 {
		return 0, sqlerr.New("22013", "frame %s offset must not be negative", boundName(end))
	}
	n = min(n, int64(p.size()))
	if p.frame.Mode == ast.FrameRows {
		return min(max(i+sign*int(n)+after, 0), p.size()), nil
	}
	peer := p.row(i).peers.number + sign*int(n) + after
	return sort.Search(p.size(), func(k int) bool { return p.row(k).peers.number >= peer }), nil
}

func boundName(end bool) string {
	if end {
		return "ending"
	}
	return "starting"
}

// rangeBound finds the rows whose key lies within an offset of the current one's.
func (p *partition) rangeBound(f *Frame, i int, offset types.Datum, sign int, end bool) (int, error) {
	key := p.sort[0]
	current := p.row(i).values[len(p.partition)]
	if current == nil { // NULLs are peers of each other only
		from, to := p.peers(i)
		if end {
			return to, nil
		}
		return from, nil
	}
	if key.desc {
		sign = -sign
	}
	order, err := types.FrameBound{Value: current, Offset: offset, Type: key.of, Sign: sign, Upper: end != key.desc}.Order(f.Values)
	if err != nil {
		return 0, err
	}
	return sort.Search(p.size(), func(k int) bool {
		v := p.row(k).values[len(p.partition)]
		if v == nil {
			return !key.nullsFirst
		}
		n := order(v)
		if key.desc {
			n = -n
		}
		if end {
			return n > 0
		}
		return n >= 0
	}), nil
}
