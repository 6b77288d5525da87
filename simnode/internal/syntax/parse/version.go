package parse

import (
	"cmp"
	"math/big"
	"slices"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

// withVersionHint names the version in the refusal of a node that PostgreSQL 15 lacks.
func withVersionHint(err *sqlerr.Error, n *pgquery.Node) *sqlerr.Error {
	switch {
	case n.GetXmlSerialize().GetIndent():
		return err.Since(16, "XMLSERIALIZE … INDENT")
	case n.GetJsonParseExpr() != nil:
		return err.Since(17, "The constructor JSON()")
	case keywordOf17(n) != "":
		return err.Since(17, keywordOf17(n))
	}
	return err
}

// requireSyntax gives the syntax error of the versions before since, at a word of a clause that they lack.
func (t *translator) requireSyntax(since pgdata.Version, feature, word string) {
	if t.release < since {
		t.fail(sqlerr.New("42601", "syntax error at or near \"%s\"", word).SimulatedSince(int(since), feature))
	}
}

// hasWords reports whether the statement has some words in a row. It finds the spellings that leave no trace in the tree.
func (t *translator) hasWords(words ...string) bool {
	tokens, _ := grammar.Tokens(t.own)
	isWord := func(token grammar.Token, word string) bool {
		return token.Kind != grammar.TokenQuoted && token.Kind != grammar.TokenString && token.Text == word
	}
	for i := len(words); i <= len(tokens); i++ {
		if slices.EqualFunc(tokens[i-len(words):i], words, isWord) {
			return true
		}
	}
	return false
}

// keywordOf17 returns the keyword of a node that the grammar makes from version 17 on, or "". Before that,
// the keyword is a function's name.
func keywordOf17(n *pgquery.Node) string {
	switch e := n.GetNode().(type) {
	case *pgquery.Node_JsonTable:
		return "JSON_TABLE"
	case *pgquery.Node_JsonFuncExpr:
		return strings.TrimSuffix(e.JsonFuncExpr.Op.String(), "_OP") // such as JSON_VALUE
	case *pgquery.Node_JsonScalarExpr:
		return "JSON_SCALAR"
	case *pgquery.Node_JsonSerializeExpr:
		return "JSON_SERIALIZE"
	case *pgquery.Node_MergeSupportFunc:
		return "MERGE_ACTION"
	}
	return ""
}

// checkNumber refuses the spellings of numbers that came with PostgreSQL 16:
// 0x1F, 0o17, 0b1 and 1_000. PostgreSQL 15 calls them junk.
func (t *translator) checkNumber(offset int32) {
	if t.release >= pgdata.V16 || offset < 0 || int(offset) >= len(t.text) {
		return
	}
	s := strings.TrimLeft(t.text[offset:], "-( \t\r\n") // a negative constant begins at its sign
	rest := strings.TrimLeft(s, ".0123456789")
	if rest == s || rest == "" || !strings.Contains("xXoObB_", rest[:1]) {
		return
	}
	junk := s[:len(s)-len(strings.TrimLeft(rest, "_0123456789abcdefoxABCDEFOX"))]
	t.fail(errLaterNumber(junk).At(int32(t.at(int32(len(t.text) - len(s))))))
}

func errLaterNumber(written string) *sqlerr.Error {
	return sqlerr.New("42601", "trailing junk after numeric literal at or near \"%s\"", written).SimulatedSince(16, "This spelling of a number")
}

// maxNumberBytes is above the length of the greatest numeric in binary digits.
const maxNumberBytes = 1 << 19

// normalizeNumbers rewrites the numbers of a statement in plain decimal digits. The scanner does
// that only for those that fit an int4. It returns the first number that it has rewritten, or "".
func normalizeNumbers(stmt *pgquery.Node, text string) (first string) {
	if !mayHaveLaterNumber(text) {
		return ""
	}
	grammar.Walk(stmt.ProtoReflect(), func(m proto.Message) {
		f, ok := m.(*pgquery.Float)
		if !ok || !mayHaveLaterNumber(f.Fval) {
			return
		}
		first = cmp.Or(first, f.Fval)
		f.Fval = strings.ReplaceAll(f.Fval, "_", "")
		if !strings.ContainsAny(f.Fval, "xXoObB") || len(f.Fval) > maxNumberBytes {
			return
		}
		if n, ok := new(big.Int).SetString(f.Fval, 0); ok {
			f.Fval = n.String()
		}
	})
	return first
}

func mayHaveLaterNumber(text string) bool {
	for i := 1; i < len(text); i++ {
		if c := text[i-1]; c >= '0' && c <= '9' && text[i] == '_' || c == '0' && strings.IndexByte("xXoObB", text[i]) >= 0 {
			return true
		}
	}
	return false
}
