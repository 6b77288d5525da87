package grammar

import (
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"
)

// TokenKind says what a Token is.
type TokenKind uint8

// The kinds. Punctuation and operators are TokenSymbol.
const (
	TokenUnknown TokenKind = iota
	TokenWord              // a keyword or an identifier
	TokenQuoted            // an identifier in quotes
	TokenString
	TokenNumber
	TokenParam // $N
	TokenSymbol
)

// Token is a word of SQL.
type Token struct {
	Kind       TokenKind
	Start, End int // in bytes
	// Text is the token as written, but of an identifier its name.
	Text string
}

func (t Token) isName() bool { return t.Kind == TokenWord || t.Kind == TokenQuoted }

// Tokens takes a text apart by PostgreSQL's own rules; comments are left out. The error is
// a *sqlerr.Error.
func Tokens(text string) ([]Token, error) {
	if err := checkText(text); err != nil {
		return nil, err
	}
	found, err := scan(text)
	if err != nil {
		return nil, textError(err)
	}
	var out []Token
	for _, t := range found.Tokens {
		if t.Token == pgquery.Token_SQL_COMMENT || t.Token == pgquery.Token_C_COMMENT {
			continue
		}
		out = append(out, token(text, t))
	}
	return out, nil
}

func token(text string, t *pgquery.ScanToken) Token {
	out := Token{Kind: TokenSymbol, Start: int(t.Start), End: int(t.End), Text: text[t.Start:t.End]}
	switch t.Token {
	case pgquery.Token_IDENT, pgquery.Token_UIDENT:
		if strings.HasPrefix(out.Text, `"`) {
			out.Kind, out.Text = TokenQuoted, strings.ReplaceAll(out.Text[1:len(out.Text)-1], `""`, `"`)
			return out
		}
		out.Kind = TokenWord
	case pgquery.Token_SCONST, pgquery.Token_USCONST, pgquery.Token_BCONST, pgquery.Token_XCONST:
		out.Kind = TokenString
	case pgquery.Token_ICONST, pgquery.Token_FCONST:
		out.Kind = TokenNumber
	case pgquery.Token_PARAM:
		out.Kind = TokenParam
	default:
		if t.KeywordKind != pgquery.KeywordKind_NO_KEYWORD {
			out.Kind = TokenWord
		}
	}
	if out.Kind == TokenWord {
		out.Text = strings.ToLower(out.Text)
	}
	return out
}
