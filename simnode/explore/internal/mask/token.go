package mask

import (
	"regexp"
	"strings"
)

// kind is that of a token.
type kind uint8

const (
	other kind = iota // punctuation and blanks
	word
	number
	instant // a date, a time or a duration
	uuid
	id // a number in a Range
)

type token struct {
	kind kind
	text string
	// sequence is the number, from 1, of the Range of an id.
	sequence int
}

func (t token) isDuration() bool { return t.kind == instant && !strings.ContainsAny(t.text, "-/:") }

var (
	uuidToken    = regexp.MustCompile(`^(?i)[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}`)
	instantToken = regexp.MustCompile(`^(?:(?:\d{4}[-/]\d\d[-/]\d\d(?:[T ]\d\d:\d\d(?::\d\d)?)?|\d+:\d\d:\d\d)` +
		`(?:\.\d+)?(?:Z|[+-]\d\d(?::?\d\d)?| [+-]\d{4})?(?: m=[+-][\d.]+)?|(?:\d+(?:\.\d+)?(?:ns|[µu]s|ms|s|m|h))+\b)`)
	numberToken  = regexp.MustCompile(`^\d+(?:\.\d+)?(?:e[+-]\d+)?\b`)
	loopbackPort = regexp.MustCompile(`(127\.0\.0\.1(?::|%3[Aa]))\d+`)
)

func digit(c byte) bool { return c >= '0' && c <= '9' }

func hasDigit(text string) bool { return strings.ContainsAny(text, "0123456789") }

func alphanumeric(c byte) bool { return digit(c) || c|0x20 >= 'a' && c|0x20 <= 'z' || c >= 0x80 }

// withoutPorts removes the ports from addresses on the loopback. The ports of stubs, services and
// copies are the same in most runs, so they can't be learned, but differ between parallel jobs.
func withoutPorts(text string) string {
	if !strings.Contains(text, "127.0.0.1") {
		return text
	}
	return loopbackPort.ReplaceAllString(text, "$1")
}

// scan splits a text into tokens. It returns no IDs: see splitID.
func scan(text string) (tokens []token) {
	for text != "" {
		t := firstToken(text)
		text = text[len(t.text):]
		if t.kind == number && endsWithSign(tokens) { // the sign of a random number varies too
			last := &tokens[len(tokens)-1]
			t.text, last.text = "-"+t.text, strings.TrimSuffix(last.text, "-")
			if last.text == "" {
				tokens = tokens[:len(tokens)-1]
			}
		}
		tokens = append(tokens, t)
	}
	return tokens
}

// endsWithSign reports whether some tokens end with a minus sign, as opposed to the hyphen in PO-17.
func endsWithSign(tokens []token) bool {
	if len(tokens) == 0 {
		return false
	}
	before, ok := strings.CutSuffix(tokens[len(tokens)-1].text, "-")
	if before == "" {
		return ok && len(tokens) == 1
	}
	return ok && strings.ContainsAny(before[len(before)-1:], " \t:=,([\"'")
}

func firstToken(text string) token {
	n, digits := 0, 0
	for ; n < len(text) && alphanumeric(text[n]) == alphanumeric(text[0]); n++ {
		if digit(text[n]) {
			digits++
		}
	}
	next := byte(' ')
	if n < len(text) {
		next = text[n]
	}
	switch {
	case !alphanumeric(text[0]):
		return token{kind: other, text: text[:n]}
	case n == 8 && next == '-' && uuidToken.MatchString(text):
		return token{kind: uuid, text: text[:36]}
	case !digit(text[0]):
		return token{kind: word, text: text[:n]}
	case digits == n && !strings.ContainsRune("-/:.", rune(next)):
		return token{kind: number, text: text[:n]}
	}
	if m := instantToken.FindString(text); m != "" {
		return token{kind: instant, text: m}
	}
	if m := numberToken.FindString(text); m != "" {
		return token{kind: number, text: m}
	}
	if digits == n {
		return token{kind: number, text: text[:n]}
	}
	return token{kind: word, text: text[:n]}
}
