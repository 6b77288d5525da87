package parse

import (
	"strconv"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/grammar"
)

func (t *translator) createTable(s *pgquery.CreateStmt) *ast.CreateTable {
	t.tablespace(s.Tablespacename)
	t.accessMethod(s.AccessMethod)
	t.carry(s, "tablespacename", "access_method", "relation", "table_elts", "if_not_exists", "options", "oncommit", "inh_relations", "partspec", "partbound")
	out := &ast.CreateTable{IfNotExists: s.IfNotExists, With: t.parametersOfStorage(s.Options)}
	for _, n := range s.InhRelations {
		if parent, _ := t.rangeVar(n.GetRangeVar()); s.Partbound == nil {
			out.Inherits = append(out.Inherits, parent)
		}
	}
	out.Table, out.Persistence = t.created(s.Relation, s.Oncommit)
	out.PartitionBy = t.partitionBy(s.Partspec)
	if s.Partbound != nil {
		parent, _ := t.rangeVar(s.InhRelations[0].GetRangeVar())
		out.PartitionOf, out.Bound = &parent, t.partitionBound(s.Partbound)
	}
	for _, n := range s.TableElts {
		switch e := n.GetNode().(type) {
		case *pgquery.Node_ColumnDef:
			column, constraints := t.columnDef(e.ColumnDef, out.Table.Name)
			out.Columns, out.Constraints = append(out.Columns, column), append(out.Constraints, constraints...)
		case *pgquery.Node_Constraint:
			k := t.constraint(e.Constraint)
			k.NotValid = false // a new table has no rows that could violate it
			out.Constraints = append(out.Constraints, k)
		case *pgquery.Node_TableLikeClause:
			out.Columns = append(out.Columns, ast.ColumnDef{Like: t.likeTable(e.TableLikeClause)})
		default:
			t.refuse(n)
		}
	}
	return out
}

func (t *translator) likeTable(l *pgquery.TableLikeClause) *ast.LikeTable {
	t.carry(l, "relation", "options")
	has := func(o pgquery.TableLikeOption) bool { return l.Options&(1<<(o-1)) != 0 }
	out := &ast.LikeTable{
		Comments:    has(pgquery.TableLikeOption_CREATE_TABLE_LIKE_COMMENTS),
		Constraints: has(pgquery.TableLikeOption_CREATE_TABLE_LIKE_CONSTRAINTS),
		Defaults:    has(pgquery.TableLikeOption_CREATE_TABLE_LIKE_DEFAULTS),
		Generated:   has(pgquery.TableLikeOption_CREATE_TABLE_LIKE_GENERATED),
		Identity:    has(pgquery.TableLikeOption_CREATE_TABLE_LIKE_IDENTITY),
		Indexes:     has(pgquery.TableLikeOption_CREATE_TABLE_LIKE_INDEXES),
		Storage:     has(pgquery.TableLikeOption_CREATE_TABLE_LIKE_STORAGE),
	}
	out.Table, _ = t.rangeVar(l.Relation)
	return out
}

// columnDef reads a column and the constraints that stand with it.
func (t *translator) columnDef(d *pgquery.ColumnDef, table string) (ast.ColumnDef, []ast.Constraint) {
	t.carry(d, "colname", "type_name", "is_local", "constraints", "location", "coll_clause", "storage_name", "compression")
	if d.StorageName != "" {
		t.requireSyntax(pgdata.V16, "STORAGE of a new column", "storage")
	}
	c := &columnParts{table: table, col: ast.ColumnDef{At: t.at(d.Location), Name: d.Colname, Storage: t.storage(d.StorageName)}}
	if d.TypeName != nil { // a partition's column has its parent's
		c.col.Type = t.typeName(d.TypeName)
	}
	if d.CollClause != nil {
		c.col.Collation.Schema, c.col.Collation.Name = t.qualified(d.CollClause.Collname)
		c.col.CollationAt = t.at(d.CollClause.Location)
	}
	for _, n := range d.Constraints {
		part := n.GetConstraint()
		if part == nil {
			t.refuse(n)
			break
		}
		t.columnConstraint(c, part)
	}
	return c.col, c.constraints
}

