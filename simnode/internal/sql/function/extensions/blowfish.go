package extensions

import (
	"encoding/binary"
	"math/big"
	"sync"
)

// blowfish is the state of Schneier's cipher: subkeys and four tables.
type blowfish struct {
	subkeys [18]uint32
	tables  [4][256]uint32
}

// freshBlowfish gives the state that a key is mixed into: the digits of pi after the point.
var freshBlowfish = sync.OnceValue(func() blowfish {
	const words, spare = 18 + 4*256, 64 // spare bits take up the rounding
	scale := new(big.Int).Lsh(big.NewInt(1), 32*words+spare)
	// Machin's formula: pi = 16 arctan(1/5) - 4 arctan(1/239)
	pi := new(big.Int).Mul(big.NewInt(16), arctan(5, scale))
	pi.Sub(pi, new(big.Int).Mul(big.NewInt(4), arctan(239, scale)))
	pi.Sub(pi, new(big.Int).Mul(big.NewInt(3), scale))
	digits := pi.Rsh(pi, spare).FillBytes(make([]byte, 4*words))
	next := func() uint32 {
		w := binary.BigEndian.Uint32(digits)
		digits = digits[4:]
		return w
	}
	var b blowfish
	for i := range b.subkeys {
		b.subkeys[i] = next()
	}
	for i := range b.tables {
		for j := range b.tables[i] {
			b.tables[i][j] = next()
		}
	}
	return b
})

// arctan gives scale times the arctangent of 1/x, by its power series.
func arctan(x int64, scale *big.Int) *big.Int {
	power, square := new(big.Int).Div(scale, big.NewInt(x)), big.NewInt(x*x)
	sum, term := new(big.Int), new(big.Int)
	for n := int64(1); power.Sign() != 0; n += 2 {
		if term.Div(power, big.NewInt(n)); n%4 == 1 {
			sum.Add(sum, term)
		} else {
			sum.Sub(sum, term)
		}
		power.Div(power, square)
	}
	return sum
}

func (b *blowfish) encrypt(l, r uint32) (uint32, uint32) {
	for i := 0; i < 16; i += 2 {
		l ^= b.subkeys[i]
		r ^= b.mix(l)
		r ^= b.subkeys[i+1]
		l ^= b.mix(r)
	}
	return r ^ b.subkeys[17], l ^ b.subkeys[16]
}

func (b *blowfish) mix(x uint32) uint32 {
	return ((b.tables[0][x>>24] + b.tables[1][x>>16&0xff]) ^ b.tables[2][x>>8&0xff]) + b.tables[3][x&0xff]
}

// expand mixes a key into the state, and a salt of four words, which may be zero.
func (b *blowfish) expand(key []byte, salt [4]uint32) {
	at := 0
	for i := range b.subkeys {
		word := uint32(0)
		for range 4 {
			word = word<<8 | uint32(key[at])
			at = (at + 1) % len(key)
		}
		b.subkeys[i] ^= word
	}
	var l, r uint32
	half := 0
	fill := func(words []uint32) {
		for i := 0; i < len(words); i += 2 {
			l, r = b.encrypt(l^salt[half], r^salt[half+1])
			words[i], words[i+1] = l, r
			half = 2 - half
		}
	}
	fill(b.subkeys[:])
	for i := range b.tables {
		fill(b.tables[i][:])
	}
}
