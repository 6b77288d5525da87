package analyze

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// An SQL-standard body knows its tables by the names that they had when it was made, as a view
// does. Unlike a view, it can write to them.

// Body analyses the statements of such a body, whose arguments are c.Variables. It returns the
// relations that they name.
func Body(c Context, stmts []ast.Statement) ([]catalog.ViewTable, error) {
	reads := &[]catalog.ViewTable{}
	for _, stmt := range stmts {
		a := newAnalyzer(c)
		a.frozen, a.reads, a.User = c.Variables.Tables(), reads, ""
		if _, err := a.command(stmt.Node); err != nil {
			return nil, err
		}
	}
	return *reads, nil
}

// frozenTable returns what the stored SQL under way knows of a relation, nil if it has no such name.
func (a *analyzer) frozenTable(n ast.TableName) *catalog.ViewTable {
	if i := slices.IndexFunc(a.frozen, func(r catalog.ViewTable) bool { return r.Schema == n.Schema && r.Name == n.Name }); i >= 0 && !n.Heir {
		return &a.frozen[i]
	}
	return nil
}

// FindTable gives the table that a statement means by a name, also in an SQL-standard body.
func FindTable(c Context, n ast.TableName) (*catalog.Table, error) {
	a := analyzer{Context: c}
	if c.Variables != nil {
		a.frozen = c.Variables.Tables()
	}
	return a.findTable(n)
}

func (a *analyzer) findTable(n ast.TableName) (*catalog.Table, error) {
	if known := a.frozenTable(n); known != nil {
		if rel, ok := a.Catalog.RelationByOID(known.OID); ok && rel.Table != nil {
			return rel.Table, nil
		}
	}
	return catalog.FindTable(a.Catalog, a.Path, n.Schema, n.Name)
}

// former has the names by which a statement knows the table that it writes to.
type former struct {
	table *catalog.Table
	name  string // "" unless the table has been renamed
	// columns are by their present names, and lack those added since. Nil: no name has changed.
	columns map[string]string
}

func (a *analyzer) formerly(n ast.TableName, t *catalog.Table) former {
	out, known := former{table: t}, a.frozenTable(n)
	if known == nil {
		return out
	}
	if t.Name != n.Name || n.Schema != "" && t.Schema != n.Schema {
		out.name = n.Name
	}
	out.columns = map[string]string{}
	for i, c := range t.Columns {
		if number := int(t.Number(i)); number <= len(known.Columns) {
			out.columns[c.Name] = known.Columns[number-1]
		}
	}
	return out
}

// present returns the name that a column has now.
func (f former) present(name string) string {
	for now, then := range f.columns {
		if then == name {
			return now
		}
	}
	return name
}

// item returns a copy of the table's item whose columns have their former names.
func (f former) item(it *item) *item {
	if f.columns == nil {
		return it
	}
	out := *it
	out.columns = slices.Clone(it.columns)
	for i := range out.columns {
		c := &out.columns[i]
		c.Name = f.columns[c.Name]
		c.hidden = c.hidden || c.Name == ""
	}
	return &out
}

// described returns a copy of t whose columns have their former names.
func (f former) described(t *catalog.Table) *catalog.Table {
	if f.columns == nil {
		return t
	}
	out := *t
	out.Columns = slices.Clone(t.Columns)
	for i, c := range t.Columns {
		out.Columns[i].Name = f.columns[c.Name]
	}
	return &out
}

// noteWritten remembers that a body names a column of the table that it writes to.
func (a *analyzer) noteWritten(name string) {
	if t := a.former.table; a.reads != nil && t != nil {
		if i, ok := t.Column(name); ok {
			a.noteRead(t.OID, t.Number(i))
		}
	}
}
