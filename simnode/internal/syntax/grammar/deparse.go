package grammar

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"
)

// The grammar's writer puts the left side of each UNION in parentheses. A long list of terms would then be nested
// too deeply to be read again, so its terms are written one by one.

// longList is the number of terms from which a list is written without those parentheses.
const longList = 100

// Deparse writes a tree as text. It may change the tree.
func Deparse(tree *pgquery.ParseResult) (string, error) {
	var replacements [][2]string
	for i, list := range longLists(tree) {
		text, err := writeList(tree.Version, list.Larg)
		if err != nil {
			return "", err
		}
		name := fmt.Sprintf("simnode_list_%d_of_terms", i)
		column := pgquery.MakeColumnRefNode([]*pgquery.Node{pgquery.MakeStrNode(name)}, 0)
		list.Larg = selectOf(pgquery.MakeResTargetNodeWithVal(column, 0))
		replacements = append(replacements, [2]string{"SELECT " + name, text})
	}
	text, err := deparse(tree)
	if err != nil {
		return "", err
	}
	for _, r := range slices.Backward(replacements) {
		if strings.Count(text, r[0]) != 1 {
			return "", errors.New("the place of a long list of terms wasn't found in its statement")
		}
		text = strings.Replace(text, r[0], r[1], 1)
	}
	return text, nil
}

// longLists returns the last operation of each long list, the inner lists first.
func longLists(tree *pgquery.ParseResult) (lists []*pgquery.SelectStmt) {
	terms := map[*pgquery.SelectStmt]int{}
	Walk(tree.ProtoReflect(), func(m proto.Message) {
		s, ok := m.(*pgquery.SelectStmt)
		if !ok || !continuesList(s) {
			return
		}
		if terms[s] = terms[s.Larg] + 1; terms[s] > longList {
			lists = slices.DeleteFunc(lists, func(other *pgquery.SelectStmt) bool { return other == s.Larg })
		}
		if terms[s] >= longList {
			lists = append(lists, s)
		}
	})
	return lists
}

// continuesList reports whether the left side of s is a set operation that needs no parentheses.
func continuesList(s *pgquery.SelectStmt) bool {
	left := s.Larg
	if left == nil || left.Larg == nil {
		return false
	}
	const intersect = pgquery.SetOperation_SETOP_INTERSECT // it binds more tightly than the others
	hasClause := left.WithClause != nil || left.LimitCount != nil || left.LimitOffset != nil || len(left.SortClause)+len(left.LockingClause) > 0
	return !hasClause && (left.Op == intersect || s.Op != intersect)
}

// writeList writes a set operation, and those on its left side, without parentheses around them.
func writeList(version int32, s *pgquery.SelectStmt) (string, error) {
	var parts []string
	for isFirst := false; !isFirst; s = s.Larg {
		step := &pgquery.SelectStmt{Op: s.Op, All: s.All, Larg: selectOf(), Rarg: s.Rarg, LimitOption: s.LimitOption}
		if isFirst = !continuesList(s); isFirst {
			step.Larg = s.Larg
		}
		node := &pgquery.Node{Node: &pgquery.Node_SelectStmt{SelectStmt: step}}
		text, err := deparse(&pgquery.ParseResult{Version: version, Stmts: []*pgquery.RawStmt{{Stmt: node}}})
		if err != nil {
			return "", err
		}
		if !isFirst {
			text = strings.TrimPrefix(text, "SELECT")
		}
		parts = append(parts, text)
	}
	slices.Reverse(parts)
	return strings.Join(parts, ""), nil
}

func selectOf(targets ...*pgquery.Node) *pgquery.SelectStmt {
	return &pgquery.SelectStmt{TargetList: targets, Op: pgquery.SetOperation_SETOP_NONE, LimitOption: pgquery.LimitOption_LIMIT_OPTION_DEFAULT}
}