// storage reads the mode of STORAGE, which may be "".
func (t *translator) storage(name string) byte {
	mode, ok := map[string]byte{"": 0, "default": 0, "plain": 'p', "external": 'e', "extended": 'x', "main": 'm'}[strings.ToLower(name)]
	if !ok {
		t.fail(sqlerr.New("22023", "invalid storage type \"%s\"", name))
	}
	if name == "default" {
		t.requireSyntax(pgdata.V16, "SET STORAGE DEFAULT", name)
	}
	return mode
}

// columnParts is a column while its constraints are read.
type columnParts struct {
	table       string
	col         ast.ColumnDef
	constraints []ast.Constraint
}

func (t *translator) columnConstraint(to *columnParts, c *pgquery.Constraint) {
	col := &to.col
	fail := func(text string) {
		t.fail(sqlerr.New("42601", text+" for column \"%s\" of table \"%s\"", col.Name, to.table).At(int32(t.at(c.Location))))
	}
	switch c.Contype {
	case pgquery.ConstrType_CONSTR_NULL:
		if col.NotNull || col.Identity != nil {
			fail("conflicting NULL/NOT NULL declarations")
		}
		col.Null = true
	case pgquery.ConstrType_CONSTR_NOTNULL:
		if col.Null {
			fail("conflicting NULL/NOT NULL declarations")
		}
		col.NotNull = true
		if c.Conname != "" {
			col.NotNullNames = append(col.NotNullNames, c.Conname)
		}
	case pgquery.ConstrType_CONSTR_DEFAULT:
		if col.Default != nil {
			fail("multiple default values specified")
		}
		col.Default, col.DefaultSQL = t.expr(c.RawExpr), t.sql(c.RawExpr)
	case pgquery.ConstrType_CONSTR_GENERATED:
		if col.Generated != nil {
			fail("multiple generation clauses specified")
		}
		col.Generated, col.GeneratedSQL = t.expr(c.RawExpr), t.sql(c.RawExpr)
		col.Virtual = c.GeneratedWhen == grammar.Virtual
	case pgquery.ConstrType_CONSTR_IDENTITY:
		if col.Identity != nil {
			fail("multiple identity specifications")
		}
		if col.Null {
			fail("conflicting NULL/NOT NULL declarations")
		}
		col.Identity = &ast.Identity{At: t.at(c.Location), Always: c.GeneratedWhen == "a", Options: t.sequenceOptions(c.Options)}
	default:
		t.columnKey(to, c)
	}
	switch {
	case col.Default != nil && col.Identity != nil:
		fail("both default and identity specified")
	case col.Default != nil && col.Generated != nil:
		fail("both default and generation expression specified")
	case col.Identity != nil && col.Generated != nil:
		fail("both identity and generation expression specified")
	}
}

// columnKey reads a constraint that a column shares with tables, or an attribute of the one
// before it.
func (t *translator) columnKey(to *columnParts, c *pgquery.Constraint) {
	var last *ast.Constraint
	if n := len(to.constraints); n > 0 {
		last = &to.constraints[n-1]
	}
	switch c.Contype {
	case pgquery.ConstrType_CONSTR_ATTR_DEFERRABLE, pgquery.ConstrType_CONSTR_ATTR_DEFERRED,
		pgquery.ConstrType_CONSTR_ATTR_NOT_DEFERRABLE, pgquery.ConstrType_CONSTR_ATTR_IMMEDIATE:
		if last == nil || last.Kind == ast.Check {
			t.fail(sqlerr.New("42601", "misplaced %s clause", attributeName(c.Contype)).At(int32(t.at(c.Location))))
			return
		}
		switch c.Contype {
		case pgquery.ConstrType_CONSTR_ATTR_DEFERRABLE:
			last.Deferrable = true
		case pgquery.ConstrType_CONSTR_ATTR_DEFERRED:
			last.Deferrable, last.Deferred = true, true
		}
		return
	}
	out := t.constraint(c)
	if out.Kind != ast.Check {
		out.Columns = []string{to.col.Name}
	}
	to.constraints = append(to.constraints, out)
}

