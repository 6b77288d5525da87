package textsearch

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// Op is an operator of a query.
type Op uint8

// The operators, by how loosely they bind.
const (
	Word Op = iota
	Or
	And
	Phrase
	Not
)

// Node is a part of a query. It is never changed.
type Node struct {
	Op          Op
	Left, Right *Node // Not has Right only
	Distance    int   // of Phrase
	Word        string
	Weights     uint8 // a bit for each weight that counts; 0: all
	Prefix      bool
	stop        bool // a word that means nothing
}

// Query is a tsquery. Root is nil for an empty one.
type Query struct{ Root *Node }

// Type implements types.Value.
func (q *Query) Type() uint32 { return QueryOID }

// AppendText implements types.Value.
func (q *Query) AppendText(buf []byte, _ *time.Location) []byte {
	if q.Root == nil {
		return buf
	}
	return q.Root.appendText(buf, Word, false)
}

func (n *Node) appendText(buf []byte, around Op, rightOfPhrase bool) []byte {
	if n.Op == Word {
		return n.appendWord(buf)
	}
	parentheses := n.Op < around || n.Op == Phrase && rightOfPhrase
	if parentheses {
		buf = append(buf, "( "...)
	}
	if n.Op == Not {
		buf = n.Right.appendText(append(buf, '!'), Not, false)
	} else {
		buf = n.Left.appendText(buf, n.Op, false)
		switch {
		case n.Op == Or:
			buf = append(buf, " | "...)
		case n.Op == And:
			buf = append(buf, " & "...)
		case n.Distance == 1:
			buf = append(buf, " <-> "...)
		default:
			buf = append(strconv.AppendInt(append(buf, " <"...), int64(n.Distance), 10), "> "...)
		}
		buf = n.Right.appendText(buf, n.Op, n.Op == Phrase)
	}
	if parentheses {
		buf = append(buf, " )"...)
	}
	return buf
}

func (n *Node) appendWord(buf []byte) []byte {
	buf = appendQuoted(buf, n.Word)
	if n.Prefix || n.Weights != 0 {
		buf = append(buf, ':')
	}
	if n.Prefix {
		buf = append(buf, '*')
	}
	for w := 3; w >= 0; w-- {
		if n.Weights>>w&1 != 0 {
			buf = append(buf, "DCBA"[w])
		}
	}
	return buf
}

// Nodes counts words and operators.
func (n *Node) Nodes() int {
	if n == nil {
		return 0
	}
	return 1 + n.Left.Nodes() + n.Right.Nodes()
}

// The numbers of PostgreSQL's binary form.
var opCodes = map[Op]byte{Not: 1, And: 2, Or: 3, Phrase: 4}

// AppendBinary implements types.Value: the operators stand before their arguments, the
// right one first.
func (q *Query) AppendBinary(buf []byte) []byte {
	return q.Root.appendBinary(binary.BigEndian.AppendUint32(buf, uint32(q.Root.Nodes())))
}

func (n *Node) appendBinary(buf []byte) []byte {
	if n == nil {
		return buf
	}
	if n.Op == Word {
		prefix := byte(0)
		if n.Prefix {
			prefix = 1
		}
		return append(append(append(buf, 1, n.Weights, prefix), n.Word...), 0)
	}
	buf = append(buf, 2, opCodes[n.Op])
	if n.Op == Phrase {
		buf = binary.BigEndian.AppendUint16(buf, uint16(n.Distance))
	}
	return n.Left.appendBinary(n.Right.appendBinary(buf))
}

// AppendKey implements types.Value. PostgreSQL orders queries by their size, and then by operators
// and checksums of words. Weights and prefixes don't count.
func (q *Query) AppendKey(buf []byte) []byte {
	buf = binary.BigEndian.AppendUint32(buf, uint32(q.Root.Nodes()))
	return q.Root.appendKey(binary.BigEndian.AppendUint32(buf, uint32(q.Root.wordBytes())))
}

func (n *Node) wordBytes() int {
	switch {
	case n == nil:
		return 0
	case n.Op == Word:
		return len(n.Word) + 1
	}
	return n.Left.wordBytes() + n.Right.wordBytes()
}

