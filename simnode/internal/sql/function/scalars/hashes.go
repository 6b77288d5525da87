package scalars

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strings"
	"time"

	"github.com/cockroachdb/apd/v3"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// hashes are the functions behind hash indexes, which applications use to make the keys of
// advisory locks. Each has an extended form with a seed, of 64 bits.
func hashes() map[string]core.Code {
	out := map[string]core.Code{
		"satisfies_hash_partition": {Bind: inHashPartition},
		"jsonb_hash":               core.Unary(func(v *jsonb.Value) int32 { return int32(hashJSONB(v, 0)) }),
		"jsonb_hash_extended":      core.Binary(func(v *jsonb.Value, seed int64) int64 { return int64(hashJSONB(v, uint64(seed))) }),
	}
	for name, data := range map[string]func(d types.Datum) hashed{
		"hashtext":       func(d types.Datum) hashed { return hashed{bytes: []byte(d.(string))} },
		"hashname":       func(d types.Datum) hashed { return hashed{bytes: []byte(d.(string))} },
		"hashbpchar":     func(d types.Datum) hashed { return hashed{bytes: []byte(strings.TrimRight(d.(string), " "))} },
		"hashvarlena":    func(d types.Datum) hashed { return hashed{bytes: d.([]byte)} },
		"uuid_hash":      func(d types.Datum) hashed { id := d.([16]byte); return hashed{bytes: id[:]} },
		"hashint2":       func(d types.Datum) hashed { return hashed{number: uint32(int32(d.(int16)))} },
		"hashint4":       func(d types.Datum) hashed { return hashed{number: uint32(d.(int32))} },
		"hashoid":        func(d types.Datum) hashed { return hashed{number: d.(uint32)} },
		"hashint8":       func(d types.Datum) hashed { return hashed{number: fold(d.(int64))} },
		"timestamp_hash": func(d types.Datum) hashed { return hashed{number: fold(micros(d))} },
		"hashfloat8":     func(d types.Datum) hashed { return hashFloat(d.(float64)) },
		"hashfloat4":     func(d types.Datum) hashed { return hashFloat(float64(d.(float32))) },
	} {
		out[name] = one(func(d types.Datum) (types.Datum, error) {
			return int32(data(d).sum(0)), nil
		})
		extended := two(func(d types.Datum, seed int64) (types.Datum, error) {
			return int64(data(d).sum(uint64(seed))), nil
		})
		out[name+"extended"], out[name+"_extended"] = extended, extended
	}
	return out
}

// fold makes equal numbers of equal hashes, whatever their size.
func fold(v int64) uint32 {
	high := uint32(v >> 32)
	if v < 0 {
		high = ^high
	}
	return uint32(v) ^ high
}

func micros(d types.Datum) int64 {
	if t, ok := d.(time.Time); ok {
		return datetime.Micros(t)
	}
	return int64(d.(types.Timestamp))
}

func hashFloat(f float64) hashed {
	if f == 0 {
		return hashed{zero: true}
	}
	if math.IsNaN(f) {
		f = math.Float64frombits(0x7ff8000000000000)
	}
	return hashed{bytes: binary.LittleEndian.AppendUint64(nil, math.Float64bits(f))}
}

// hashJSONB combines the hashes of a document's keys and scalars in their order. Each half of the
// result is computed apart, and the low half with the seed 0 is the hash of 32 bits.
func hashJSONB(v *jsonb.Value, seed uint64) (sum uint64) {
	const arrayFlag, objectFlag = 0x40000000_40000000, 0x20000000_20000000
	if v.IsScalar() { // it is stored as an array of one item
		v = jsonb.NewArray([]*jsonb.Value{v})
	}
	if len(v.Items) == 0 {
		return seed
	}
	var add func(v *jsonb.Value)
	add = func(v *jsonb.Value) {
		switch v.Kind {
		case jsonb.Array:
			sum ^= arrayFlag
		case jsonb.Object:
			sum ^= objectFlag
		default:
			sum = uint64(bits.RotateLeft32(uint32(sum>>32), 1))<<32 | uint64(bits.RotateLeft32(uint32(sum), 1))
			sum ^= hashJSONBScalar(v, seed)
		}
		for i, item := range v.Items {
			if v.Kind == jsonb.Object {
				add(jsonb.NewString(v.Keys[i]))
			}
			add(item)
		}
	}
	add(v)
	return sum
}

