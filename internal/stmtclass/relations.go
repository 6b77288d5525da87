package stmtclass

// TempRelation returns the name of the temporary table, view or sequence that one command creates
// with the word TEMP, or "". The name is in lower case.
func TempRelation(command string) string {
	l := lexer{text: command}
	for t := l.next(); t.kind != tokenEnd && t.kind != tokenInvalid; t = l.next() {
		if l.isOne(t, "create", "replace", "global", "local", "into") && l.skipWord("temp", "temporary") {
			l.skipWord("table", "view", "sequence")
			return l.relationName()
		}
	}
	return ""
}

// ChangedRelations returns the tables, views or sequences that one command alters, drops or
// indexes, in lower case. It returns nil for any other command.
func ChangedRelations(command string) []string {
	l := lexer{text: command}
	if l.skipWord("create") {
		l.skipWord("unique")
		if l.skipWord("index") && l.follows("on") {
			return []string{l.relationName()}
		}
		return nil
	}
	if !l.skipWord("alter", "drop") || !l.skipWord("table", "view", "sequence") {
		return nil
	}
	names := []string{l.relationName()}
	for l.next().kind == tokenComma {
		names = append(names, l.relationName())
	}
	return names
}

// skipWord reads the next token if it is one of some words, and reports whether it is.
func (l *lexer) skipWord(words ...string) bool {
	found := l.isOne(l.peekToken(), words...)
	if found {
		l.next()
	}
	return found
}

// relationName reads a name, which may follow IF [NOT] EXISTS and ONLY. It returns "" if there is none.
func (l *lexer) relationName() string {
	for _, word := range [...]string{"if", "not", "exists", "only"} {
		l.skipWord(word)
	}
	if name, ok := l.parameterName(l.next()); ok {
		return name
	}
	return ""
}
