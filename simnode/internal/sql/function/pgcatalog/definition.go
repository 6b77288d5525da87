package pgcatalog

import (
	"cmp"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// qualified names a relation with its schema.
func (s *Source) qualified(schema, name string) string {
	return s.Quote(schema) + "." + s.Quote(name)
}

// tableName names a table: with its schema, or in the short form only where it needs one.
func (s *Source) tableName(t *catalog.Table, pretty bool) string {
	if pretty {
		return s.ClassOf(t.OID).Name
	}
	return s.qualified(t.Schema, t.Name)
}

// IndexDefinition writes CREATE INDEX, "" if there is no such index.
func (s *Source) IndexDefinition(oid uint32, pretty bool) (string, error) {
	r, ok := s.Reader.RelationByOID(oid)
	if !ok || r.Kind != catalog.KindIndex {
		return s.builtinIndex(oid, pretty), nil
	}
	t, ix := s.indexOf(r)
	if ix == nil {
		return "", nil
	}
	var b strings.Builder
	b.WriteString("CREATE ")
	if ix.IsDeclaredUnique() {
		b.WriteString("UNIQUE ")
	}
	b.WriteString("INDEX " + s.Quote(ix.Name) + " ON ")
	if t.Kind() == catalog.KindPartitioned {
		b.WriteString("ONLY ")
	}
	how := ix.Method
	if how == "" {
		how = "btree"
	}
	b.WriteString(s.tableName(t, pretty) + " USING " + how + " (")
	for i := range ix.Columns {
		key, err := s.IndexKey(t, ix, i, pretty)
		if err != nil {
			return "", err
		}
		if i > 0 {
			b.WriteString(", ")
		}
		b.WriteString(key + s.keyOptions(t, ix, i))
	}
	b.WriteString(")")
	if len(ix.Include) > 0 {
		b.WriteString(" INCLUDE (" + s.columnList(t, ix.Include) + ")")
	}
	if ix.NullsNotDistinct {
		b.WriteString(" NULLS NOT DISTINCT")
	}
	b.WriteString(parameters(ix.With))
	if ix.Where != "" {
		where, err := s.write(core.Kept{SQL: ix.Where, Table: t.OID, Pretty: pretty})
		if err != nil {
			return "", err
		}
		b.WriteString(" WHERE " + where)
	}
	return b.String(), nil
}

// IndexKey writes what key i of an index is made of.
func (s *Source) IndexKey(t *catalog.Table, ix *catalog.Index, i int, pretty bool) (string, error) {
	if i >= len(ix.Columns) {
		return s.Quote(t.Columns[ix.Include[i-len(ix.Columns)]].Name), nil
	}
	if c := ix.Columns[i]; c >= 0 {
		return s.Quote(t.Columns[c].Name), nil
	}
	nth := 0
	for _, c := range ix.Columns[:i] {
		if c < 0 {
			nth++
		}
	}
	key, err := s.describe(core.Kept{SQL: ix.Exprs[nth], Table: t.OID, Pretty: pretty})
	return asKey(key), err
}

// IndexColumn writes column i of an index: "" if it has no such column, and NULL if there is no such index.
func (s *Source) IndexColumn(oid uint32, i int, pretty bool) (types.Datum, error) {
	if ix := pgdata.IndexByOID(oid); ix != nil {
		if i < 0 || i >= len(ix.Columns) {
			return "", nil
		}
		return ix.Columns[i], nil
	}
	r, ok := s.Reader.RelationByOID(oid)
	if !ok || r.Kind != catalog.KindIndex {
		return nil, nil
	}
	t, ix := s.indexOf(r)
	switch {
	case ix == nil:
		return nil, nil
	case i < 0 || i >= len(ix.Columns)+len(ix.Include):
		return "", nil
	}
	return s.IndexKey(t, ix, i, pretty)
}

// asKey adds the parentheses that an expression needs in a list of keys. Of the calls in SQL's own
// words, those with the form of an operator need them: AT TIME ZONE, OVERLAPS and IS NORMALIZED.
func asKey(e core.Expression) string {
	beginsWithKeyword := e.SyntaxCall && !strings.HasPrefix(e.SQL, "(")
	if beginsWithKeyword || isCall(e.SQL) {
		return e.SQL
	}
	return "(" + e.SQL + ")"
}

// isCall reports whether an expression is nothing but the call of a function.
func isCall(sql string) bool {
	open := strings.IndexByte(sql, '(')
	if open <= 0 || !strings.HasSuffix(sql, ")") || strings.ContainsAny(sql[:open], " '[") {
		return false
	}
	depth, quoted := 0, false
	for i := open; i < len(sql); i++ {
		switch {
		case sql[i] == '\'':
			quoted = !quoted
		case quoted:
		case sql[i] == '(':
			depth++
		case sql[i] == ')':
			if depth--; depth == 0 && i < len(sql)-1 {
				return false
			}
		}
	}
	return true
}

func (s *Source) keyOptions(t *catalog.Table, ix *catalog.Index, i int) string {
	out := ""
	inherent := catalog.Column{Type: types.Text, Collation: ix.Derived[i]}
	if c := ix.Columns[i]; c >= 0 {
		inherent = t.Columns[c]
	}
	if own := t.KeyCollation(ix, i); own != "" && catalog.CollationOID(own) != collation(inherent, s.layout(inherent.Type)) {
		out += " COLLATE " + s.CollationName(own)
	}
	if tuned := ix.TunedClass(i); tuned.With != nil { // PostgreSQL then names even the default class
		out += " " + cmp.Or(s.ExtensionClass(tuned.Name), tuned.Name) + strings.TrimPrefix(parameters(tuned.With), " WITH")
	} else if i < len(ix.Classes) && ix.Classes[i] != "" {
		columns := s.indexColumns(t, ix)
		if name := s.ExtensionClass(ix.Classes[i]); name != "" {
			out += " " + name
		} else if classNamed(method(ix), ix.Classes[i]) != classFor(method(ix), columnType(t, ix, i, columns), s) {
			out += " " + ix.Classes[i]
		}
	}
	return out + [...]string{"", " DESC NULLS LAST", " NULLS FIRST", " DESC"}[option(ix, i)]
}

func (s *Source) columnList(t *catalog.Table, columns []int) string {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = s.Quote(t.Columns[c].Name)
	}
	return strings.Join(names, ", ")
}