func hashJSONBScalar(v *jsonb.Value, seed uint64) uint64 {
	switch {
	case v.Kind == jsonb.Null:
		return seed + 1
	case v.Kind == jsonb.String:
		return hashed{bytes: []byte(v.Str)}.sum(seed)
	case v.Kind == jsonb.Number:
		return hashNumeric(v.Num, seed)
	case seed != 0:
		h, _ := partitionKey(v.True)
		return h.sum(seed)
	case v.True:
		return 2
	default:
		return 4
	}
}

// hashNumeric hashes the weight of a finite number and its digits in base 10000, but not its sign.
func hashNumeric(d *apd.Decimal, seed uint64) uint64 {
	if d.IsZero() {
		return seed - 1
	}
	form, _ := types.AppendBinary(nil, types.Numeric, d) // count, weight, sign, scale and digits, of two bytes each
	weight, digits := int16(binary.BigEndian.Uint16(form[2:])), form[8:]
	for i := 0; i < len(digits); i += 2 {
		digits[i], digits[i+1] = digits[i+1], digits[i]
	}
	return hashed{bytes: digits}.sum(seed) ^ uint64(weight)
}

// hashed is what goes into a hash: bytes, or a number of 32 bits without them. The hash of
// zero is the seed.
type hashed struct {
	bytes  []byte
	number uint32
	zero   bool
}

// sum is Bob Jenkins' lookup3 (burtleburtle.net/bob/c/lookup3.c) with the start that
// PostgreSQL gives it.
func (h hashed) sum(seed uint64) uint64 {
	if h.zero {
		return seed
	}
	size := len(h.bytes)
	if h.bytes == nil {
		size = 4
	}
	s := state{}
	s.a = 0x9e3779b9 + uint32(size) + 3923095
	s.b, s.c = s.a, s.a
	if seed != 0 {
		s.a += uint32(seed >> 32)
		s.b += uint32(seed)
		s.mix()
	}
	if h.bytes == nil {
		s.a += h.number
		return s.final()
	}
	rest := h.bytes
	for ; len(rest) >= 12; rest = rest[12:] {
		s.a += binary.LittleEndian.Uint32(rest)
		s.b += binary.LittleEndian.Uint32(rest[4:])
		s.c += binary.LittleEndian.Uint32(rest[8:])
		s.mix()
	}
	for i, x := range rest {
		switch {
		case i < 4:
			s.a += uint32(x) << (8 * i)
		case i < 8:
			s.b += uint32(x) << (8 * (i - 4))
		default: // the lowest byte of c is the length's
			s.c += uint32(x) << (8 * (i - 7))
		}
	}
	return s.final()
}

type state struct{ a, b, c uint32 }

func (s *state) mix() {
	turn := func(x, y, z *uint32, by int) {
		*x -= *z
		*x ^= bits.RotateLeft32(*z, by)
		*z += *y
	}
	turn(&s.a, &s.b, &s.c, 4)
	turn(&s.b, &s.c, &s.a, 6)
	turn(&s.c, &s.a, &s.b, 8)
	turn(&s.a, &s.b, &s.c, 16)
	turn(&s.b, &s.c, &s.a, 19)
	turn(&s.c, &s.a, &s.b, 4)
}

func (s *state) final() uint64 {
	turn := func(x, y *uint32, by int) {
		*x ^= *y
		*x -= bits.RotateLeft32(*y, by)
	}
	turn(&s.c, &s.b, 14)
	turn(&s.a, &s.c, 11)
	turn(&s.b, &s.a, 25)
	turn(&s.c, &s.b, 16)
	turn(&s.a, &s.c, 4)
	turn(&s.b, &s.a, 14)
	turn(&s.c, &s.b, 24)
	return uint64(s.b)<<32 | uint64(s.c)
}
