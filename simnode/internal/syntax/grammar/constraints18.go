package grammar

import (
	"slices"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// The grammar lacks two constraints of PostgreSQL 18. Like virtual.go, this file rewrites them in syntax that the grammar
// accepts, and then corrects the tree:
//
//	PRIMARY KEY (a, b WITHOUT OVERLAPS)    PRIMARY KEY (a, b)
//	ADD NOT NULL a                         ADD CHECK(a)

// WithoutOverlaps is the AccessMethod of such a key's constraint. The grammar's tree has no field for the clause.
const WithoutOverlaps = "without overlaps"

// respelledConstraint is one such constraint. Its offsets are in bytes.
type respelledConstraint struct {
	// start is the location of the constraint, which may have a name.
	start int
	// from and to delimit the words that spelling replaces.
	from, to int
	// spelling is "" for a key.
	spelling string
}

// isWords reports whether some unquoted words or symbols begin at a token.
func isWords(tokens []Token, at int, words ...string) bool {
	return at >= 0 && at+len(words) <= len(tokens) && slices.EqualFunc(tokens[at:at+len(words)], words, func(t Token, word string) bool {
		return t.Kind != TokenQuoted && t.Text == word
	})
}

// constraintStart returns the index of the first token of a constraint whose keyword is at an index.
func constraintStart(tokens []Token, keyword int) int {
	if isWords(tokens, keyword-2, "constraint") {
		return keyword - 2
	}
	return keyword
}

// constraintsOf18 finds these constraints in a text by their tokens. markConstraints later checks that each really is a
// constraint.
func constraintsOf18(text string) (out []respelledConstraint) {
	tokens, _ := Tokens(text)
	lastKey := -1 // the start of a key whose list of columns hasn't ended
	for i, t := range tokens {
		switch start := constraintStart(tokens, i); {
		case isWords(tokens, i, "primary", "key"), isWords(tokens, i, "unique"):
			lastKey = start
		case isWords(tokens, i, "without", "overlaps", ")") && lastKey >= 0:
			out = append(out, respelledConstraint{start: tokens[lastKey].Start, from: t.Start, to: tokens[i+1].End})
		case isWords(tokens, i, ")"):
			lastKey = -1
		case isWords(tokens, i, "not", "null") && isWords(tokens, start-1, "add") && i+2 < len(tokens) && tokens[i+2].isName():
			column := tokens[i+2]
			out = append(out, respelledConstraint{tokens[start].Start, t.Start, column.End, "CHECK(" + text[column.Start:column.End] + ")"})
		}
	}
	return out
}

// parseAs18 is parseAs for a text that the grammar has refused with an error.
func parseAs18(text string, v pgdata.Version, refusal error) (*pgquery.ParseResult, error) {
	constraints := constraintsOf18(text)
	if constraints == nil {
		return parseVirtual(text, v, refusal)
	}
	respelled := []byte(text)
	for _, c := range constraints {
		copy(respelled[c.from:c.to], c.spelling+strings.Repeat(" ", c.to-c.from))
	}
	tree, err := parseAs(string(respelled), v)
	if err != nil {
		tree, err = parseVirtual(string(respelled), v, err)
	}
	if err == nil && !markConstraints(tree, constraints) {
		return nil, refusal
	}
	return tree, err
}

// markConstraints corrects the tree, and reports whether each respelled constraint was parsed as a constraint of its kind.
func markConstraints(tree *pgquery.ParseResult, constraints []respelledConstraint) bool {
	byStart := map[int]*pgquery.Constraint{}
	Walk(tree.ProtoReflect(), func(m proto.Message) {
		if c, isConstraint := m.(*pgquery.Constraint); isConstraint {
			byStart[int(c.Location)] = c
		}
	})
	for _, respelled := range constraints {
		c := byStart[respelled.start]
		switch column := c.GetRawExpr().GetColumnRef().GetFields(); {
		case respelled.spelling == "" && len(c.GetKeys()) > 0:
			c.AccessMethod = WithoutOverlaps
		case respelled.spelling != "" && len(column) == 1:
			c.Contype, c.Keys, c.RawExpr = pgquery.ConstrType_CONSTR_NOTNULL, column, nil
		default:
			return false
		}
	}
	return true
}