// ConstraintDefinition writes a constraint as ALTER TABLE … ADD would have it, "" if there
// is no such constraint.
func (s *Source) ConstraintDefinition(oid uint32, pretty bool) (string, error) {
	if oid < catalog.FirstUserOID {
		return s.builtinConstraint(oid, pretty)
	}
	if t := s.tableOf("pg_constraint", oid, "conrelid"); t != nil {
		return s.ConstraintOf(t, oid, pretty)
	}
	for _, r := range s.relations(catalog.KindType) {
		if r.Type.NotNullConstraint.OID == oid {
			return "NOT NULL", nil
		}
		for i := range r.Type.Checks {
			if c := &r.Type.Checks[i]; c.OID == oid {
				return s.check(c, core.Kept{SQL: c.SQL, Value: r.Type.Base, Pretty: pretty})
			}
		}
	}
	return "", nil
}

// tableOf returns the table that a column names in a catalog's row; nil if there is none.
func (s *Source) tableOf(table string, oid uint32, column string) *catalog.Table {
	of, _ := s.Cell(table, oid, column).(uint32)
	if r, ok := s.Reader.RelationByOID(of); ok && r.Table != nil {
		return s.shown(r.Table)
	}
	return nil
}

// ConstraintOf is ConstraintDefinition for a constraint of one table.
func (s *Source) ConstraintOf(t *catalog.Table, oid uint32, pretty bool) (string, error) {
	for i := range t.Indexes {
		if ix := &t.Indexes[i]; ix.OID == oid && (ix.Constraint || ix.Primary) {
			if ix.Operators != nil && ix.Temporal == "" {
				return s.exclusionDefinition(t, ix, pretty)
			}
			return s.keyDefinition(t, ix), nil
		}
	}
	for i := range t.Columns {
		if c := &t.Columns[i]; c.NotNullConstraint.OID == oid {
			return s.notNullDefinition(c), nil
		}
	}
	for i := range t.Checks {
		if c := &t.Checks[i]; c.OID == oid {
			return s.check(c, core.Kept{SQL: c.SQL, Table: t.OID, Pretty: pretty})
		}
	}
	for i := range t.Triggers {
		if g := &t.Triggers[i]; g.OID == oid {
			return "TRIGGER" + deferring(g.Deferrable, g.Deferred), nil
		}
	}
	for i := range t.ForeignKeys {
		if k := &t.ForeignKeys[i]; k.OID == oid {
			return s.foreignKeyDefinition(t, k), nil
		}
	}
	return "", nil
}

