package parse

import (
	"slices"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"
	"google.golang.org/protobuf/proto"
)

// forDeparse returns a copy of a tree whose text by grammar.Deparse means what the tree does. That
// function leaves out some parentheses that SQL needs.
func (t *translator) forDeparse(stmt *pgquery.Node) *pgquery.Node {
	stmt = proto.CloneOf(stmt)
	walk(stmt.ProtoReflect(), func(m proto.Message) {
		switch m := m.(type) {
		case *pgquery.Node:
			if m.GetJsonIsPredicate() != nil {
				parenthesize(m)
			}
		case *pgquery.NullTest:
			if m.Arg.GetBoolExpr() != nil {
				parenthesize(m.Arg)
			}
		case *pgquery.A_Indirection:
			if isJSONConstructor(m.Arg) || m.Arg.GetCoalesceExpr() != nil || m.Arg.GetMinMaxExpr() != nil || m.Arg.GetCaseExpr() != nil {
				parenthesize(m.Arg)
			}
		case *pgquery.RangeFunction:
			if slices.ContainsFunc(m.Functions, func(f *pgquery.Node) bool { return slices.ContainsFunc(t.list(f), isJSONConstructor) }) {
				t.unsupported("a JSON constructor in the FROM clause of a stored query")
			}
		}
	})
	return stmt
}

func isJSONConstructor(n *pgquery.Node) bool { return strings.HasPrefix(nodeName(n), "Json") }

// parenthesize makes an implicit row of one field, which reads back as that field.
func parenthesize(n *pgquery.Node) {
	n.Node = &pgquery.Node_RowExpr{RowExpr: &pgquery.RowExpr{
		Args: []*pgquery.Node{{Node: n.Node}}, RowFormat: pgquery.CoercionForm_COERCE_IMPLICIT_CAST,
	}}
}
