package otel

import (
	"slices"
	"strings"
)

// maxScanBytes bounds the part of a command that is summarised. A bulk INSERT can have megabytes.
const maxScanBytes = 64 << 10

// scanner finds the operations of one command, and their targets, in the order of the text.
// It follows the nesting and a few keywords, and accepts any text.
type scanner struct {
	rest  string // rest is the text after next.
	limit int    // limit ends the scan when rest is shorter.

	previous, current, next token
	levels                  []level // levels has the command, then each open parenthesis or bracket.

	// operation is the command's own operation. After WITH it is that of the main statement.
	operation string
	// summary holds the operations and the targets, separated by spaces.
	summary strings.Builder
}

// token is a keyword, a qualified name, or any other token. The zero value is the end of the text.
type token struct {
	text    string // text is the token as written, or ? for a literal.
	keyword string // keyword is text in upper case.
}

// level is the state of one level of nesting.
type level struct {
	// operation is the latest operation at this level, or "".
	operation string
	// holdsStatement is set if any statement may stand here, as in a common table expression.
	// Elsewhere only a subquery may, and words like UPDATE are names.
	holdsStatement bool
	// isMain is set outside the common table expressions and the subqueries.
	isMain bool
	// inFromList is set while a comma introduces another target.
	inFromList bool
	// expectsTarget is set if the next name is a target.
	expectsTarget bool
}

func newScanner(sql string) *scanner {
	s := &scanner{rest: sql, limit: len(sql) - maxScanBytes, levels: []level{{holdsStatement: true, isMain: true}}}
	s.advance()
	return s
}

// advance moves to the next token, and reports whether there is one.
func (s *scanner) advance() bool {
	s.previous, s.current, s.next = s.current, s.next, token{}
	for s.next.text == "" && s.rest != "" && len(s.rest) >= s.limit {
		text, size := nextToken(s.rest)
		if isName(text) {
			size = qualifiedNameEnd(s.rest)
			text = s.rest[:size]
		}
		s.next, s.rest = token{text, strings.ToUpper(text)}, s.rest[size:]
	}
	return s.current.text != ""
}

// step handles the current token.
func (s *scanner) step() {
	lv := &s.levels[len(s.levels)-1]
	switch word := s.current.keyword; {
	case word == "(" || word == "[":
		s.openLevel(lv)
	case word == ")" || word == "]":
		s.levels = s.levels[:max(1, len(s.levels)-1)]
	case s.previous.keyword == "AS": // an alias may be any keyword
	case s.isOperation(lv):
		s.beginOperation(lv)
	case lv.expectsTarget:
		s.readTarget(lv)
	default:
		s.readClause(lv)
	}
}

func (s *scanner) openLevel(outer *level) {
	inner := level{expectsTarget: outer.expectsTarget}
	outer.expectsTarget = false
	switch previous := s.previous.keyword; {
	case previous == "AS" || previous == "MATERIALIZED" || previous == "COPY" && outer.operation == "COPY":
		inner = level{holdsStatement: true}
	case outer.holdsStatement && outer.operation == "" && !isName(previous): // a statement in parentheses
		inner = level{holdsStatement: true, isMain: outer.isMain}
	}
	s.levels = append(s.levels, inner)
}

// isOperation reports whether the current token begins a statement or a subquery.
func (s *scanner) isOperation(lv *level) bool {
	switch s.current.keyword {
	case "SELECT": // a reserved word
		return true
	case "TABLE": // a reserved word, but also a part of SELECT INTO
		return !slices.Contains([]string{"INTO", "TEMP", "TEMPORARY", "UNLOGGED"}, s.previous.keyword)
	case "INSERT", "UPDATE", "DELETE", "MERGE", "UPSERT", "COPY", "VALUES":
		namesCTE := slices.Contains([]string{"WITH", "RECURSIVE", ","}, s.previous.keyword)
		return lv.holdsStatement && lv.operation == "" && !namesCTE
	default:
		return false
	}
}

func (s *scanner) beginOperation(lv *level) {
	operation := s.current.keyword
	s.add(operation)
	if lv.isMain && s.operation == "" {
		s.operation = operation
	}
	lv.operation, lv.inFromList = operation, false
	lv.expectsTarget = operation != "SELECT" && operation != "VALUES"
}

// readTarget handles a token where a target is expected.
func (s *scanner) readTarget(lv *level) {
	switch word := s.current.keyword; {
	case word == "INTO", word == "FROM", word == "ONLY", word == "LATERAL", word == "ROWS" && s.next.keyword == "FROM":
		return // the target follows
	case word == "WITH", word == "VALUES" && s.next.keyword == "(": // a subquery
	case isName(word):
		s.add(s.current.text)
	}
	lv.expectsTarget = false
}

// readClause handles the keywords that begin, continue or end a list of targets.
func (s *scanner) readClause(lv *level) {
	switch operation := lv.operation; s.current.keyword {
	case "FROM":
		if (operation == "SELECT" || operation == "UPDATE") && s.previous.keyword != "DISTINCT" {
			lv.inFromList, lv.expectsTarget = true, true
		}
	case "USING":
		if (operation == "DELETE" || operation == "MERGE") && s.next.keyword != "(" {
			lv.inFromList, lv.expectsTarget = operation == "DELETE", true
		}
	case "JOIN":
		lv.expectsTarget = true
	case ",":
		lv.expectsTarget = lv.inFromList
	case "WHERE", "GROUP", "HAVING", "WINDOW", "ORDER", "LIMIT", "OFFSET", "FETCH", "FOR",
		"UNION", "INTERSECT", "EXCEPT", "DO", "RETURNING":
		lv.inFromList = false
	}
}

func (s *scanner) add(word string) {
	if s.summary.Len() > 0 {
		s.summary.WriteByte(' ')
	}
	s.summary.WriteString(word)
}

// qualifiedNameEnd returns the length of the name, with its qualifiers, that s begins with.
func qualifiedNameEnd(s string) int {
	_, end := nextToken(s)
	for strings.HasPrefix(s[end:], ".") && isName(s[end+1:]) {
		_, size := nextToken(s[end+1:])
		end += 1 + size
	}
	return end
}