func (s *Source) check(c *catalog.Check, k core.Kept) (string, error) {
	sql, err := s.write(k)
	out := "CHECK (" + sql + ")"
	if c.NoInherit {
		out += " NO INHERIT"
	}
	if c.NotValid {
		out += " NOT VALID"
	}
	return out, err
}

func deferring(deferrable, deferred bool) string {
	out := ""
	if deferrable {
		out = " DEFERRABLE"
	}
	if deferred {
		out += " INITIALLY DEFERRED"
	}
	return out
}

func (s *Source) notNullDefinition(c *catalog.Column) string {
	out := "NOT NULL " + s.Quote(c.Name)
	if c.NotNullConstraint.NoInherit {
		out += " NO INHERIT"
	}
	if c.NotNullConstraint.NotValid {
		out += " NOT VALID"
	}
	return out
}

func (s *Source) keyDefinition(t *catalog.Table, ix *catalog.Index) string {
	out := "UNIQUE "
	if ix.IsDeclaredPrimary() {
		out = "PRIMARY KEY "
	}
	if ix.NullsNotDistinct {
		out += "NULLS NOT DISTINCT "
	}
	out += "(" + s.columnList(t, ix.Columns)
	if ix.Temporal != "" {
		out += " WITHOUT OVERLAPS"
	}
	out += ")"
	if len(ix.Include) > 0 {
		out += " INCLUDE (" + s.columnList(t, ix.Include) + ")"
	}
	return out + deferring(ix.Deferrable, ix.Deferred)
}

func (s *Source) foreignKeyDefinition(t *catalog.Table, k *catalog.ForeignKey) string {
	out := "FOREIGN KEY (" + s.columnList(t, k.Columns) + ") REFERENCES " + s.ClassOf(k.Table).Name
	if r, ok := s.Reader.RelationByOID(k.Table); ok && r.Table != nil && r.Table.Index(k.Key) != nil {
		out += "(" + s.columnList(r.Table, ReferencedColumns(k, r.Table.Index(k.Key))) + ")"
	}
	if k.Match == 'f' {
		out += " MATCH FULL"
	}
	actions := map[catalog.Action]string{
		catalog.Restrict: "RESTRICT", catalog.Cascade: "CASCADE", catalog.SetNull: "SET NULL", catalog.SetDefault: "SET DEFAULT",
	}
	if a := actions[k.OnUpdate]; a != "" {
		out += " ON UPDATE " + a
	}
	if a := actions[k.OnDelete]; a != "" {
		out += " ON DELETE " + a
	}
	if k.SetColumns != nil {
		out += " (" + s.columnList(t, k.SetColumns) + ")"
	}
	out += deferring(k.Deferrable, k.Deferred)
	if k.NotValid {
		out += " NOT VALID"
	}
	return out
}

// TriggerDefinition writes CREATE TRIGGER, "" if there is no such trigger.
func (s *Source) TriggerDefinition(oid uint32, pretty bool) (string, error) {
	if t := s.tableOf("pg_trigger", oid, "tgrelid"); t != nil {
		for i := range t.Triggers {
			if t.Triggers[i].OID == oid {
				return s.triggerDefinition(t, &t.Triggers[i], pretty)
			}
		}
	}
	return "", nil
}

