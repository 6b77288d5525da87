package scalars

import (
	"encoding/binary"
	"math"
	"math/bits"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// hashes are the functions behind hash indexes, which applications use to make the keys of
// advisory locks. Each has an extended form with a seed, of 64 bits.
func hashes() map[string]core.Code {
	out := map[string]core.Code{"satisfies_hash_partition": {Bind: inHashPartition}}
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
			_, low := data(d).sum(0)
			return int32(low), nil
		})
		extended := two(func(d types.Datum, seed int64) (types.Datum, error) {
			high, low := data(d).sum(uint64(seed))
			return int64(high)<<32 | int64(low), nil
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

// hashed is what goes into a hash: bytes, or a number of 32 bits without them. The hash of
// zero is the seed.
type hashed struct {
	bytes  []byte
	number uint32
	zero   bool
}

// sum is Bob Jenkins' lookup3 (burtleburtle.net/bob/c/lookup3.c) with the start that
// PostgreSQL gives it.
func (h hashed) sum(seed uint64) (high, low uint32) {
	if h.zero {
		return uint32(seed >> 32), uint32(seed)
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
		s.final()
		return s.b, s.c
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
	s.final()
	return s.b, s.c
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

func (s *state) final() {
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
}
