package textsearch

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// VectorOID and QueryOID are the OIDs of the types.
const (
	VectorOID uint32 = 3614
	QueryOID  uint32 = 3615
)

// Position is where a lexeme stands in its document, from 1, with its weight: 3 is A, 0 is D.
type Position struct {
	At     uint16
	Weight uint8
}

const (
	maxPosition  = 1<<14 - 1
	maxPositions = 255
)

// Lexeme is one word of a Vector. Positions are in order; there may be none.
type Lexeme struct {
	Word      string
	Positions []Position
}

// Vector is a tsvector: lexemes in the order of their bytes. It is never changed.
type Vector struct{ Lexemes []Lexeme }

// NewVector puts lexemes in order and joins equal ones.
func NewVector(list []Lexeme) *Vector {
	list = slices.Clone(list)
	slices.SortStableFunc(list, func(a, b Lexeme) int { return strings.Compare(a.Word, b.Word) })
	var out []Lexeme
	for _, l := range list {
		if n := len(out); n > 0 && out[n-1].Word == l.Word {
			out[n-1].Positions = append(out[n-1].Positions, l.Positions...)
			continue
		}
		l.Positions = slices.Clip(l.Positions) // the first append copies them
		out = append(out, l)
	}
	for i := range out {
		out[i].Positions = inOrder(out[i].Positions)
	}
	return &Vector{out}
}

// inOrder sorts positions; of two at one place the greater weight stays.
func inOrder(list []Position) []Position {
	if len(list) < 2 {
		return list
	}
	list = slices.Clone(list)
	slices.SortFunc(list, func(a, b Position) int {
		if a.At != b.At {
			return int(a.At) - int(b.At)
		}
		return int(b.Weight) - int(a.Weight)
	})
	list = slices.CompactFunc(list, func(a, b Position) bool { return a.At == b.At })
	return list[:min(len(list), maxPositions)]
}

// Type implements types.Value.
func (v *Vector) Type() uint32 { return VectorOID }

// AppendText implements types.Value.
func (v *Vector) AppendText(buf []byte, _ *time.Location) []byte {
	for i, l := range v.Lexemes {
		if i > 0 {
			buf = append(buf, ' ')
		}
		buf = appendQuoted(buf, l.Word)
		for j, p := range l.Positions {
			buf = append(buf, ":,"[min(j, 1)])
			buf = strconv.AppendInt(buf, int64(p.At), 10)
			if p.Weight > 0 {
				buf = append(buf, "DCBA"[p.Weight])
			}
		}
	}
	return buf
}

func appendQuoted(buf []byte, word string) []byte {
	buf = append(buf, '\'')
	for i := range len(word) {
		if c := word[i]; c == '\'' || c == '\\' {
			buf = append(buf, c)
		}
		buf = append(buf, word[i])
	}
	return append(buf, '\'')
}

// AppendBinary implements types.Value.
func (v *Vector) AppendBinary(buf []byte) []byte {
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(v.Lexemes)))
	for _, l := range v.Lexemes {
		buf = append(append(buf, l.Word...), 0)
		buf = binary.BigEndian.AppendUint16(buf, uint16(len(l.Positions)))
		for _, p := range l.Positions {
			buf = binary.BigEndian.AppendUint16(buf, uint16(p.Weight)<<14|p.At)
		}
	}
	return buf
}

// DecodeVector reads the binary form.
func DecodeVector(b []byte) (*Vector, error) {
	wrong := sqlerr.New("22P03", "invalid tsvector in binary form")
	if len(b) < 4 {
		return nil, wrong
	}
	count := binary.BigEndian.Uint32(b)
	b = b[4:]
	var list []Lexeme
	for ; count > 0; count-- {
		word, rest, ok := bytes.Cut(b, []byte{0})
		if !ok || len(rest) < 2 {
			return nil, wrong
		}
		l := Lexeme{Word: string(word)}
		n := int(binary.BigEndian.Uint16(rest))
		if rest = rest[2:]; len(rest) < 2*n {
			return nil, wrong
		}
		for i := range n {
			p := binary.BigEndian.Uint16(rest[2*i:])
			l.Positions = append(l.Positions, Position{At: p & maxPosition, Weight: uint8(p >> 14)})
		}
		list, b = append(list, l), rest[2*n:]
	}
	if len(b) > 0 {
		return nil, wrong
	}
	return NewVector(list), nil
}