func (n *Node) appendKey(buf []byte) []byte {
	if n == nil {
		return buf
	}
	if n.Op != Word {
		buf = n.Left.appendKey(n.Right.appendKey(append(buf, 0, ^opCodes[n.Op])))
		if n.Op == Phrase {
			buf = binary.BigEndian.AppendUint16(buf, ^uint16(n.Distance))
		}
		return buf
	}
	sum := ^uint32(0) // PostgreSQL's legacy CRC: the reflected table, shifted the other way
	for _, b := range []byte(n.Word) {
		sum = crc32.IEEETable[byte(sum>>24)^b] ^ sum<<8
	}
	buf = binary.BigEndian.AppendUint32(append(buf, 1), sum^1<<31) // signed, the greatest first
	return append(append(buf, n.Word...), 0)
}

// Compare implements types.Value.
func (q *Query) Compare(other any) int {
	return bytes.Compare(q.AppendKey(nil), other.(*Query).AppendKey(nil))
}

// reading reads a query. word makes the node of an operand: nil means none is left of it.
type reading struct {
	scanner
	word      func(word string, weights uint8, prefix bool) *Node
	operators int // with parentheses
}

// ParseQuery reads a tsquery whose words are taken as they are.
func ParseQuery(text string) (*Query, error) {
	q, err := parseQuery(text, func(word string, weights uint8, prefix bool) *Node {
		return &Node{Word: word, Weights: weights, Prefix: prefix}
	})
	if err != nil {
		return nil, err
	}
	return q.Checked(text)
}

func parseQuery(text string, word func(string, uint8, bool) *Node) (*Query, error) {
	r := &reading{whole: text, what: "tsquery", ends: ":&|!()<", word: word}
	if r.blanks(); !r.more() {
		return &Query{}, nil
	}
	root, err := r.binary(Or)
	if err != nil {
		return nil, err
	}
	if r.blanks(); r.more() {
		return nil, r.wrong()
	}
	return &Query{root}, nil
}

// binary reads operands with operators that bind as op or closer.
func (r *reading) binary(op Op) (*Node, error) {
	if op == Not {
		return r.operand()
	}
	left, err := r.binary(op + 1)
	for err == nil {
		distance, ok, bad := r.operator(op)
		if bad != nil || !ok {
			return left, bad
		}
		if r.operators++; r.operators > maxOperators {
			return nil, errDeep()
		}
		var right *Node
		right, err = r.binary(op + 1)
		left = &Node{Op: op, Left: left, Right: right, Distance: distance}
	}
	return nil, err
}

func (r *reading) operator(op Op) (distance int, ok bool, err error) {
	r.blanks()
	switch op {
	case Or:
		return 0, r.skip('|'), nil
	case And:
		return 0, r.skip('&'), nil
	}
	if !r.skip('<') {
		return 0, false, nil
	}
	distance = 1
	if !r.skip('-') {
		if distance, ok = r.number(); !ok {
			return 0, false, r.wrong()
		}
	}
	if distance > maxPosition+1 {
		return 0, false, sqlerr.New("22023", "distance in phrase operator must be an integer value between zero and %d inclusive", maxPosition+1)
	}
	if !r.skip('>') {
		return 0, false, r.wrong()
	}
	return distance, true, nil
}

func (r *reading) operand() (*Node, error) {
	if r.blanks(); r.operators > maxOperators {
		return nil, errDeep()
	}
	switch {
	case r.skip('!'):
		r.operators++
		n, err := r.operand()
		return &Node{Op: Not, Right: n}, err
	case r.skip('('):
		r.operators++
		n, err := r.binary(Or)
		if r.blanks(); err == nil && !r.skip(')') {
			err = r.wrong()
		}
		return n, err
	}
	word, err := r.scanner.word()
	if err != nil {
		return nil, err
	}
	if word == "" {
		if !r.more() {
			return nil, sqlerr.New("42601", "no operand in tsquery: \"%s\"", r.whole)
		}
		return nil, r.wrong()
	}
	weights, prefix := uint8(0), false
	if r.skip(':') {
		for r.more() {
			if r.skip('*') {
				prefix = true
			} else if i := strings.IndexByte("DCBAdcba", r.whole[r.pos]); i >= 0 {
				weights |= 1 << (i % 4)
				r.pos++
			} else {
				break
			}
		}
	}
	return r.word(word, weights, prefix), nil
}
