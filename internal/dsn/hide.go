package dsn

import (
	"net/url"
	"regexp"
	"strings"
	"unicode"
	"unicode/utf8"
)

// HidePassword replaces the password of the URL server in a text that a program has printed: in that
// URL, or alone, as in an environment. A short password is replaced only as a whole word. One that is
// also the user's name is replaced only where it is a value, because a hidden name would give it away.
func HidePassword(server, text string) string {
	u, err := url.Parse(server)
	if err != nil {
		return text
	}
	password, _ := u.User.Password()
	if password == "" {
		return text
	}
	_, escaped, _ := strings.Cut(u.User.String(), ":")
	text = strings.ReplaceAll(text, ":"+escaped+"@", ":xxxxx@")
	switch {
	case password == u.User.Username():
	case len(password) >= 8:
		return strings.ReplaceAll(text, password, "xxxxx")
	default:
		text = hideWord(hideWord(text, password), escaped)
	}
	return regexp.MustCompile(`(?i)(pass\w*["']?\s*[=:]\s*["']?)`+regexp.QuoteMeta(strings.ToValidUTF8(password, ""))).ReplaceAllString(text, "${1}xxxxx")
}

// hideWord replaces a word wherever it doesn't continue another one.
func hideWord(text, word string) string {
	var b strings.Builder
	copied := 0
	for from := 0; ; {
		i := strings.Index(text[from:], word)
		if i < 0 {
			return b.String() + text[copied:]
		}
		start, end := from+i, from+i+len(word)
		if joins(text[:start], word) || joins(word, text[end:]) {
			from = start + 1
			continue
		}
		b.WriteString(text[copied:start] + "xxxxx")
		copied, from = end, end
	}
}

// joins reports whether one word spans the end of a text and the beginning of the next.
func joins(before, after string) bool {
	isOfWord := func(r rune, _ int) bool { return r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r) }
	return isOfWord(utf8.DecodeLastRuneInString(before)) && isOfWord(utf8.DecodeRuneInString(after))
}
