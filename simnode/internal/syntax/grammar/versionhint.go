package grammar

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// WithKeywordHint names the version in an error about a word, if version v has read the word as an
// identifier and a later version has it as a keyword.
func WithKeywordHint(err *sqlerr.Error, word string, v pgdata.Version) *sqlerr.Error {
	switch {
	case !isIdentifier(word, v):
		return err
	case laterKeywords[word] > pgdata.V16:
		return err.Since(int(laterKeywords[word]), strings.ToUpper(word))
	}
	return err.SimulatedSince(int(laterKeywords[word]), strings.ToUpper(word))
}

// lookahead is the number of tokens in the longest form, such as NOT NULL c.
const lookahead = 3

// withVersionHint names the version in a syntax error, if the text has the syntax of a later one.
func withVersionHint(err *sqlerr.Error, text string, v pgdata.Version) *sqlerr.Error {
	tokens, _ := Tokens(text)
	if err.Code != "42601" || err.Position == 0 || tokens == nil {
		return err
	}
	at := tokenAt(tokens, text, int(err.Position))
	before, calls := outline(tokens[:at])
	after, _ := outline(tokens[at:min(at+lookahead, len(tokens))])
	for _, form := range syntaxOf18() {
		switch {
		case !form.pattern.MatchString(before + " @" + after + " "):
		case !slices.Contains(respelledForms, form.name):
			return err.RefuseUnsimulated(int(v), 18, form.name)
		case v < pgdata.V18:
			return err.SimulatedSince(18, form.name)
		}
	}
	for _, word := range slices.Backward(calls) {
		if !isIdentifier(word, v) {
			continue
		}
		if _, later := parseAs(text, laterKeywords[word]); later == nil || textError(later).Position > err.Position {
			return WithKeywordHint(err, word, v)
		}
		break
	}
	return err
}

// tokenAt returns the index of the token at the position of an error, len(tokens) for the end.
func tokenAt(tokens []Token, text string, position int) int {
	i, _ := slices.BinarySearchFunc(tokens, offsetOf(text, position), func(t Token, offset int) int { return t.Start - offset })
	return i
}

// offsetOf turns the position of an error, which counts characters from 1, into an offset in bytes.
func offsetOf(text string, position int) int {
	for offset := range text {
		if position--; position == 0 {
			return offset
		}
	}
	return len(text)
}

// outline writes tokens with a space before each. Quoted text becomes x,
// and a closed pair of parentheses (). calls has the word before each parenthesis that is still open.
func outline(tokens []Token) (text string, calls []string) {
	words := []string{""}
	var open []int // indexes of words
	for _, t := range tokens {
		switch {
		case t.Kind == TokenQuoted || t.Kind == TokenString:
			t.Text = "x"
		case t.Text == "(":
			open = append(open, len(words))
		case t.Text == ")" && len(open) > 0:
			words, open, t.Text = words[:open[len(open)-1]], open[:len(open)-1], "()"
		}
		words = append(words, t.Text)
	}
	for _, i := range open {
		calls = append(calls, words[i-1])
	}
	return strings.Join(words, " "), calls
}

// syntaxForm recognizes syntax by a statement's outline, in which @ marks the syntax error.
type syntaxForm struct {
	name    string
	pattern *regexp.Regexp
}

const (
	virtualColumn = "A virtual generated column"
	temporalKey   = "WITHOUT OVERLAPS"
	addedNotNull  = "ADD NOT NULL"
)

// respelledForms has the syntax that parseAs18 reads.
var respelledForms = []string{virtualColumn, temporalKey, addedNotNull}

// syntaxOf18 has what PostgreSQL 18 has added. The grammar at hand is that of 17, and can't tell.
var syntaxOf18 = sync.OnceValue(func() []syntaxForm {
	return []syntaxForm{
		{virtualColumn, regexp.MustCompile(` generated always as \(\) @ ($|(virtual|not|null|check|constraint|collate|unique|primary|references|[,;)]) )`)},
		{"NOT ENFORCED", regexp.MustCompile(` (check|references|constraint) [^;]*(@ not|not @) enforced `)},
		{"ENFORCED", regexp.MustCompile(` (check|references|constraint) [^;]*@ enforced `)},
		{temporalKey, regexp.MustCompile(` @ without overlaps `)},
		{"PERIOD in a foreign key", regexp.MustCompile(` foreign key [^;]* , period @ `)},
		{addedNotNull, regexp.MustCompile(` table [^;]* add (constraint \S+ )?@ not null [\pL_]`)},
		{"NOT NULL as a table constraint", regexp.MustCompile(` table [^;]* [,(] (constraint \S+ )?@ not null [\pL_]`)},
		{"NOT NULL … NO INHERIT", regexp.MustCompile(` not null @ no inherit `)},
		{"ALTER CONSTRAINT … INHERIT", regexp.MustCompile(` alter constraint \S+ @ inherit `)},
		{"RETURNING WITH", regexp.MustCompile(` returning @ with \(`)},
		{"ONLY in VACUUM or ANALYZE", regexp.MustCompile(`(^|;) (vacuum|analy[sz]e) [^;]*@ only `)},
		{"ALTER DEFAULT PRIVILEGES … ON LARGE OBJECTS", regexp.MustCompile(` default privileges [^;]* on @ large objects `)},
	}
})
