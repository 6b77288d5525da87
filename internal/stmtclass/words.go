package stmtclass

import (
	"slices"
	"strings"
)

// Some facts don't depend on the structure of a command, only on its words. The body of a DO block
// or a function is in a language that the lexer doesn't know, and may build SQL from strings. There
// every whole word counts, also in the body's strings and comments.

// Mentions reports whether a text has a name as a whole word outside its comments, in any case of
// letters. A word in a string counts, since set_config takes the name of a setting that way.
func Mentions(sql, name string) bool {
	if strings.IndexByte(sql, '\\') >= 0 { // where the comments are depends on the Syntax
		return hasWord(sql, name)
	}
	l := lexer{text: sql}
	for t := l.next(); t.kind != tokenEnd; t = l.next() {
		if t.kind == tokenInvalid {
			return hasWord(sql[t.start:], name)
		}
		if t.end-t.start >= len(name) && hasWord(sql[t.start:t.end], name) {
			return true
		}
	}
	return false
}

// HasAsOfSystemTime reports whether a text has CockroachDB's clause AS OF SYSTEM TIME. Strings, quoted
// names and comments don't count.
func HasAsOfSystemTime(sql string) bool {
	clause := [...]string{"as", "of", "system", "time"}
	var last [len(clause)]string
	l := lexer{text: sql}
	for t := l.next(); t.kind != tokenEnd && t.kind != tokenInvalid; t = l.next() {
		copy(last[:], last[1:])
		last[len(last)-1] = sql[t.start:t.end]
		if slices.EqualFunc(last[:], clause[:], strings.EqualFold) {
			return true
		}
	}
	return false
}

// IsReadOnlySetting reports whether a name is that of a setting that makes transactions read-only.
func IsReadOnlySetting(name string) bool {
	return strings.EqualFold(name, "transaction_read_only") || strings.EqualFold(name, "default_transaction_read_only")
}

func isIsolationSetting(name string) bool {
	return strings.EqualFold(name, "transaction_isolation") || strings.EqualFold(name, "default_transaction_isolation")
}

func hasWord(text, want string) bool {
	for word, rest := cutWord(text); word != ""; word, rest = cutWord(rest) {
		if strings.EqualFold(word, want) {
			return true
		}
	}
	return false
}

// cutWord returns the first word of a text in any language, and what follows it. word is "" if the
// text has none. A dollar sign is no part of a word, because it may belong to a quote.
func cutWord(text string) (word, rest string) {
	inWord := func(i int) bool { return isWordPart(text[i]) && text[i] != '$' }
	start := 0
	for start < len(text) && !inWord(start) {
		start++
	}
	end := start
	for end < len(text) && inWord(end) {
		end++
	}
	return text[start:end], text[end:]
}

// readBody handles a string in DO or CREATE FUNCTION.
func (c *classifier) readBody(body string) {
	var buf [longestFunction]byte
	var modes modeReader
	for word, rest := cutWord(body); word != ""; word, rest = cutWord(rest) {
		if len(word) > longestFunction {
			continue
		}
		name := fold(buf[:0], word)
		c.info.UsesSequenceState = c.info.UsesSequenceState || sequenceStateFunction(name)
		if c.cmd.verb != kwDo {
			continue // the rest matters only where the function is called
		}
		modes.take(word, &c.info)
		if advisoryFunction(name) && generatedVolatility(name) == volatile {
			c.noteServerLocal(name)
		}
	}
}

// setsModes reports whether the command that just ended is one that can set a transaction's modes.
func (cmd *command) setsModes() bool {
	switch cmd.verb {
	case kwSet, kwReset, kwBegin, kwStart:
		return true
	default:
		return cmd.dirt&DirtSetting != 0 || cmd.local
	}
}

// readModes reads the command that just ended again, for the modes that it sets.
func (c *classifier) readModes() {
	l := c.lex
	l.text, l.pos = l.text[:c.last[0].end], c.cmd.first.start
	modes := modeReader{nameHidden: c.info.ConfiguresAny}
	for t := l.next(); t.kind != tokenEnd && t.kind != tokenInvalid; t = l.next() {
		text := l.text[t.start:t.end]
		if t.kind != tokenString && t.kind != tokenQuoted {
			modes.take(text, &c.info)
			continue
		}
		for word, rest := cutWord(text); word != ""; word, rest = cutWord(rest) {
			modes.previous = "" // keywords in quotes are none
			modes.take(word, &c.info)
		}
	}
}

// modeReader finds the modes of a transaction in the words of one command.
type modeReader struct {
	previous string
	// nameHidden is set if the command computes the name of a setting. Any word may be a part of it.
	nameHidden bool
	// namesIsolation is set once the command has named a setting of the isolation level.
	namesIsolation bool
}

func (m *modeReader) take(word string, info *Info) {
	switch {
	case strings.EqualFold(word, "serializable"):
		isLevel := strings.EqualFold(m.previous, "level") || m.namesIsolation || m.nameHidden
		info.Serializable = info.Serializable || isLevel
	case isIsolationSetting(word):
		m.namesIsolation = true
	case m.isAccessMode(word), IsReadOnlySetting(word), m.nameHidden && endsWithOnly(word):
		info.SetsReadOnly = true
	}
	m.previous = word
}

// isAccessMode reports whether a word completes READ ONLY, READ WRITE, or CockroachDB's AS OF SYSTEM
// TIME, which implies READ ONLY.
func (m *modeReader) isAccessMode(word string) bool {
	if strings.EqualFold(m.previous, "system") {
		return strings.EqualFold(word, "time")
	}
	return strings.EqualFold(m.previous, "read") && (strings.EqualFold(word, "only") || strings.EqualFold(word, "write"))
}

func endsWithOnly(word string) bool {
	const only = "only"
	return strings.EqualFold(word[max(0, len(word)-len(only)):], only)
}
