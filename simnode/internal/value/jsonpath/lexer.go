package jsonpath

import (
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// kind is what a token is: an operator's text, a keyword, or one of these.
type kind string

const (
	atEnd      kind = "end"
	identifier kind = "identifier"
	quoted     kind = "string"
	variable   kind = "variable"
	integer    kind = "integer"
	numeric    kind = "numeric"
)

// token is a lexeme. near is what an error message shows of it: nothing for one that the
// end of the text, or an operator, has ended.
type token struct {
	kind
	str, near string
}

type lexer struct {
	text string
	at   int
}

const special = "?%$.[]{}()|&!=<>@#,*:-+/"

const blanks = " \t\n\r\f"

// isOther reports whether a byte can be a part of a name.
func isOther(c byte) bool {
	return strings.IndexByte(special, c) < 0 && strings.IndexByte(blanks, c) < 0 && c != '\\' && c != '"'
}

func syntaxError(what, near string) *sqlerr.Error {
	if near == "" {
		return sqlerr.New("42601", "%s at end of jsonpath input", what)
	}
	return sqlerr.New("42601", "%s at or near \"%s\" of jsonpath input", what, near)
}

func (l *lexer) peek(s string) bool { return strings.HasPrefix(l.text[l.at:], s) }

func (l *lexer) skip(ok func(c byte) bool) string {
	from := l.at
	for l.at < len(l.text) && ok(l.text[l.at]) {
		l.at++
	}
	return l.text[from:l.at]
}

func isBlank(c byte) bool { return strings.IndexByte(blanks, c) >= 0 }

func isDigit(c byte) bool { return c >= '0' && c <= '9' }

func isHex(c byte) bool { return isDigit(c) || c|0x20 >= 'a' && c|0x20 <= 'f' }

// next reads a token.
func (l *lexer) next() (token, error) {
	for {
		l.skip(isBlank)
		if !l.peek("/*") {
			break
		}
		n := strings.Index(l.text[l.at+2:], "*/")
		if n < 0 {
			return token{}, syntaxError("unexpected end of comment", "")
		}
		l.at += n + 4
	}
	if l.at == len(l.text) {
		return token{kind: atEnd}, nil
	}
	c := l.text[l.at]
	switch {
	case c == '"':
		return l.quoted(quoted)
	case l.peek(`$"`):
		l.at++
		return l.quoted(variable)
	case c == '$' && l.at+1 < len(l.text) && isOther(l.text[l.at+1]):
		l.at++
		name := l.skip(isOther)
		return token{variable, name, "$" + name}, nil
	case isDigit(c), c == '.' && l.at+1 < len(l.text) && isDigit(l.text[l.at+1]):
		return l.number()
	case c == '\\' || isOther(c):
		return l.name()
	}
	for _, op := range []string{"&&", "||", "**", "<=", "==", "<>", "!=", ">="} {
		if l.peek(op) {
			l.at += 2
			if op == "<>" {
				return token{"!=", "", op}, nil
			}
			return token{kind(op), "", op}, nil
		}
	}
	l.at++
	return token{kind(c), "", string(c)}, nil
}

func (l *lexer) number() (token, error) {
	from, k := l.at, integer
	if l.peek("0") {
		l.at++
	} else {
		l.skip(isDigit)
	}
	if l.peek(".") {
		l.at++
		l.skip(isDigit)
		k = numeric
	}
	if l.peek("e") || l.peek("E") {
		l.at++
		if l.peek("+") || l.peek("-") {
			l.at++
		}
		if l.skip(isDigit) == "" {
			return token{}, syntaxError("trailing junk after numeric literal", l.text[from:l.at])
		}
		k = numeric
	}
	if l.at < len(l.text) && isOther(l.text[l.at]) {
		_, n := utf8.DecodeRuneInString(l.text[l.at:])
		return token{}, syntaxError("trailing junk after numeric literal", l.text[from:l.at+n])
	}
	return token{k, l.text[from:l.at], l.text[from:l.at]}, nil
}

// keywords that are such in any case; the last three only in lower case.
const (
	keywords      = " is to abs lax exists flag last size type with floor double starts strict ceiling unknown datetime keyvalue like_regex "
	lowerKeywords = " true false null "
)

// name reads a key without quotes, or a keyword.
func (l *lexer) name() (token, error) {
	var b strings.Builder
	for l.at < len(l.text) && (l.text[l.at] == '\\' || isOther(l.text[l.at])) {
		if l.text[l.at] != '\\' {
			b.WriteString(l.skip(isOther))
			continue
		}
		if err := l.escape(&b); err != nil {
			return token{}, err
		}
	}
	t := token{identifier, b.String(), ""}
	rest := l.at
	if t.near = l.skip(isBlank); t.near == "" && l.peek("/*") {
		t.near = "/*"
	}
	l.at = rest
	lower := strings.ToLower(t.str)
	if strings.Contains(keywords, " "+lower+" ") || strings.Contains(lowerKeywords, " "+t.str+" ") {
		t.kind = kind(lower)
	}
	return t, nil
}

func (l *lexer) quoted(k kind) (token, error) {
	var b strings.Builder
	for l.at++; l.at < len(l.text); {
		switch l.text[l.at] {
		case '"':
			l.at++
			return token{k, b.String(), `"`}, nil
		case '\\':
			if err := l.escape(&b); err != nil {
				return token{}, err
			}
		default:
			b.WriteByte(l.text[l.at])
			l.at++
		}
	}
	return token{}, syntaxError("unexpected end of quoted string", "")
}
