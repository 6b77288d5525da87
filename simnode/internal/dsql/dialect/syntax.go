package dialect

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

// form names a statement that DSQL adds to PostgreSQL's grammar.
type form uint8

const (
	formPostgres form = iota
	formAsync
	formIAMGrant
	formIAMRevoke
)

// masked is a query string in which DSQL's own words are overwritten, so that PostgreSQL's grammar
// takes it. Every other byte keeps its place, and with it every error position.
type masked struct {
	original, text string
	forms          map[int]form // by the offset of the statement's first token
}

// mask blanks ASYNC, and turns AWS IAM GRANT and REVOKE into SET role TO 'arn'.
func mask(text string) (masked, error) {
	m := masked{original: text, text: text}
	// Scanning costs as much as parsing, and few texts need it.
	if lower := strings.ToLower(text); !strings.Contains(lower, "async") && !strings.Contains(lower, "iam") {
		return m, nil
	}
	all, err := grammar.Tokens(text)
	if err != nil {
		return m, err
	}
	out := []byte(text)
	overwrite := func(t grammar.Token, word string) {
		copy(out[t.Start:t.End], word+strings.Repeat(" ", t.End-t.Start))
	}
	m.forms = make(map[int]form)
	for rest := tokens(all); len(rest) > 0; rest = rest.afterStatement() {
		if i := rest.async(); i > 0 {
			overwrite(rest[i], "")
			m.forms[rest[0].Start] = formAsync
		} else if rest.are(0, "aws", "iam") {
			if m.forms[rest[0].Start], err = rest.iam(text); err != nil {
				return m, err
			}
			for i, word := range map[int]string{0: "SET", 1: "", 2: "", 4: "TO"} {
				overwrite(rest[i], word)
			}
		}
	}
	m.text = string(out)
	return m, nil
}

// form returns the form of the statement between two offsets.
func (m masked) form(begin, end int) form {
	for at, f := range m.forms {
		if begin <= at && at < end {
			return f
		}
	}
	return formPostgres
}

// restore gives a statement of the masked text its own text and meaning.
func (m masked) restore(s *ast.Statement) {
	end := s.Offset + len(s.Text)
	s.Text = m.original[s.Offset:end]
	f := m.form(s.Offset, end)
	switch n := s.Node.(type) {
	case *ast.CreateIndex:
		n.Async = f == formAsync
	case *ast.AlterTable:
		n.Async = f == formAsync
	case *ast.Set:
		if f != formPostgres {
			s.Kind, s.Node = ast.KindDefinition, &ast.IAMGrant{Role: n.Name, ARN: n.Values[0], Revoke: f == formIAMRevoke}
		}
	}
}

// tokens is the rest of a query string, from the beginning of a statement.
type tokens []grammar.Token

// are reports whether these keywords or symbols stand at i.
func (ts tokens) are(i int, words ...string) bool {
	return i+len(words) <= len(ts) && slices.EqualFunc(ts[i:i+len(words)], words, func(t grammar.Token, word string) bool {
		return t.Text == word && t.Kind != grammar.TokenQuoted
	})
}

// skip returns the index behind the words if they stand at i, and otherwise i.
func (ts tokens) skip(i int, words ...string) int {
	if ts.are(i, words...) {
		return i + len(words)
	}
	return i
}

func (ts tokens) isName(i int) bool {
	return i < len(ts) && (ts[i].Kind == grammar.TokenWord || ts[i].Kind == grammar.TokenQuoted)
}

func (ts tokens) afterStatement() tokens {
	for i := range ts {
		if ts.are(i, ";") {
			return ts[i+1:]
		}
	}
	return nil
}

// async returns the index of the keyword ASYNC, or 0. After ALTER TABLE the word is a table's name,
// unless another name and VALIDATE CONSTRAINT follow.
func (ts tokens) async() int {
	if i := ts.skip(1, "unique"); ts.are(0, "create") && ts.are(i, "index", "async") {
		return i + 1
	}
	if !ts.are(0, "alter", "table", "async") {
		return 0
	}
	i := ts.skip(ts.skip(3, "if", "exists"), "only")
	for ts.isName(i) && ts.are(i+1, ".") {
		i += 2
	}
	if ts.isName(i) && ts.are(ts.skip(i+1, "*"), "validate", "constraint") {
		return 2
	}
	return 0
}

// iam checks the syntax of a statement that begins with AWS IAM.
func (ts tokens) iam(text string) (form, error) {
	f, preposition := formIAMGrant, "to"
	if ts.are(2, "revoke") {
		f, preposition = formIAMRevoke, "from"
	}
	wrong := slices.Index([]bool{
		2: ts.are(2, "grant") || f == formIAMRevoke,
		3: ts.isName(3),
		4: ts.are(4, preposition),
		5: len(ts) > 5 && ts[5].Kind == grammar.TokenString,
		6: len(ts) == 6 || ts.are(6, ";"),
		0: true, 1: true,
	}, false)
	if wrong < 0 {
		return f, nil
	}
	if wrong >= len(ts) {
		return f, sqlerr.New("42601", "syntax error at end of input").At(position(text, len(text)))
	}
	t := ts[wrong]
	return f, sqlerr.New("42601", `syntax error at or near "%s"`, text[t.Start:t.End]).At(position(text, t.Start))
}

// position turns an offset in bytes into the position of an error.
func position(text string, offset int) int32 { return int32(utf8.RuneCountInString(text[:offset])) + 1 }
