package jsonb

import (
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// token is the kind of a lexeme: its first byte, 's' for a string, '0' for a number, end.
type token byte

const (
	end     token = 0
	text    token = 's'
	number  token = '0'
	isTrue  token = 't'
	isFalse token = 'f'
	isNull  token = 'n'
)

// lexer reads a json text one token ahead.
type lexer struct {
	text string
	// start and at are where the current token begins and ends; last is where the one
	// before ended.
	start, at, last int
	token           token
	// str is the value of a string if decode is set. Only then are all escapes understood.
	str    string
	decode bool
}

func invalid(detail string, args ...any) error {
	return sqlerr.New("22P02", "invalid input syntax for type json").WithDetail(detail, args...)
}

// word is the current token as written.
func (l *lexer) word() string { return l.text[l.start:l.at] }

func (l *lexer) invalidToken() error { return invalid("Token \"%s\" is invalid.", l.word()) }

// next reads a token.
func (l *lexer) next() error {
	l.last = l.at
	for l.at < len(l.text) && strings.IndexByte(" \t\n\r", l.text[l.at]) >= 0 {
		l.at++
	}
	l.start = l.at
	if l.at == len(l.text) {
		l.token = end
		return nil
	}
	c := l.text[l.at]
	switch {
	case strings.IndexByte("{}[],:", c) >= 0:
		l.token = token(c)
		l.at++
		return nil
	case c == '"':
		l.token = text
		return l.string()
	case c == '-' || c >= '0' && c <= '9':
		l.token = number
		return l.number()
	}
	for l.at < len(l.text) && isWord(l.text[l.at]) {
		l.at++
	}
	switch l.word() {
	case "true":
		l.token = isTrue
	case "false":
		l.token = isFalse
	case "null":
		l.token = isNull
	case "":
		l.at++
		return l.invalidToken()
	default:
		return l.invalidToken()
	}
	return nil
}

func isWord(c byte) bool {
	return c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '_' || c >= utf8.RuneSelf
}

func (l *lexer) digits() bool {
	from := l.at
	for l.at < len(l.text) && l.text[l.at] >= '0' && l.text[l.at] <= '9' {
		l.at++
	}
	return l.at > from
}

func (l *lexer) accept(set string) bool {
	if l.at < len(l.text) && strings.IndexByte(set, l.text[l.at]) >= 0 {
		l.at++
		return true
	}
	return false
}

func (l *lexer) number() error {
	l.accept("-")
	ok := l.accept("0") || l.digits()
	if l.accept(".") {
		ok = l.digits() && ok
	}
	if l.accept("eE") {
		l.accept("+-")
		ok = l.digits() && ok
	}
	for l.at < len(l.text) && isWord(l.text[l.at]) {
		l.at++
		ok = false
	}
	if !ok {
		return l.invalidToken()
	}
	return nil
}

// string reads a string. high is the first half of a character that two escapes make.
func (l *lexer) string() error {
	var b strings.Builder
	high := rune(-1)
	for l.at++; ; l.at++ {
		if l.at >= len(l.text) {
			l.at = len(l.text)
			return l.invalidToken()
		}
		c := l.text[l.at]
		switch {
		case c == '\\':
			r, err := l.escape(&high)
			if err != nil {
				return err
			}
			if r >= 0 {
				b.WriteRune(r)
			}
			continue
		case c < ' ':
			return invalid("Character with value 0x%02x must be escaped.", c)
		case high >= 0:
			return noLowSurrogate()
		case c == '"':
			l.at++
			l.str = b.String()
			return nil
		}
		from := l.at
		for l.at+1 < len(l.text) && standsForItself(l.text[l.at+1]) {
			l.at++
		}
		if l.decode {
			b.WriteString(l.text[from : l.at+1])
		}
	}
}

func standsForItself(c byte) bool { return c >= ' ' && c != '"' && c != '\\' }

func noLowSurrogate() error { return invalid("Unicode low surrogate must follow a high surrogate.") }

// escape reads an escape up to its last byte. It gives -1 if no character is complete.
func (l *lexer) escape(high *rune) (rune, error) {
	l.at++
	if l.at == len(l.text) {
		return -1, l.invalidToken()
	}
	c := l.text[l.at]
	if c == 'u' {
		r, err := l.unicode()
		if err != nil || !l.decode {
			return -1, err
		}
		return join(r, high)
	}
	at := strings.IndexByte(`"\/bfnrt`, c)
	switch {
	case at < 0:
		_, size := utf8.DecodeRuneInString(l.text[l.at:])
		return -1, invalid("Escape sequence \"\\%s\" is invalid.", l.text[l.at:l.at+size])
	case !l.decode:
		return -1, nil
	case *high >= 0:
		return -1, noLowSurrogate()
	}
	return rune("\"\\/\b\f\n\r\t"[at]), nil
}

// unicode reads the four digits behind \u.
func (l *lexer) unicode() (rune, error) {
	r := rune(0)
	for range 4 {
		if l.at++; l.at >= len(l.text) {
			l.at = len(l.text)
			return 0, l.invalidToken()
		}
		digit := strings.IndexByte("0123456789abcdef", l.text[l.at]|0x20)
		if digit < 0 || l.text[l.at] < '0' {
			return 0, invalid("\"\\u\" must be followed by four hexadecimal digits.")
		}
		r = r<<4 | rune(digit)
	}
	return r, nil
}

// join puts the two halves of a character together.
func join(r rune, high *rune) (rune, error) {
	switch {
	case r >= 0xD800 && r < 0xDC00:
		if *high >= 0 {
			return -1, invalid("Unicode high surrogate must not follow a high surrogate.")
		}
		*high = r
		return -1, nil
	case utf16.IsSurrogate(r):
		if *high < 0 {
			return -1, noLowSurrogate()
		}
		r, *high = utf16.DecodeRune(*high, r), -1
		return r, nil
	case *high >= 0:
		return -1, noLowSurrogate()
	case r == 0:
		return -1, sqlerr.New("22P05", "unsupported Unicode escape sequence").WithDetail(`\u0000 cannot be converted to text.`)
	}
	return r, nil
}