// size is that of PostgreSQL's own form, by which it orders vectors first.
func (v *Vector) size() int { return 8 + 4*len(v.Lexemes) + v.wordsSize() }

// wordsSize is the part of size that the words and their positions take.
func (v *Vector) wordsSize() (n int) {
	for _, l := range v.Lexemes {
		n += len(l.Word)
		if l.Positions != nil {
			n += n%2 + 2 + 2*len(l.Positions)
		}
	}
	return n
}

// AppendKey implements types.Value.
func (v *Vector) AppendKey(buf []byte) []byte {
	buf = binary.BigEndian.AppendUint32(buf, uint32(v.size()))
	buf = binary.BigEndian.AppendUint32(buf, uint32(len(v.Lexemes)))
	for _, l := range v.Lexemes {
		with := byte(1) // lexemes with positions stand first, and those with more of them
		if l.Positions != nil {
			with = 0
		}
		buf = append(append(append(buf, with), l.Word...), 0)
		buf = binary.BigEndian.AppendUint16(buf, ^uint16(len(l.Positions)))
		for _, p := range l.Positions {
			buf = append(binary.BigEndian.AppendUint16(buf, ^p.At), ^p.Weight)
		}
	}
	return buf
}

// Compare implements types.Value.
func (v *Vector) Compare(other any) int {
	return bytes.Compare(v.AppendKey(nil), other.(*Vector).AppendKey(nil))
}

// find gives the lexemes that a word stands for: itself, or those that begin with it.
func (v *Vector) find(word string, prefix bool) []Lexeme {
	i, ok := slices.BinarySearchFunc(v.Lexemes, word, func(l Lexeme, w string) int { return strings.Compare(l.Word, w) })
	if !prefix {
		if !ok {
			return nil
		}
		return v.Lexemes[i : i+1]
	}
	end := i
	for end < len(v.Lexemes) && strings.HasPrefix(v.Lexemes[end].Word, word) {
		end++
	}
	return v.Lexemes[i:end]
}

// Concat is the operator ||: the positions of the second vector follow those of the first.
func (v *Vector) Concat(other *Vector) *Vector {
	last := uint16(0)
	for _, l := range v.Lexemes {
		if n := len(l.Positions); n > 0 {
			last = max(last, l.Positions[n-1].At)
		}
	}
	list := slices.Clone(v.Lexemes)
	for _, l := range other.Lexemes {
		moved := Lexeme{Word: l.Word}
		for _, p := range l.Positions {
			moved.Positions = append(moved.Positions, Position{At: min(p.At+last, maxPosition), Weight: p.Weight})
		}
		list = append(list, moved)
	}
	return NewVector(list)
}

// SetWeight gives all positions a weight, or those of some lexemes.
func (v *Vector) SetWeight(weight uint8, only []string) *Vector {
	out := &Vector{Lexemes: slices.Clone(v.Lexemes)}
	for i := range out.Lexemes {
		l := &out.Lexemes[i]
		if only != nil && !slices.Contains(only, l.Word) {
			continue
		}
		l.Positions = slices.Clone(l.Positions)
		for j := range l.Positions {
			l.Positions[j].Weight = weight
		}
	}
	return out
}

// Strip leaves the positions out.
func (v *Vector) Strip() *Vector {
	out := &Vector{}
	for _, l := range v.Lexemes {
		out.Lexemes = append(out.Lexemes, Lexeme{Word: l.Word})
	}
	return out
}

// Delete leaves lexemes out.
func (v *Vector) Delete(words []string) *Vector {
	out := slices.DeleteFunc(slices.Clone(v.Lexemes), func(l Lexeme) bool { return slices.Contains(words, l.Word) })
	return &Vector{out}
}

// Filter keeps the positions of some weights, and the lexemes that have any.
func (v *Vector) Filter(weights []uint8) *Vector {
	out := &Vector{}
	for _, l := range v.Lexemes {
		kept := slices.DeleteFunc(slices.Clone(l.Positions), func(p Position) bool { return !slices.Contains(weights, p.Weight) })
		if len(kept) > 0 {
			out.Lexemes = append(out.Lexemes, Lexeme{Word: l.Word, Positions: kept})
		}
	}
	return out
}

// WeightOf reads the letter of a weight.
func WeightOf(letter byte) (uint8, error) {
	if i := strings.IndexByte("DCBAdcba", letter); i >= 0 {
		return uint8(i % 4), nil
	}
	return 0, sqlerr.New("22023", "unrecognized weight: \"%c\"", letter)
}
