package hstore

import (
	"encoding/binary"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// FromFlat is the inverse of Flat: 22004 for a key that is NULL.
func FromFlat(items []any) (*Map, error) {
	var pairs []Pair
	for two := range slices.Chunk(items, 2) {
		key, ok := two[0].(string)
		if !ok {
			return nil, sqlerr.New("22004", "null value not allowed for hstore key")
		}
		pairs = append(pairs, Pair{key, two[1]})
	}
	return New(pairs), nil
}

// Decode reads the binary form. text checks the encoding of a key or value and gives it back.
func Decode(b []byte, text func(s string) (any, error)) (*Map, error) {
	if len(b) < 4 {
		return nil, short()
	}
	count, b := 2*uint64(binary.BigEndian.Uint32(b)), b[4:]
	var items []any
	for range count {
		if len(b) < 4 {
			return nil, short()
		}
		size := int(int32(binary.BigEndian.Uint32(b)))
		if b = b[4:]; size < 0 {
			items = append(items, nil)
			continue
		}
		if size > len(b) {
			return nil, short()
		}
		item, err := text(string(b[:size]))
		if err != nil {
			return nil, err
		}
		items, b = append(items, item), b[size:]
	}
	if len(b) > 0 {
		return nil, sqlerr.New("22P03", "incorrect binary data format")
	}
	return FromFlat(items)
}

func short() error { return sqlerr.New("08P01", "insufficient data left in message") }

// Parse reads the text form. Its errors are XX000, as in PostgreSQL 15.
func Parse(s string) (*Map, error) {
	r := &reader{text: s}
	var pairs []Pair
	for r.more() {
		key, _, ok := r.word('=')
		if !ok || !r.more() || !r.take('=') || !r.take('>') || !r.more() {
			return nil, r.wrong()
		}
		value, quoted, ok := r.word(',')
		if !ok || r.more() && !r.take(',') {
			return nil, r.wrong()
		}
		if !quoted && strings.EqualFold(value, "null") {
			pairs = append(pairs, Pair{Key: key})
		} else {
			pairs = append(pairs, Pair{key, value})
		}
	}
	return New(pairs), nil
}

type reader struct {
	text string
	at   int
}

func isSpace(c byte) bool { return strings.IndexByte(" \t\n\r\f", c) >= 0 }

// more skips white space and reports whether anything follows.
func (r *reader) more() bool {
	for r.at < len(r.text) && isSpace(r.text[r.at]) {
		r.at++
	}
	return r.at < len(r.text)
}

func (r *reader) take(c byte) bool {
	if r.at == len(r.text) || r.text[r.at] != c {
		return false
	}
	r.at++
	return true
}

// word reads a key or a value. Without quotes it goes up to white space or end, but a value
// may begin with a comma.
func (r *reader) word(end byte) (s string, quoted, ok bool) {
	quoted = r.take('"')
	var out []byte
	for ; r.at < len(r.text); r.at++ {
		switch c := r.text[r.at]; {
		case quoted && r.take('"'):
			return string(out), true, true
		case !quoted && (isSpace(c) || c == end && (out != nil || end == '=')):
			return string(out), false, out != nil
		case r.take('\\') && r.at == len(r.text):
			return "", false, false
		}
		out = append(out, r.text[r.at])
	}
	return string(out), quoted, !quoted
}

func (r *reader) wrong() error {
	if r.at == len(r.text) {
		return sqlerr.New("XX000", "Unexpected end of string")
	}
	c, _ := utf8.DecodeRuneInString(r.text[r.at:])
	return sqlerr.New("XX000", "Syntax error near \"%c\" at position %d", c, r.at)
}
