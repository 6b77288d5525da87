package stmtclass

// Lexeme is the coarse kind of a token, for callers that hash or display a text.
type Lexeme uint8

const (
	// Blank is white space and comments.
	Blank Lexeme = iota
	// Name is a keyword or an identifier, with or without quotes.
	Name
	// Literal is a string or a number.
	Literal
	// Symbol is a parameter, punctuation or a character of an operator.
	Symbol
)

// Scan returns the kind and the length of the first token of sql, in the default syntax. The
// length is 0 only if sql is empty. A comment without an end is Blank, and a quote without an end
// is a Literal; both reach to the end of sql.
//
// The module cluster/otel calls Scan, and may be built with a newer version of this module. So
// the signature and the constants must not change.
func Scan(sql string) (kind Lexeme, size int) {
	l := lexer{text: sql}
	if !l.skipSpace() {
		return Blank, len(sql)
	}
	if l.pos > 0 || sql == "" {
		return Blank, l.pos
	}
	switch l.scan(sql[0]) {
	case tokenInvalid:
		return Literal, len(sql)
	case tokenNumber:
		for isWordPart(l.peek(0)) && l.peek(0) != '$' { // as in 0xff and 1_000
			l.pos++
		}
		return Literal, l.pos
	case tokenString:
		return Literal, l.pos
	case tokenWord, tokenQuoted:
		return Name, l.pos
	default:
		return Symbol, l.pos
	}
}
