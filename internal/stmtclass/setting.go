package stmtclass

import "iter"

// Commands returns the commands of a text in the default syntax; see [First].
func Commands(sql string) iter.Seq[string] {
	return func(yield func(string) bool) {
		for rest := sql; ; {
			start, end := First(rest, false)
			if start == end || rest[start] != ';' && !yield(rest[start:end]) {
				return
			}
			rest = rest[end:]
		}
	}
}

// IsSetting reports whether a text is one command that changes settings of the session and does
// nothing else, so that it may run any number of times. That is SET, RESET, CockroachDB's USE, or
// a SELECT of calls of set_config whose arguments are constants or parameters.
func IsSetting(command string) bool {
	if info := Classify(command); info.Commands != 1 || info.Dirt != DirtSetting || info.Ambiguous || info.Malformed {
		return false
	}
	l := lexer{text: command}
	verb := l.next()
	return l.isOne(verb, "set", "reset", "use") || l.isOne(verb, "select") && l.onlyCallsSetConfig()
}

// OnlySets reports whether all commands of a text are settings, and at least one isn't RESET.
func OnlySets(sql string) (sets bool) {
	for command := range Commands(sql) {
		if !IsSetting(command) {
			return false
		}
		l := lexer{text: command}
		sets = sets || !l.isOne(l.next(), "reset")
	}
	return sets
}

// onlyCallsSetConfig reads the rest of a command after SELECT.
func (l *lexer) onlyCallsSetConfig() bool {
	for {
		name := l.next()
		if l.isOne(name, "pg_catalog") && l.next().kind == tokenDot {
			name = l.next()
		}
		if !l.isOne(name, "set_config") || l.next().kind != tokenOpen {
			return false
		}
		for _, end := range [...]tokenKind{tokenComma, tokenComma, tokenClose} {
			if !l.isConstantBefore(end) {
				return false
			}
		}
		after := l.next()
		if l.isOne(after, "as") {
			l.next() // the column's name
			after = l.next()
		}
		if after.kind != tokenComma {
			return after.kind == tokenEnd || after.kind == tokenSemi
		}
	}
}

// isConstantBefore reads a constant or a parameter and the token after it, which must be end. A
// cast to a type of the application could call its functions, so only set_config's own types pass.
func (l *lexer) isConstantBefore(end tokenKind) bool {
	t := l.next()
	if t.kind != tokenString && t.kind != tokenNumber && t.kind != tokenParam && !l.isOne(t, "true", "false", "null") {
		return false
	}
	t = l.next()
	if t.kind == tokenCast && l.isOne(l.next(), "text", "bool", "boolean") {
		t = l.next()
	}
	return t.kind == end
}
