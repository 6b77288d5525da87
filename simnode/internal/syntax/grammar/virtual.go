package grammar

import (
	"slices"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
)

// The grammar is that of PostgreSQL 17, and lacks virtual generated columns. This file writes them in
// words that it has, of the same length so that no position moves, and then corrects the tree:
//
//	GENERATED ALWAYS AS (e) VIRTUAL    GENERATED ALWAYS AS (e) STORED
//	GENERATED ALWAYS AS (e)            CHECK (e)

// Virtual is the GeneratedWhen of a virtual column's constraint. The grammar's tree has no field for the kind.
const Virtual = "v"

// virtualClause is GENERATED ALWAYS AS (…) without STORED. Its offsets are in bytes.
type virtualClause struct {
	start, end int // start is the location of its constraint, which may have a name
	// from and to delimit the words that give way to spelling.
	from, to int
	spelling string
}

// virtualClauses finds the clauses of a text. The grammar has yet to tell whether each belongs to a column.
func virtualClauses(text string) (out []virtualClause) {
	tokens, _ := Tokens(text)
	for i := 0; i < len(tokens); i++ {
		if !isWords(tokens, i, "generated", "always", "as", "(") {
			continue
		}
		c := virtualClause{start: tokens[constraintStart(tokens, i)].Start, from: tokens[i].Start, to: tokens[i+2].End, spelling: "CHECK"}
		if i = closing(tokens, i+3); i == len(tokens) || isWords(tokens, i+1, "stored") {
			continue
		}
		if c.end = tokens[i].End; isWords(tokens, i+1, "virtual") {
			c.from, c.to, c.spelling = tokens[i+1].Start, tokens[i+1].End, "STORED"
		}
		out = append(out, c)
	}
	return out
}

// closing returns the index of the parenthesis that closes another, or len(tokens).
func closing(tokens []Token, open int) int {
	depth := 0
	for i, t := range tokens[open:] {
		switch {
		case t.Kind != TokenSymbol:
		case t.Text == "(":
			depth++
		case t.Text == ")" && depth == 1:
			return open + i
		case t.Text == ")":
			depth--
		}
	}
	return len(tokens)
}

func respell(text string, clauses []virtualClause) string {
	out := []byte(text)
	for _, c := range clauses {
		// A comment among the words stays, because positions count characters, and it may have long ones.
		words, _ := Tokens(text[c.from:c.to])
		for _, w := range words {
			copy(out[c.from+w.Start:], strings.Repeat(" ", w.End-w.Start))
		}
		copy(out[c.from:], c.spelling)
	}
	return string(out)
}

// parseVirtual is parseAs for a text that the grammar has refused with an error. If the text is wrong in
// PostgreSQL 18 too, the clauses from the mistake on keep their words, so that the error quotes those.
func parseVirtual(text string, v pgdata.Version, refusal error) (*pgquery.ParseResult, error) {
	clauses := virtualClauses(text)
	if clauses == nil {
		return nil, refusal
	}
	tree, err := parseAs(respell(text, clauses), v)
	var wrong int
	if err != nil {
		at := offsetOf(text, int(textError(err).Position))
		if wrong = slices.IndexFunc(clauses, func(c virtualClause) bool { return c.end > at }); wrong < 0 {
			return nil, err
		}
	} else if wrong = markVirtual(tree, clauses); wrong < 0 {
		return tree, nil
	}
	return parseAs(respell(text, clauses[:wrong]), v)
}

// markVirtual makes a virtual column of each clause. It returns the index of the first that only the
// spelling CHECK has let pass, such as one in the place of a table's constraint, or else -1.
func markVirtual(tree *pgquery.ParseResult, clauses []virtualClause) int {
	byStart := map[int]*pgquery.Constraint{}
	Walk(tree.ProtoReflect(), func(m proto.Message) {
		var constraints []*pgquery.Node
		switch m := m.(type) {
		case *pgquery.ColumnDef:
			constraints = m.Constraints
		case *pgquery.CreateDomainStmt: // which PostgreSQL refuses after the grammar
			constraints = m.Constraints
		}
		for _, n := range constraints {
			byStart[int(n.GetConstraint().GetLocation())] = n.GetConstraint()
		}
	})
	for i, clause := range clauses {
		c := byStart[clause.start]
		if c == nil || c.IsNoInherit {
			return i
		}
		c.Contype, c.GeneratedWhen = pgquery.ConstrType_CONSTR_GENERATED, Virtual
	}
	return -1
}