func (s *Source) triggerDefinition(t *catalog.Table, g *catalog.Trigger, pretty bool) (string, error) {
	out := "CREATE TRIGGER "
	if g.Constraint {
		out = "CREATE CONSTRAINT TRIGGER "
	}
	var events []string
	for _, e := range []string{"INSERT", "DELETE", "UPDATE", "TRUNCATE"} {
		for _, have := range g.Events {
			if have != e {
				continue
			}
			if e == "UPDATE" && len(g.Columns) > 0 {
				e += " OF " + s.columnList(t, g.Columns)
			}
			events = append(events, e)
		}
	}
	out += s.Quote(g.Name) + " " + g.Timing + " " + strings.Join(events, " OR ") + " ON " + s.tableName(t, pretty) + " "
	if g.Constraint {
		out += map[bool]string{false: "NOT "}[g.Deferrable] + "DEFERRABLE INITIALLY " + map[bool]string{true: "DEFERRED ", false: "IMMEDIATE "}[g.Deferred]
	}
	if g.Old != "" || g.New != "" {
		out += "REFERENCING "
		if g.Old != "" {
			out += "OLD TABLE AS " + s.Quote(g.Old) + " "
		}
		if g.New != "" {
			out += "NEW TABLE AS " + s.Quote(g.New) + " "
		}
	}
	out += "FOR EACH STATEMENT "
	if g.EachRow {
		out = strings.TrimSuffix(out, "STATEMENT ") + "ROW "
	}
	if g.When != "" {
		when, err := s.write(core.Kept{SQL: g.When, Table: t.OID, Trigger: true, Pretty: pretty})
		if err != nil {
			return "", err
		}
		out += "WHEN (" + when + ") "
	}
	args := make([]string, len(g.Args))
	for i, a := range g.Args {
		args[i] = "'" + strings.ReplaceAll(a, "'", "''") + "'"
	}
	function := g.Function
	if found, err := s.ObjectNamed(types.RegprocOID, g.Function); err == nil {
		function = s.FunctionName(found)
	}
	return out + "EXECUTE FUNCTION " + function + "(" + strings.Join(args, ", ") + ")", nil
}

func (s *Source) exclusionDefinition(t *catalog.Table, ix *catalog.Index, pretty bool) (string, error) {
	var keys []string
	for i, operator := range ix.Operators {
		key, err := s.IndexKey(t, ix, i, pretty)
		if err != nil {
			return "", err
		}
		keys = append(keys, key+s.keyOptions(t, ix, i)+" WITH "+operator)
	}
	out := "EXCLUDE USING " + cmp.Or(ix.Method, "btree") + " (" + strings.Join(keys, ", ") + ")"
	if len(ix.Include) > 0 {
		out += " INCLUDE (" + s.columnList(t, ix.Include) + ")"
	}
	out += parameters(ix.With)
	if ix.Where != "" {
		where, err := s.write(core.Kept{SQL: ix.Where, Table: t.OID, Pretty: pretty})
		if err != nil {
			return "", err
		}
		out += " WHERE (" + where + ")"
	}
	return out + deferring(ix.Deferrable, ix.Deferred), nil
}

// parameters writes WITH and the storage parameters of an index, "" for none.
func parameters(options []string) string {
	if len(options) == 0 {
		return ""
	}
	var out []string
	for _, option := range options {
		name, value, _ := strings.Cut(option, "=")
		if catalog.QuoteIdentifier(value) != value {
			value = "'" + value + "'"
		}
		out = append(out, name+"="+value)
	}
	return " WITH (" + strings.Join(out, ", ") + ")"
}

// StandardBody describes the SQL-standard body of a function. It is empty for a body in a string,
// and for one that can't be written, which is then shown as a string.
func (s *Source) StandardBody(f *catalog.Function) core.Expression {
	if f != nil && f.Atomic && s.Session != nil && s.Session.Describe != nil {
		if body, err := s.Session.Describe(core.Kept{Body: f}); err == nil {
			return body
		}
	}
	return core.Expression{}
}

// BodyText returns the body of a function as a string, "" if StandardBody can write it.
func (s *Source) BodyText(f *catalog.Function) string {
	switch {
	case !f.Atomic:
		return f.Body
	case s.StandardBody(f).SQL != "":
		return ""
	}
	return cmp.Or(f.Written, f.Body)
}
