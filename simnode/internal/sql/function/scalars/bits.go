package scalars

import (
	"math"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/bitstring"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

type bitString = bitstring.Bits

// bitwise are the operations on two bit strings with the names that errors give them.
var bitwise = map[string]struct {
	what string
	f    func(x, y byte) byte
}{
	"and": {"AND", and}, "or": {"OR", or}, "xor": {"XOR", func(x, y byte) byte { return x ^ y }},
}

func bitStrings() map[string]core.Code {
	out := map[string]core.Code{
		"bitcat":         two(func(a, b bitString) (types.Datum, error) { return bitstring.Concat(a, b), nil }),
		"bit_bit_count":  one(func(a bitString) (types.Datum, error) { return a.Count(), nil }),
		"bitlength":      one(func(a bitString) (types.Datum, error) { return int32(a.Len), nil }),
		"bitoctetlength": one(func(a bitString) (types.Datum, error) { return int32(len(a.Bytes)), nil }),
		"bitnot":         one(func(a bitString) (types.Datum, error) { return datum(bitstring.Map("NOT", a, a, not)) }),
		"bitposition":    two(func(a, b bitString) (types.Datum, error) { return int32(a.Index(b)), nil }),
		"bitgetbit":      two(func(a bitString, n int32) (types.Datum, error) { return datum(a.Get(int(n))) }),
		"bitshiftleft":   two(func(a bitString, n int32) (types.Datum, error) { return a.Slice(shift(a, n), a.Len), nil }),
		"bitshiftright":  two(func(a bitString, n int32) (types.Datum, error) { return a.Slice(-shift(a, n), a.Len), nil }),
		"bitsetbit": many(func(args []types.Datum) (types.Datum, error) {
			return datum(args[0].(bitString).With(int(args[1].(int32)), int(args[2].(int32))))
		}),
		"bitsubstr_no_len": two(func(a bitString, start int32) (types.Datum, error) { return subBits(a, int64(start), nil) }),
		"bitsubstr": many(func(args []types.Datum) (types.Datum, error) {
			count := int64(args[2].(int32))
			return subBits(args[0].(bitString), int64(args[1].(int32)), &count)
		}),
		"bitoverlay": many(func(args []types.Datum) (types.Datum, error) {
			return overlayBits(args[0].(bitString), args[1].(bitString), int64(args[2].(int32)), int64(args[3].(int32)))
		}),
		"bitoverlay_no_len": many(func(args []types.Datum) (types.Datum, error) {
			with := args[1].(bitString)
			return overlayBits(args[0].(bitString), with, int64(args[2].(int32)), int64(with.Len))
		}),
	}
	for name, op := range bitwise {
		key := "bit_" + name
		if name == "xor" {
			key = "bitxor"
		}
		out[key] = two(func(a, b bitString) (types.Datum, error) { return datum(bitstring.Map(op.what, a, b, op.f)) })
	}
	return out
}

// shift keeps a distance within the string.
func shift(a bitString, n int32) int { return int(max(min(int64(n), int64(a.Len)), -int64(a.Len))) }

// subBits counts from 1, and what lies before the first bit counts against the length.
func subBits(a bitString, start int64, count *int64) (types.Datum, error) {
	end := int64(a.Len) + 1
	if count != nil {
		if *count < 0 {
			return nil, sqlerr.New("22011", "negative substring length not allowed")
		}
		end = min(end, start+*count)
	}
	start = max(start, 1)
	return a.Slice(int(start-1), int(max(end-start, 0))), nil
}

func overlayBits(a, with bitString, start, count int64) (types.Datum, error) {
	if start+count > math.MaxInt32 {
		return nil, types.OutOfRange(types.Int4)
	}
	if start <= 0 {
		return nil, sqlerr.New("22011", "negative substring length not allowed")
	}
	before := start - 1
	head, err := subBits(a, 1, &before)
	if err != nil {
		return nil, err
	}
	tail, err := subBits(a, start+count, nil)
	if err != nil {
		return nil, err
	}
	return bitstring.Concat(bitstring.Concat(head.(bitString), with), tail.(bitString)), nil
}
