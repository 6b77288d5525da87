package scalars

import (
	"bytes"
	"crypto/sha256"
	"crypto/sha512"
	"math"
	"math/bits"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// castOf18 is the code of the function behind a cast that came with PostgreSQL 18.
func castOf18(from, to types.OID) core.Code {
	return one(func(d types.Datum) (types.Datum, error) {
		return types.Cast(d, from, to, types.NoTypmod, types.Explicit, types.Env{Version: 18})
	})
}

func bytesOf() map[string]core.Code {
	return map[string]core.Code{
		"int2_bytea": castOf18(types.Int2, types.Bytea), "bytea_int2": castOf18(types.Bytea, types.Int2),
		"int4_bytea": castOf18(types.Int4, types.Bytea), "bytea_int4": castOf18(types.Bytea, types.Int4),
		"int8_bytea": castOf18(types.Int8, types.Bytea), "bytea_int8": castOf18(types.Bytea, types.Int8),
		"byteaGetByte": two(func(b []byte, n int32) (types.Datum, error) {
			if err := within(int64(n), int64(len(b))); err != nil {
				return nil, err
			}
			return int32(b[n]), nil
		}),
		"byteaSetByte": many(func(args []types.Datum) (types.Datum, error) {
			b, n := args[0].([]byte), args[1].(int32)
			if err := within(int64(n), int64(len(b))); err != nil {
				return nil, err
			}
			out := bytes.Clone(b)
			out[n] = byte(args[2].(int32))
			return out, nil
		}),
		// Bits count from the lowest of each byte, unlike those of bit strings.
		"byteaGetBit": two(func(b []byte, n int64) (types.Datum, error) {
			if err := within(n, int64(len(b))*8); err != nil {
				return nil, err
			}
			return int32(b[n/8] >> (n % 8) & 1), nil
		}),
		"byteaSetBit": many(func(args []types.Datum) (types.Datum, error) {
			b, n, bit := args[0].([]byte), args[1].(int64), args[2].(int32)
			if err := within(n, int64(len(b))*8); err != nil {
				return nil, err
			}
			if bit != 0 && bit != 1 {
				return nil, sqlerr.New("22023", "new bit must be 0 or 1")
			}
			out := bytes.Clone(b)
			out[n/8] = out[n/8]&^(1<<(n%8)) | byte(bit)<<(n%8)
			return out, nil
		}),
		"bytea_bit_count": one(func(b []byte) (types.Datum, error) {
			n := 0
			for _, x := range b {
				n += bits.OnesCount8(x)
			}
			return int64(n), nil
		}),
		"sha224_bytea": one(func(b []byte) (types.Datum, error) { sum := sha256.Sum224(b); return sum[:], nil }),
		"sha256_bytea": one(func(b []byte) (types.Datum, error) { sum := sha256.Sum256(b); return sum[:], nil }),
		"sha384_bytea": one(func(b []byte) (types.Datum, error) { sum := sha512.Sum384(b); return sum[:], nil }),
		"sha512_bytea": one(func(b []byte) (types.Datum, error) { sum := sha512.Sum512(b); return sum[:], nil }),
		"byteapos":     two(func(b, part []byte) (types.Datum, error) { return int32(bytes.Index(b, part) + 1), nil }),
		"byteatrim": two(func(b, set []byte) (types.Datum, error) {
			return trim(b, set, true, true), nil
		}),
		"bytealtrim": two(func(b, set []byte) (types.Datum, error) { return trim(b, set, true, false), nil }),
		"byteartrim": two(func(b, set []byte) (types.Datum, error) { return trim(b, set, false, true), nil }),
		"byteaoverlay": many(func(args []types.Datum) (types.Datum, error) {
			return overlayBytes(args[0].([]byte), args[1].([]byte), int64(args[2].(int32)), int64(args[3].(int32)))
		}),
		"byteaoverlay_no_len": many(func(args []types.Datum) (types.Datum, error) {
			with := args[1].([]byte)
			return overlayBytes(args[0].([]byte), with, int64(args[2].(int32)), int64(len(with)))
		}),
	}
}

func within(n, length int64) error {
	if n < 0 || n >= length {
		return sqlerr.New("2202E", "index %d out of valid range, 0..%d", n, length-1)
	}
	return nil
}

func trim(b, set []byte, left, right bool) []byte {
	for left && len(b) > 0 && bytes.IndexByte(set, b[0]) >= 0 {
		b = b[1:]
	}
	for right && len(b) > 0 && bytes.IndexByte(set, b[len(b)-1]) >= 0 {
		b = b[:len(b)-1]
	}
	return b[:len(b):len(b)]
}

func overlayBytes(b, with []byte, start, count int64) (types.Datum, error) {
	if start+count > math.MaxInt32 {
		return nil, types.OutOfRange(types.Int4)
	}
	if start <= 0 {
		return nil, sqlerr.New("22011", "negative substring length not allowed")
	}
	size := int64(len(b))
	head, tail := b[:min(start-1, size)], b[max(min(start-1+count, size), 0):]
	return append(append(bytes.Clone(head), with...), tail...), nil
}
