package storedsql

import (
	"fmt"
	"maps"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/analyze"
	"github.com/anywriter/anywriter/simnode/internal/ast"
	"github.com/anywriter/anywriter/simnode/internal/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sqlerr"
)

// exprOffset is the length of what analyze.ParseExpr puts before an expression.
const exprOffset = len("SELECT ")

// BindExpr binds the names in an expression to what they mean now; see catalog.BoundQualifier.
// The expression reads a row of t, or one under each alias. t may be nil.
func BindExpr(c analyze.Context, text string, t *catalog.Table, aliases ...string) (string, error) {
	e, err := analyze.ParseExpr(c, text)
	if err != nil {
		return "", err
	}
	if aliases == nil && t != nil {
		aliases = []string{""}
	}
	found := uses{}
	c.Found = found.add
	_, _, err = analyze.OverRows(c, e, t, aliases...)
	return found.bind(text, exprOffset), err
}

// BindQuery binds the names in a query, and returns it as a view keeps it.
func BindQuery(c analyze.Context, text string) (*catalog.View, error) {
	stmts, err := c.Parse(text)
	if err != nil {
		return nil, err
	}
	q, ok := stmts[0].Node.(*ast.Select)
	if !ok {
		return nil, sqlerr.New("XX000", "stored query is not a query: %s", text)
	}
	found := uses{}
	c.Found = found.add
	_, reads, err := analyze.Reads(c, q)
	return &catalog.View{SQL: found.bind(text, 0), Path: c.Path, Tables: reads}, err
}

// uses are the objects that a text names, by their positions.
type uses map[int32]use

type use struct {
	schema string // "" for a regclass literal
	oid    uint32
}

func (u uses) add(position int32, schema string, oid uint32) { u[position] = use{schema, oid} }

func (u uses) bind(text string, offset int) string {
	chars := []rune(text)
	for _, position := range slices.Backward(slices.Sorted(maps.Keys(u))) {
		from, one := int(position)-offset-1, u[position]
		if from < 0 || from >= len(chars) {
			continue
		}
		to := from + nameLength(chars[from:])
		bound := catalog.BoundQualifier(one.schema, one.oid)
		switch {
		case one.schema == "" && chars[from] != '\'':
			continue
		case one.schema == "":
			bound = fmt.Sprintf("'%d'", one.oid)
		case to < len(chars) && chars[to] == '.':
			to++
		default:
			to = from
		}
		chars = slices.Concat(chars[:from], []rune(bound), chars[to:])
	}
	return string(chars)
}
