package grammar

import (
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"
)

// The library patches PostgreSQL's grammar, so that it can read the texts of pg_stat_statements and report comments.
// This file undoes the three patches that change which texts are valid:
//
//   - A parameter may stand for some constants, as in INTERVAL $1, SET x = $1, PASSWORD $1 and EXTRACT($1 FROM x).
//   - A word may touch a parameter, as in $1and.
//   - A comment is a token. So it separates words that the scanner must see together, such as NOT IN, and the
//     parts of a string.

// checkParameters returns PostgreSQL's error for the first parameter that only the library accepts, or nil.
func checkParameters(tree *pgquery.ParseResult, text string) error {
	if !strings.Contains(text, "$") {
		return nil
	}
	var first *grammarError
	firstOffset := len(text)
	refuse := func(message string, offset, end int) {
		if offset < firstOffset {
			firstOffset = offset
			first = &grammarError{message + ` at or near "` + text[offset:end] + `"`, utf8.RuneCountInString(text[:offset]) + 1}
		}
	}
	Walk(tree.ProtoReflect(), func(m proto.Message) {
		if p, isParameter := m.(*pgquery.ParamRef); isParameter {
			if number, word := endsOfParameter(text, p); word > number {
				refuse("trailing junk after parameter", int(p.Location), word)
			}
		}
		for _, n := range constantPlaces(m) {
			if p := n.GetParamRef(); p != nil {
				number, _ := endsOfParameter(text, p)
				refuse("syntax error", int(p.Location), number)
			}
		}
	})
	if first == nil {
		return nil
	}
	return first
}

// endsOfParameter returns the offsets after a parameter's number, and after any word that touches it.
func endsOfParameter(text string, p *pgquery.ParamRef) (number, word int) {
	number = len(text) - len(strings.TrimLeft(text[p.Location+1:], "0123456789"))
	word = number
	for word < len(text) && (isWordByte(text[word]) || text[word] == '$' && word > number) {
		word++
	}
	return number, word
}

// constantPlaces returns those children of a node for which PostgreSQL takes no parameter, but the library does.
func constantPlaces(m proto.Message) []*pgquery.Node {
	switch m := m.(type) {
	case *pgquery.VariableSetStmt:
		return m.Args
	case *pgquery.DefElem:
		return []*pgquery.Node{m.Arg}
	case *pgquery.TypeCast:
		if isTypedLiteral := m.Location < 0 && m.TypeName.Location >= 0; isTypedLiteral { // SUBSTRING … FOR adds a cast too
			return []*pgquery.Node{m.Arg}
		}
	case *pgquery.FuncCall:
		if m.Funcformat == pgquery.CoercionForm_COERCE_SQL_SYNTAX && m.Funcname[len(m.Funcname)-1].GetString_().GetSval() == "extract" {
			return m.Args[:1]
		}
	}
	return nil
}

// lookaheadWords are the words whose meaning depends on the next token.
var lookaheadWords = []string{"format", "not", "nulls", "with", "without", "uescape"}

// withoutSeparatingComments returns a text with spaces in place of the comments that the library's scanner must not
// see. Each byte keeps its offset.
func withoutSeparatingComments(text string) string {
	found, err := scan(text)
	if err != nil {
		return text
	}
	out := []byte(text)
	var previous *pgquery.ScanToken
	for _, t := range found.Tokens {
		switch {
		case t.Token != pgquery.Token_SQL_COMMENT && t.Token != pgquery.Token_C_COMMENT:
			previous = t
		case t.Token == pgquery.Token_SQL_COMMENT, previous != nil && looksAhead(previous, text):
			copy(out[t.Start:], strings.Repeat(" ", int(t.End-t.Start)))
		}
	}
	return string(out)
}

func looksAhead(t *pgquery.ScanToken, text string) bool {
	hasUnicodeEscapes := t.Token == pgquery.Token_USCONST || t.Token == pgquery.Token_UIDENT
	return hasUnicodeEscapes || slices.Contains(lookaheadWords, strings.ToLower(text[t.Start:t.End]))
}

// parseUnpatched is parse without the library's patches: it accepts the same texts as PostgreSQL.
func parseUnpatched(text string) (*pgquery.ParseResult, error) {
	tree, err := parse(text)
	if err != nil {
		if blanked := withoutSeparatingComments(text); blanked != text {
			tree, err = parse(blanked)
			if e, isRefused := errors.AsType[*grammarError](err); isRefused && e.position > 0 { // a blanked comment may have had multibyte characters
				e.position = utf8.RuneCountInString(text[:offsetOf(blanked, e.position)]) + 1
			}
		}
	}
	if err != nil {
		return nil, err
	}
	return tree, checkParameters(tree, text)
}
