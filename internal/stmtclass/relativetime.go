package stmtclass

import (
	"slices"
	"strings"
)

// MayHaveRelativeTime reports whether a text may have a literal such as 'now' or 'today 12:00', whose value
// the server fixes when it parses the text. Like PostgreSQL's parser of times, it takes each run of letters
// for a word, so the function now() counts too. It misses a word that is spelled with escapes, or
// continued on the next line.
func MayHaveRelativeTime(sql string) bool {
	start := 0
	for end := range len(sql) + 1 {
		if end < len(sql) && (sql[end]|0x20)-'a' < 26 {
			continue
		}
		if word := sql[start:end]; len(word) >= len("now") && isRelativeTime(word) {
			return true
		}
		start = end + 1
	}
	return false
}

func isRelativeTime(word string) bool {
	return slices.ContainsFunc([]string{"now", "today", "tomorrow", "yesterday"}, func(name string) bool {
		return len(word) == len(name) && strings.EqualFold(word, name)
	})
}
