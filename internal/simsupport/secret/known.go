package secret

import (
	"regexp"
	"strings"
)

// Known has values that are known to be secrets, each with the name of its field, header or variable.
type Known map[string]string

// PasswordName is the name in Known of any password.
const PasswordName = "password"

// Add adds the forms of one secret. A value keeps the first of its names in the alphabet, unless it is a password.
func (k Known) Add(name string, values ...string) {
	if isPassword(name) {
		name = PasswordName
	}
	for _, value := range values {
		if old := k[value]; value != "" && old != PasswordName && (old == "" || name == PasswordName || name < old) {
			k[value] = name
		}
	}
}

// The lengths from which a known secret is recognized as a word, and as a part of a word.
const (
	minWordLength = 3
	// MinPartLength exceeds the length of most words that a test uses as a password.
	MinPartLength = 8
)

// segmentMark begins the results of AsSegment. No header can have that character.
const segmentMark = "\x01"

// AsSegment returns the entry for a secret that is recognized only as a whole segment of a path. A short
// token, such as that of /s/aB3x, can then be hidden without the rest of its path.
func AsSegment(value string) string { return segmentMark + value }

// IsSegment reports whether an entry is a result of AsSegment.
func IsSegment(entry string) bool { return strings.HasPrefix(entry, segmentMark) }

var (
	endsInSlash   = regexp.MustCompile(`(?i)(?:/|%2f)$`)
	continuesWord = regexp.MustCompile(`^\w`)
)

// isWholeSegment reports whether a word between two texts is a segment of a path, which may be escaped.
func isWholeSegment(before, after string) bool {
	return endsInSlash.MatchString(before[max(len(before)-len("%2f"), 0):]) && !continuesWord.MatchString(after)
}

// isEverydayWord accepts the two passwords that commands and reports have anyway, as in "npm test". To hide
// them there would give them away.
func isEverydayWord(value string) bool { return value == "password" || value == "test" }

// Find returns the places of the secrets in a command or in free text, in order.
func (k Known) Find(text string) (spans []Span) {
	for value, name := range k {
		if segment, ok := strings.CutPrefix(value, segmentMark); ok && segment != "" {
			spans = append(spans, occurrences(text, segment, name, isWholeSegment)...)
			continue
		}
		if len(value) < minWordLength || !strings.Contains(text, value) || isEverydayWord(value) || name != PasswordName && IsHarmless(value) {
			continue
		}
		counts := func(before, after string) bool { return len(value) >= MinPartLength || standsAlone(before, after) }
		spans = append(spans, occurrences(text, value, name, counts)...)
	}
	return joinOverlaps(spans)
}

// occurrences returns the places of a value in a text that count, given the texts before and after them.
func occurrences(text, value, name string, counts func(before, after string) bool) (spans []Span) {
	for to := 0; ; {
		i := strings.Index(text[to:], value)
		if i < 0 {
			return spans
		}
		from := to + i
		if to = from + len(value); counts(text[:from], text[to:]) {
			spans = append(spans, Span{from, to, name})
		}
	}
}

// standsAlone reports whether a word between two texts is no part of a name, a path or a flag.
func standsAlone(before, after string) bool {
	const delimiters = " \t\r\n\"'`=:,;&@()[]{}<>|\\"
	after = strings.TrimLeft(after, ".!?") // the end of a sentence
	return (before == "" || strings.Contains(delimiters, before[len(before)-1:])) && (after == "" || strings.Contains(delimiters, after[:1]))
}

// Hide replaces what Find returns.
func (k Known) Hide(text string) string { return hideSpans(text, k.Find(text)) }
