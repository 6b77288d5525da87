package shellword

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

var plainWord = regexp.MustCompile(`^[\w@%+:,./-][\w@%+=:,./-]*$`)

// lineBreak expands to a line break, with which the default value of IFS ends. A command substitution
// drops the line breaks at its end, and dash has no $'\n'.
const lineBreak = `"${IFS#??}"`

// Quote quotes a word for a POSIX shell, on one line and without control characters.
func Quote(word string) string {
	if body := strings.TrimRight(word, "\n"); body != word {
		return Quote(body) + strings.Repeat(lineBreak, len(word)-len(body))
	}
	if plainWord.MatchString(word) {
		return word
	}
	if utf8.ValidString(word) && !strings.ContainsFunc(word, isControl) {
		if strings.Contains(word, "'") && !strings.ContainsAny(word, "\"$`\\!") {
			return `"` + word + `"`
		}
		return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
	}
	var escaped strings.Builder
	for _, c := range []byte(word) {
		switch {
		case c == '\n':
			escaped.WriteString(`\n`)
		case c < ' ' || c > '~' || c == '\\' || c == '\'':
			fmt.Fprintf(&escaped, `\0%03o`, c)
		default:
			escaped.WriteByte(c)
		}
	}
	return `"$(printf %b '` + escaped.String() + `')"`
}

func isControl(r rune) bool {
	return unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}
