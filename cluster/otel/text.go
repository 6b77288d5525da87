package otel

import (
	"strings"
)

// maxTextBytes bounds a text in a span. A bulk INSERT can have megabytes.
const maxTextBytes = 4096

// clip returns a text that exporters accept: bounded, and valid UTF-8.
func clip(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), maxTextBytes)], "")
}

// sanitize replaces each literal by ?, and comments and white space by one space.
func sanitize(sql string) string {
	var b strings.Builder
	for space := false; sql != "" && b.Len() < maxTextBytes; {
		shown, size := nextToken(sql)
		if shown != "" && space && b.Len() > 0 {
			b.WriteByte(' ')
		}
		b.WriteString(shown)
		sql, space = sql[size:], shown == ""
	}
	return clip(b.String())
}

// nextToken returns what may be shown of the first token of s, and the token's length.
// A token without an end reaches to the end of the text.
func nextToken(s string) (shown string, size int) {
	switch c := s[0]; {
	case c <= ' ':
		return "", 1
	case strings.HasPrefix(s, "--"):
		return "", skip(s, 2, func(c byte) bool { return c != '\n' && c != '\r' })
	case strings.HasPrefix(s, "/*"):
		return "", commentEnd(s)
	case c == '\'':
		return "?", stringEnd(s)
	case c == '"':
		size = after(s, 1, `"`)
	case c == '$':
		size = skip(s, 1, isWordByte)
		if size < len(s) && s[size] == '$' {
			return "?", after(s, size+1, s[:size+1])
		}
	case '0' <= c && c <= '9':
		return "?", skip(s, 1, func(c byte) bool { return isWordByte(c) || c == '.' })
	case isWordByte(c):
		size = skip(s, 1, func(c byte) bool { return isWordByte(c) || c == '$' })
	default:
		size = 1
	}
	return s[:size], size
}

func isWordByte(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '_' || c >= 0x80
}

// skip returns the first position from i on whose byte doesn't match.
func skip(s string, i int, match func(byte) bool) int {
	for i < len(s) && match(s[i]) {
		i++
	}
	return i
}

// after returns the position after the first end from i on.
func after(s string, i int, end string) int {
	_, rest, _ := strings.Cut(s[i:], end)
	return len(s) - len(rest)
}

// stringEnd returns the length of a quoted string. Whether \' ends it can depend on the
// server's settings, so all that follows counts as a part of it.
func stringEnd(s string) int {
	end := 0
	for end < len(s) && s[end] == '\'' {
		if end = after(s, end+1, "'"); strings.HasSuffix(s[:end], `\'`) {
			return len(s)
		}
	}
	return end
}

// commentEnd returns the length of a block comment, which may contain others.
func commentEnd(s string) int {
	depth := 0
	for i := 0; i+1 < len(s); i++ {
		switch s[i : i+2] {
		case "/*":
			depth, i = depth+1, i+1
		case "*/":
			if depth, i = depth-1, i+1; depth == 0 {
				return i + 1
			}
		}
	}
	return len(s)
}

// commands are the words that PostgreSQL's statements begin with, the frequent ones first.
const commands = "SELECT INSERT UPDATE DELETE WITH ABORT ALTER ANALYZE BEGIN CALL CHECKPOINT CLOSE CLUSTER COMMENT " +
	"COMMIT COPY CREATE DEALLOCATE DECLARE DISCARD DO DROP END EXECUTE EXPLAIN FETCH GRANT IMPORT LISTEN LOAD LOCK " +
	"MERGE MOVE NOTIFY PREPARE REASSIGN REFRESH REINDEX RELEASE RESET REVOKE ROLLBACK SAVEPOINT SECURITY SET SHOW " +
	"START TABLE TRUNCATE UNLISTEN UPSERT VACUUM VALUES"

// operationOf returns the first word of a text if that is a command, so that wrong texts
// can't multiply the series of a metric.
func operationOf(sql string) string {
	word := ""
	for size := 0; sql != "" && (word == "" || word == "("); sql = sql[size:] {
		word, size = nextToken(sql)
	}
	for command := range strings.SplitSeq(commands, " ") {
		if strings.EqualFold(command, word) {
			return command
		}
	}
	return ""
}

// tableOf returns the first table outside parentheses that a sanitized text reads or
// changes, or "".
func tableOf(text string) string {
	switch operationOf(text) {
	case "SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "UPSERT", "COPY":
	default:
		return ""
	}
	for depth, previous := 0, ""; text != ""; {
		word, size := nextToken(text)
		text, word = text[size:], strings.ToLower(word)
		switch word {
		case "":
			continue
		case "(":
			depth++
		case ")":
			depth--
		case "from", "into", "update", "copy":
			if depth == 0 && previous != "distinct" {
				return leadingName(strings.TrimSpace(text))
			}
		}
		previous = word
	}
	return ""
}

// leadingName returns the qualified name that a sanitized text begins with, after ONLY.
func leadingName(text string) string {
	end := 0
	for end < len(text) && (isWordByte(text[end]) || text[end] == '"' || text[end] == '.') {
		_, size := nextToken(text[end:])
		end += size
	}
	if strings.EqualFold(text[:end], "only") {
		return leadingName(strings.TrimSpace(text[end:]))
	}
	return text[:end]
}
