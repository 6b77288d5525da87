package parse

import (
	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

func override(o pgquery.OverridingKind) ast.Override {
	switch o {
	case pgquery.OverridingKind_OVERRIDING_USER_VALUE:
		return ast.OverrideUser
	case pgquery.OverridingKind_OVERRIDING_SYSTEM_VALUE:
		return ast.OverrideSystem
	default:
		return ast.OverrideNone
	}
}

func (t *translator) insert(s *pgquery.InsertStmt) *ast.Insert {
	t.carry(s, "relation", "cols", "select_stmt", "on_conflict_clause", "returning_list", "with_clause", "override")
	out := &ast.Insert{
		With: t.with(s.WithClause), Override: override(s.Override),
		Returning: t.targets(s.ReturningList), Conflict: t.onConflict(s.OnConflictClause),
	}
	out.Table, out.Alias = t.rangeVar(s.Relation)
	for _, n := range s.Cols {
		out.Columns = append(out.Columns, t.columnName(n.GetResTarget()))
	}
	if s.SelectStmt != nil {
		out.Source = t.subquery(s.SelectStmt)
	}
	return out
}

func (t *translator) columnName(r *pgquery.ResTarget) ast.ColumnName {
	if r == nil {
		t.unsupported("this target column")
		return ast.ColumnName{}
	}
	t.carry(r, "name", "val", "location", "indirection")
	return ast.ColumnName{At: t.at(r.Location), Name: r.Name, Steps: t.steps(r.Indirection)}
}

func (t *translator) onConflict(c *pgquery.OnConflictClause) *ast.OnConflict {
	if c == nil {
		return nil
	}
	t.carry(c, "action", "infer", "target_list", "where_clause", "location")
	out := &ast.OnConflict{
		At:     t.at(c.Location),
		Update: c.Action == pgquery.OnConflictAction_ONCONFLICT_UPDATE,
		Set:    t.assignments(c.TargetList),
		Where:  t.optional(c.WhereClause),
	}
	if c.Infer == nil {
		return out
	}
	t.carry(c.Infer, "index_elems", "where_clause", "conname", "location")
	out.Constraint, out.KeysWhere = c.Infer.Conname, t.optional(c.Infer.WhereClause)
	for _, n := range c.Infer.IndexElems {
		key := t.indexKey(n.GetIndexElem())
		key.At = t.at(c.Infer.Location)
		out.Keys = append(out.Keys, key)
	}
	return out
}

func (t *translator) indexKey(e *pgquery.IndexElem) ast.IndexKey {
	t.carry(e, "name", "expr", "indexcolname", "collation", "opclass", "opclassopts", "ordering", "nulls_ordering")
	out := ast.IndexKey{
		Column: e.GetName(), Expr: t.optional(e.GetExpr()), SQL: t.sql(e.GetExpr()),
		Desc: e.GetOrdering() == pgquery.SortByDir_SORTBY_DESC,
	}
	out.NullsFirst = nullsFirst(out.Desc, e.GetNullsOrdering())
	if len(e.GetCollation()) > 0 {
		out.Collation.Schema, out.Collation.Name = t.qualified(e.Collation)
	}
	if len(e.GetOpclass()) > 0 {
		out.Class.Schema, out.Class.Name = t.qualified(e.Opclass)
		out.ClassWith = t.parametersOfStorage(e.Opclassopts)
	}
	return out
}

// assignments puts the columns of (a, b) = … together again, which the grammar has
// taken apart.
func (t *translator) assignments(ns []*pgquery.Node) []ast.Assignment {
	var out []ast.Assignment
	for _, n := range ns {
		r := n.GetResTarget()
		column := t.columnName(r)
		m := r.GetVal().GetMultiAssignRef()
		if m == nil {
			out = append(out, ast.Assignment{Columns: []ast.ColumnName{column}, Value: t.expr(r.GetVal())})
			continue
		}
		t.carry(m, "source", "colno", "ncolumns")
		if m.Colno > 1 && len(out) > 0 {
			last := &out[len(out)-1]
			last.Columns = append(last.Columns, column)
			continue
		}
		if row := m.Source.GetRowExpr(); row != nil && len(row.Args) != int(m.Ncolumns) {
			t.fail(sqlerr.New("42601", "number of columns does not match number of values").At(int32(t.at(row.Location))))
			return nil
		} else if row == nil && m.Source.GetSubLink() == nil {
			t.fail(sqlerr.New("0A000", "source for a multiple-column UPDATE item must be a sub-SELECT or ROW() expression"))
			return nil
		}
		value := t.expr(m.Source)
		if row, ok := value.(*ast.Row); ok && m.Ncolumns == 1 {
			value = row.Fields[0]
		}
		out = append(out, ast.Assignment{Columns: []ast.ColumnName{column}, Value: value})
	}
	return out
}

func (t *translator) update(s *pgquery.UpdateStmt) *ast.Update {
	t.carry(s, "relation", "target_list", "where_clause", "from_clause", "returning_list", "with_clause")
	out := &ast.Update{
		With:      t.with(s.WithClause),
		Only:      !s.Relation.GetInh(),
		Set:       t.assignments(s.TargetList),
		From:      t.from(s.FromClause),
		Where:     t.optional(s.WhereClause),
		Returning: t.targets(s.ReturningList),
	}
	out.Table, out.Alias = t.rangeVar(s.Relation)
	return out
}

func (t *translator) deleteStmt(s *pgquery.DeleteStmt) *ast.Delete {
	t.carry(s, "relation", "using_clause", "where_clause", "returning_list", "with_clause")
	out := &ast.Delete{
		With: t.with(s.WithClause), Only: !s.Relation.GetInh(), Using: t.from(s.UsingClause),
		Where: t.optional(s.WhereClause), Returning: t.targets(s.ReturningList),
	}
	out.Table, out.Alias = t.rangeVar(s.Relation)
	return out
}

func (t *translator) merge(s *pgquery.MergeStmt) *ast.Merge {
	if len(s.ReturningList) > 0 {
		t.fail(sqlerr.New("42601", "syntax error at or near \"RETURNING\"").RefuseUnsimulated(int(t.release), 17, "MERGE … RETURNING"))
	}
	t.carry(s, "relation", "source_relation", "join_condition", "merge_when_clauses", "with_clause")
	out := &ast.Merge{
		With: t.with(s.WithClause), Only: !s.Relation.GetInh(),
		Source: t.fromItem(s.SourceRelation), On: t.optional(s.JoinCondition),
	}
	out.Table, out.Alias = t.rangeVar(s.Relation)
	if t.release < pgdata.V17 && t.hasWords("matched", "by", "target") {
		t.requireSyntax(pgdata.V17, "BY TARGET", "by")
	}
	for _, n := range s.MergeWhenClauses {
		w := n.GetMergeWhenClause()
		t.carry(w, "match_kind", "command_type", "override", "condition", "target_list", "values")
		when := ast.MergeWhen{
			Matched: w.GetMatchKind() == pgquery.MergeMatchKind_MERGE_WHEN_MATCHED,
			Cond:    t.optional(w.GetCondition()), Override: override(w.GetOverride()),
		}
		if w.GetMatchKind() == pgquery.MergeMatchKind_MERGE_WHEN_NOT_MATCHED_BY_SOURCE {
			t.fail(sqlerr.New("42601", "syntax error at or near \"BY\"").RefuseUnsimulated(int(t.release), 17, "WHEN NOT MATCHED BY SOURCE"))
		}
		switch w.GetCommandType() {
		case pgquery.CmdType_CMD_INSERT:
			when.Action, when.Values = ast.MergeInsert, t.exprs(w.Values)
			for _, n := range w.TargetList {
				when.Columns = append(when.Columns, t.columnName(n.GetResTarget()))
			}
		case pgquery.CmdType_CMD_UPDATE:
			when.Action, when.Set = ast.MergeUpdate, t.assignments(w.TargetList)
		case pgquery.CmdType_CMD_DELETE:
			when.Action = ast.MergeDelete
		default:
			when.Action = ast.MergeNothing
		}
		out.Whens = append(out.Whens, when)
	}
	return out
}
