package jsonpath

import (
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// escape reads a backslash and what belongs to it.
func (l *lexer) escape(b *strings.Builder) error {
	if l.at+1 == len(l.text) {
		return syntaxError("unexpected end after backslash", `\`)
	}
	switch c := l.text[l.at+1]; c {
	case 'u':
		return l.unicode(b)
	case 'x':
		digits := l.hex(l.at+2, 2)
		if len(digits) < 2 {
			return syntaxError("invalid hex character sequence", `\x`+digits)
		}
		l.at += 4
		return writeCode(b, digits)
	default:
		l.at++
		if i := strings.IndexByte("bfnrtv", c); i >= 0 {
			b.WriteByte("\b\f\n\r\t\v"[i])
			l.at++
			return nil
		}
		_, n := utf8.DecodeRuneInString(l.text[l.at:])
		b.WriteString(l.text[l.at : l.at+n])
		l.at += n
		return nil
	}
}

// hex gives up to n digits from a place on.
func (l *lexer) hex(from, n int) string {
	to := from
	for to < len(l.text) && to < from+n && isHex(l.text[to]) {
		to++
	}
	return l.text[from:to]
}

func writeCode(b *strings.Builder, digits string) error {
	code, _ := strconv.ParseUint(digits, 16, 32)
	switch {
	case code == 0:
		return sqlerr.New("22P05", "unsupported Unicode escape sequence").WithDetail(`\u0000 cannot be converted to text.`)
	case code > utf8.MaxRune:
		return sqlerr.New("22P02", "invalid input syntax for type jsonpath").WithDetail("Unicode escape value cannot be translated.")
	}
	b.WriteRune(rune(code))
	return nil
}

func badSurrogate(detail string) error {
	return sqlerr.New("22P02", "invalid input syntax for type jsonpath").WithDetail("%s", detail)
}

// unicode reads a run of \uXXXX and \u{X…}, in which two may make one character.
func (l *lexer) unicode(b *strings.Builder) error {
	const noLow = "Unicode low surrogate must follow a high surrogate."
	high := rune(-1)
	for l.peek(`\u`) {
		digits := l.hex(l.at+2, 4)
		size := 6
		if l.at+2 < len(l.text) && l.text[l.at+2] == '{' {
			digits = l.hex(l.at+3, 6)
			size = 4 + len(digits)
			if digits == "" || l.at+size > len(l.text) || l.text[l.at+size-1] != '}' {
				return syntaxError("invalid unicode sequence", `\u{`+digits)
			}
		} else if len(digits) < 4 {
			return syntaxError("invalid unicode sequence", `\u`+digits)
		}
		l.at += size
		code, _ := strconv.ParseUint(digits, 16, 32)
		r := rune(code)
		switch {
		case r >= 0xD800 && r < 0xDC00:
			if high >= 0 {
				return badSurrogate("Unicode high surrogate must not follow a high surrogate.")
			}
			high = r
			continue
		case utf16.IsSurrogate(r):
			if high < 0 {
				return badSurrogate(noLow)
			}
			b.WriteRune(utf16.DecodeRune(high, r))
			high = -1
			continue
		case high >= 0:
			return badSurrogate(noLow)
		}
		if err := writeCode(b, digits); err != nil {
			return err
		}
	}
	if high >= 0 {
		return badSurrogate(noLow)
	}
	return nil
}
