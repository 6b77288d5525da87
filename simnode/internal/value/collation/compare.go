package collation

import (
	"bytes"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Compare gives -1, 0 or 1 as a stands before b, is equal, or stands behind it. Only equal
// texts are equal. It is safe for concurrent use.
func Compare(a, b string) int {
	if a == b {
		return 0
	}
	i, j, small := 0, 0, 0
	for {
		x, nextA := letter(a, i)
		y, nextB := letter(b, j)
		if x >= utf8.RuneSelf || y >= utf8.RuneSelf {
			return compareUnicode(a, b)
		}
		if p, q := weights[x], weights[y]; p != q {
			return foreign(a, b, nextA, nextB, sign(int(p)-int(q)))
		}
		if x == 0 {
			break
		}
		if small == 0 && x != y { // the same letter in another case
			small = sign(int(y) - int(x))
		}
		i, j = nextA, nextB
	}
	if n := lost(b) - lost(a); n != 0 {
		return sign(n)
	}
	if small != 0 {
		return small
	}
	return compareMarks(a, b)
}

// lost counts the characters that the C library loses on the level of the accents, where a
// shorter text stands first: in each run of characters that are no letters, if a letter
// follows, the last but one.
func lost(s string) int {
	n, run := 0, 0
	for i := range len(s) {
		if weights[s[i]] < 'a' {
			run++
			continue
		}
		if run > 1 && weights[s[i-2]] > 0 {
			n++
		}
		run = 0
	}
	return n
}

// compareMarks orders texts that differ in punctuation only. It stands before letters.
func compareMarks(a, b string) int {
	for i, c := range a {
		if i >= len(b) {
			return 1
		}
		if d, _ := utf8.DecodeRuneInString(b[i:]); c != d {
			return sign(mark(c) - mark(d))
		}
	}
	return strings.Compare(a, b)
}

// mark orders characters on the last level.
func mark(c rune) int {
	switch {
	case unicode.Is(unicode.Han, c):
		return 0 // they have no weight there
	case counts(c) >= 0:
		return int(c) + unicode.MaxRune
	}
	return int(c)
}

func sign(n int) int {
	switch {
	case n < 0:
		return -1
	case n > 0:
		return 1
	}
	return 0
}

// letter gives the next character that counts on the first level, 0 at the end, and where
// the one behind it begins.
func letter(s string, at int) (c byte, next int) {
	for ; at < len(s); at++ {
		if c = s[at]; weights[c] > 0 {
			return c, at + 1
		}
	}
	return 0, at
}

// foreign is for texts that differ in ASCII. An accent behind the letters, a character of
// its own, belongs to them.
func foreign(a, b string, nextA, nextB, order int) int {
	if nextA < len(a) && a[nextA] >= utf8.RuneSelf || nextB < len(b) && b[nextB] >= utf8.RuneSelf {
		return compareUnicode(a, b)
	}
	return order
}

// weights has the place of each byte on the first level, 0 for those that do not count.
var weights = func() (out [256]byte) {
	for i, c := range "$0123456789" {
		out[c] = byte(i + 1)
	}
	for c := 'a'; c <= 'z'; c++ {
		out[c] = byte(c)
		out[c-'a'+'A'] = byte(c)
	}
	for c := utf8.RuneSelf; c < 256; c++ {
		out[c] = 255
	}
	return out
}()

func compareUnicode(a, b string) int {
	var x, y [128]byte
	return bytes.Compare(AppendKey(x[:0], a), AppendKey(y[:0], b))
}

// counts drops the characters that do not count on the first levels.
func counts(c rune) rune {
	if c == '$' || unicode.IsLetter(c) || unicode.IsNumber(c) || unicode.IsMark(c) || unicode.Is(unicode.Sc, c) {
		return c
	}
	return -1
}
