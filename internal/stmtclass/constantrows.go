package stmtclass

import "strings"

// An ORM may send thousands of rows as literals. They say nothing about the statement, and to read them
// token by token would cost more than to send them.

// followsRowOfInsert reports whether a comma at this place may separate two rows of an INSERT.
func (c *classifier) followsRowOfInsert() bool {
	return c.cmd.verb == kwInsert && c.cmd.query && c.depth == 0 && c.last[0].kind == tokenClose
}

// skipConstantRows is called after a comma. If rows of constants follow, it moves to the last of them. So
// the tokens around the rows keep their neighbours.
func (l *lexer) skipConstantRows() {
	for start := l.pos; ; {
		end, ok := endOfConstantRow(l.text, start)
		if !ok {
			return
		}
		l.pos = start
		if end == len(l.text) || l.text[end] != ',' {
			return
		}
		start = end + 1
	}
}

// endOfConstantRow returns the position after a row such as (1, 'a', NULL) that begins at i, or after spaces
// there. It accepts only what is read alike in every Syntax.
func endOfConstantRow(text string, i int) (end int, ok bool) {
	for i < len(text) && isSpace(text[i]) {
		i++
	}
	if i == len(text) || text[i] != '(' {
		return 0, false
	}
	for i++; i < len(text); i++ {
		switch c := text[i]; {
		case isDigit(c), c == ',', c == ' ', c == '.':
		case c == '\'':
			for i++; i < len(text) && !endsPlainString[text[i]]; {
				i++
			}
			if i == len(text) || text[i] != '\'' {
				return 0, false
			}
		case c == ')':
			return i + 1, true
		case c == '-' && i+1 < len(text) && isDigit(text[i+1]):
		default:
			size := constantWordSize(text[i:])
			if size == 0 {
				return 0, false
			}
			i += size - 1
		}
	}
	return 0, false
}

// endsPlainString has the quote, and the bytes that need the lexer's own rules. It never changes.
var endsPlainString = [256]bool{'\'': true, '\\': true, 0: true}

// constantWordSize returns the length of the NULL, TRUE, FALSE or DEFAULT with which text begins, or 0.
func constantWordSize(text string) int {
	size := 0
	for size < len(text) && isWordPart(text[size]) {
		size++
	}
	for _, word := range [...]string{"null", "true", "false", "default"} {
		if size == len(word) && strings.EqualFold(text[:size], word) {
			return size
		}
	}
	return 0
}
