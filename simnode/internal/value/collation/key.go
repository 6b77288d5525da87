package collation

import (
	"bytes"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/collate"
	"golang.org/x/text/language"
)

// A key has the three levels of the letters, which contain no zero byte, then a zero, then
// the text itself in the order of the last level. That of an ASCII text is about twice its
// length.
const (
	endOfLevel = 1
	// The weights that package collate gives a letter without an accent and a small one.
	noAccent, smallLetter = 0x20, 2
	capitalLetter         = 8
	// alphabet has the ASCII characters that count on the first level, in order.
	alphabet = "$0123456789abcdefghijklmnopqrstuvwxyz"
)

// AppendKey appends the sort key of a text. Keys compare byte by byte as Compare orders
// their texts, and none is a prefix of another. It is safe for concurrent use.
func AppendKey(buf []byte, s string) []byte {
	buf = slices.Grow(buf, 2*len(s)+8)
	if strings.ContainsFunc(s, func(c rune) bool { return c >= utf8.RuneSelf }) {
		buf = appendUnicode(buf, s)
	} else {
		buf = appendASCII(buf, s)
	}
	for buf[len(buf)-1] == smallLetter { // the least weight decides nothing at the end
		buf = buf[:len(buf)-1]
	}
	return appendText(append(buf, 0), s)
}

// ranks has the byte of each ASCII character on the first level, 0 if it doesn't count. The
// even numbers between them are for other letters.
var ranks = func() (out [utf8.RuneSelf]byte) {
	for i, c := range alphabet {
		out[c], out[unicode.ToUpper(c)] = byte(2*i+3), byte(2*i+3)
	}
	return out
}()

func appendASCII(buf []byte, s string) []byte {
	for i := range len(s) {
		if r := ranks[s[i]]; r != 0 {
			buf = append(buf, r)
		}
	}
	buf = appendFalling(append(buf, endOfLevel, endOfLevel), lost(s))
	for i := range len(s) {
		if c := s[i]; 'A' <= c && c <= 'Z' {
			buf = append(buf, capitalLetter)
		} else if ranks[c] != 0 {
			buf = append(buf, smallLetter)
		}
	}
	return buf
}

// collator is expensive to make and not safe for concurrent use.
type collator struct {
	*collate.Collator
	buf      collate.Buffer
	alphabet []int // the weights of those characters
}

var collators = sync.Pool{New: func() any {
	c := &collator{Collator: collate.New(language.AmericanEnglish)}
	for w, key := nextWeight(c.KeyFromString(&c.buf, alphabet)); w != 0; w, key = nextWeight(key) {
		c.alphabet = append(c.alphabet, w)
	}
	return c
}}

// nextWeight reads a weight of the first two levels of package collate's key; 0 ends a level.
func nextWeight(key []byte) (weight int, rest []byte) {
	if key[0] < 0x80 {
		return int(key[0])<<8 | int(key[1]), key[2:]
	}
	return int(key[0]&0x7F)<<16 | int(key[1])<<8 | int(key[2]), key[3:]
}

// appendUnicode translates package collate's key into the form that appendASCII writes.
func appendUnicode(buf []byte, s string) []byte {
	c := collators.Get().(*collator)
	defer collators.Put(c)
	c.buf.Reset()
	w, key := nextWeight(c.KeyFromString(&c.buf, strings.Map(counts, s)))
	for ; w != 0; w, key = nextWeight(key) {
		if i, ascii := slices.BinarySearch(c.alphabet, w); ascii {
			buf = append(buf, byte(2*i+3))
		} else {
			buf = appendWeight(append(buf, byte(2*i+2)), w)
		}
	}
	buf = append(buf, endOfLevel)
	plain := 0 // letters since the last accent: a later accent stands first
	for w, key = nextWeight(key); w != 0; w, key = nextWeight(key) {
		if w == noAccent {
			plain++
			continue
		}
		buf, plain = appendWeight(appendFalling(append(buf, endOfLevel+1), plain), w), 0
	}
	buf = appendFalling(append(buf, endOfLevel), lost(s))
	return append(buf, key...)
}

func appendWeight(buf []byte, w int) []byte {
	return append(buf, byte(w>>21)|0x80, byte(w>>14)|0x80, byte(w>>7)|0x80, byte(w)|0x80)
}

// appendFalling writes a count so that a larger one stands first.
func appendFalling(buf []byte, n int) []byte {
	for ; n >= 0x80; n -= 0x80 {
		buf = append(buf, 0x7F)
	}
	return append(buf, byte(0xFF-n))
}

// In the text of a key, ASCII punctuation stands for itself and ASCII letters have their
// high bit set. Every other byte follows one of these.
const (
	escapeLeast    = 0x00 // the end, Han and NUL
	escapeMark     = 0x80
	escapeLetter   = 0xFF
	endOfText, nul = 0x01, 0xFF // behind escapeLeast
)

// appendText writes the characters in the order of mark.
func appendText(buf []byte, s string) []byte {
	for ; len(s) > 0 && 0 < s[0] && s[0] < utf8.RuneSelf; s = s[1:] { // as below, without decoding
		buf = append(buf, s[0]|min(ranks[s[0]], 1)<<7)
	}
	for len(s) > 0 {
		c, size := utf8.DecodeRuneInString(s)
		switch {
		case c == 0:
			buf = append(buf, escapeLeast, nul)
		case c >= utf8.RuneSelf:
			escape := byte(escapeMark)
			if m := mark(c); m == 0 {
				escape = escapeLeast
			} else if m > unicode.MaxRune {
				escape = escapeLetter
			}
			for i := range size {
				buf = append(buf, escape, s[i])
			}
		case ranks[c] != 0:
			buf = append(buf, byte(c)|0x80)
		default:
			buf = append(buf, byte(c))
		}
		s = s[size:]
	}
	return append(buf, escapeLeast, endOfText)
}

// ReadKey gives the text of the key that b begins with, and what follows the key.
func ReadKey(b []byte) (s string, rest []byte, ok bool) {
	_, b, _ = bytes.Cut(b, []byte{0})
	var text []byte
	for len(b) >= 2 {
		switch c := b[0]; {
		case c == escapeLeast && b[1] == endOfText:
			return string(text), b[2:], true
		case c == escapeLeast && b[1] == nul:
			text, b = append(text, 0), b[2:]
		case c == escapeLeast, c == escapeMark, c == escapeLetter:
			text, b = append(text, b[1]), b[2:]
		default:
			text, b = append(text, c&0x7F), b[1:]
		}
	}
	return "", nil, false
}
