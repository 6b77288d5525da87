package shellword

import (
	"fmt"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

var plainWord = regexp.MustCompile(`^[\w@%+:,./-][\w@%+=:,./-]*$`)

// Quote quotes a word for a POSIX shell, on one line and without control characters. The shell
// drops line breaks at the end of such a word.
func Quote(word string) string {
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
