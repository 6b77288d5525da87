package stmtclass

import "strings"

// First finds the first command of a script: it is script[start:end], without the comments before
// it and with its semicolon. A semicolon in parentheses or in BEGIN ATOMIC … END doesn't end it. A
// backslash command of psql ends with its line, and a command with an open quote or comment ends
// with the script. If the script has no command, start and end are equal. backslashEscapes is true if
// standard_conforming_strings is off.
func First(script string, backslashEscapes bool) (start, end int) {
	l := lexer{text: script, backslashEscapes: backslashEscapes}
	t := l.next()
	start = t.start
	if strings.HasPrefix(script[start:], `\`) {
		l.skipLine()
		return start, l.pos
	}
	parentheses, blocks := 0, 0
	for previous := (token{}); t.kind != tokenEnd && t.kind != tokenInvalid; previous, t = t, l.next() {
		switch {
		case t.kind == tokenSemi && parentheses <= 0 && blocks == 0:
			return start, t.end
		case t.kind == tokenOpen:
			parentheses++
		case t.kind == tokenClose:
			parentheses--
		case previous.kind == tokenDot || l.isOne(previous, "as"): // a name, also if it is a keyword
		case l.isOne(t, "atomic") && l.isOne(previous, "begin"), blocks > 0 && l.isOne(t, "case"):
			blocks++
		case blocks > 0 && l.isOne(t, "end"):
			blocks--
		}
	}
	return start, len(script)
}

// OnlyReadsAfterFirst reports whether each command of a text but the first is a read that leaves no session state.
func (v Version) OnlyReadsAfterFirst(sql string) bool {
	isFirst := true
	for command := range Commands(sql) {
		if info := v.Classify(command); !isFirst && (info.Class != Read || info.Dirties(true)) {
			return false
		}
		isFirst = false
	}
	return true
}

// MentionsDblinkExec reports whether a text names that function outside its comments. It is cheap enough for
// every statement.
func MentionsDblinkExec(sql string) bool {
	mayMention := strings.Contains(sql, "link_") || strings.Contains(sql, "LINK_")
	return mayMention && Mentions(sql, "dblink_exec")
}