func attributeName(c pgquery.ConstrType) string {
	switch c {
	case pgquery.ConstrType_CONSTR_ATTR_DEFERRABLE:
		return "DEFERRABLE"
	case pgquery.ConstrType_CONSTR_ATTR_NOT_DEFERRABLE:
		return "NOT DEFERRABLE"
	case pgquery.ConstrType_CONSTR_ATTR_DEFERRED:
		return "INITIALLY DEFERRED"
	default:
		return "INITIALLY IMMEDIATE"
	}
}

// constraint reads a constraint of a table.
func (t *translator) constraint(c *pgquery.Constraint) ast.Constraint {
	t.carry(c, "contype", "conname", "location", "keys", "deferrable", "initdeferred", "skip_validation", "initially_valid",
		"is_no_inherit", "raw_expr", "nulls_not_distinct", "including", "indexname", "indexspace", "options",
		"exclusions", "access_method", "where_clause", "pktable", "fk_attrs", "pk_attrs", "fk_matchtype", "fk_upd_action", "fk_del_action", "fk_del_set_cols")
	out := ast.Constraint{
		At: t.at(c.Location), Name: c.Conname, Columns: t.names(c.Keys), Include: t.names(c.Including), Index: c.Indexname,
		NotValid: c.SkipValidation, NoInherit: c.IsNoInherit, Deferrable: c.Deferrable, Deferred: c.Initdeferred,
		With: t.parametersOfStorage(c.Options), NullsNotDistinct: c.NullsNotDistinct, WithoutOverlaps: c.AccessMethod == grammar.WithoutOverlaps,
	}
	switch c.Contype {
	case pgquery.ConstrType_CONSTR_PRIMARY:
		out.Kind = ast.PrimaryKey
	case pgquery.ConstrType_CONSTR_UNIQUE:
		out.Kind = ast.Unique
	case pgquery.ConstrType_CONSTR_CHECK:
		out.Kind, out.Check, out.SQL = ast.Check, t.expr(c.RawExpr), t.sql(c.RawExpr)
	case pgquery.ConstrType_CONSTR_FOREIGN:
		out.Kind, out.Columns = ast.ForeignKey, t.names(c.FkAttrs)
		out.References = ast.References{
			Columns: t.names(c.PkAttrs), Match: letter(c.FkMatchtype), OnDelete: letter(c.FkDelAction), OnUpdate: letter(c.FkUpdAction),
			SetColumns: t.names(c.FkDelSetCols),
		}
		out.References.Table, _ = t.rangeVar(c.Pktable)
	case pgquery.ConstrType_CONSTR_EXCLUSION:
		out.Kind, out.Exclusion = ast.Exclude, &ast.Excluding{
			Method: c.AccessMethod, Where: t.optional(c.WhereClause), WhereSQL: t.sql(c.WhereClause),
		}
		for _, n := range c.Exclusions {
			pair := t.list(n)
			_, operator := t.qualified(t.list(pair[1]))
			out.Exclusion.Keys = append(out.Exclusion.Keys, t.indexKey(pair[0].GetIndexElem()))
			out.Exclusion.Operators = append(out.Exclusion.Operators, operator)
		}
	default:
		t.unsupported("this constraint")
	}
	return out
}

func letter(s string) byte {
	if s == "" {
		return 0
	}
	return s[0]
}

// sequenceOptions reads the options of a sequence.
func (t *translator) sequenceOptions(ns []*pgquery.Node) []ast.SequenceOption {
	var out []ast.SequenceOption
	for _, n := range ns {
		d := n.GetDefElem()
		o := ast.SequenceOption{At: t.at(d.GetLocation()), Name: d.GetDefname()}
		switch a := d.GetArg().GetNode().(type) {
		case nil:
		case *pgquery.Node_Integer:
			o.Value = strconv.Itoa(int(a.Integer.Ival))
		case *pgquery.Node_Float:
			o.Value = a.Float.Fval
		case *pgquery.Node_Boolean:
			o.Value = strconv.FormatBool(a.Boolean.Boolval)
		case *pgquery.Node_List:
			o.Names = t.names(a.List.Items)
		case *pgquery.Node_TypeName:
			o.Type = t.typeName(a.TypeName)
		default:
			t.unsupported("this option of a sequence")
		}
		out = append(out, o)
	}
	return out
}
