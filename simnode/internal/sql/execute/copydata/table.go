package copydata

import (
	"fmt"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Table is the relation that a COPY names, with the columns that it copies.
type Table struct {
	table   *catalog.Table
	columns []int
	options *Options
}

// NewTable checks the column names of a COPY and its options. Nil names stand for all columns that are
// not generated.
func NewTable(t *catalog.Table, names []string, o *Options) (*Table, error) {
	columns, err := copyColumns(t, names)
	if err != nil {
		return nil, err
	}
	if err := checkForced(t, columns, o); err != nil {
		return nil, err
	}
	return &Table{t, columns, o}, nil
}

// Types gives the types of the copied columns.
func (c *Table) Types() (out []types.OID) {
	for _, i := range c.columns {
		out = append(out, c.table.Columns[i].Type)
	}
	return out
}

// Binary reports whether the data has the binary format.
func (c *Table) Binary() bool { return c.options.Format == Binary }

// Select writes the query that gives the rows.
func (c *Table) Select() string {
	return "SELECT " + columnList(c.table, c.columns) + " FROM " + c.table.WithoutHeirs()
}

// Writable is nil if rows can be copied to the relation.
func (c *Table) Writable() error {
	t := c.table
	switch {
	case t.System():
		return sqlerr.New("42501", "permission denied: \"%s\" is a system catalog", t.Name)
	case t.Kind() == catalog.KindView:
		return sqlerr.New("42809", "cannot copy to view \"%s\"", t.Name).
			WithHint("To enable copying to a view, provide an INSTEAD OF INSERT trigger.")
	case t.Kind() == catalog.KindMaterialized:
		return sqlerr.New("42809", "cannot copy to materialized view \"%s\"", t.Name)
	}
	return nil
}

// Insert writes the INSERT that takes a row as its parameters. where may be empty.
func (c *Table) Insert(where string) string {
	into := "INSERT INTO " + qualified(c.table)
	if len(c.columns) == 0 {
		return into + " DEFAULT VALUES"
	}
	var params []string
	overriding := ""
	for i, column := range c.columns {
		params = append(params, fmt.Sprintf("$%d", i+1))
		if c.table.Columns[column].Identity != 0 {
			overriding = " OVERRIDING SYSTEM VALUE"
		}
	}
	list := columnList(c.table, c.columns)
	into += " (" + list + ")" + overriding
	values := " VALUES (" + strings.Join(params, ", ") + ")"
	if where == "" {
		return into + values
	}
	return into + " SELECT * FROM (" + values + ") AS " + catalog.QuoteIdentifier(c.table.Name) + " (" + list + ") WHERE " + where
}

// Readable is nil if the rows of a relation can be copied to the client.
func (c *Table) Readable() error {
	t, what := c.table, ""
	switch t.Kind() {
	case catalog.KindView:
		what = "view"
	case catalog.KindMaterialized:
		what = "materialized view"
	case catalog.KindPartitioned:
		what = "partitioned table"
	default:
		return nil
	}
	return sqlerr.New("42809", "cannot copy from %s \"%s\"", what, t.Name).WithHint("Try the COPY (SELECT ...) TO variant.")
}

// copyColumns gives the positions of the columns that a COPY names, or of all.
func copyColumns(t *catalog.Table, names []string) ([]int, error) {
	var out []int
	if names == nil {
		for i := range t.Columns {
			if t.Columns[i].Generated == "" {
				out = append(out, i)
			}
		}
		return out, t.RequireOwnOrder("COPY without a list of columns")
	}
	used := map[int]bool{}
	for _, name := range names {
		i, ok := t.Column(name)
		switch {
		case !ok:
			return nil, sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", name, t.Name)
		case t.Columns[i].Generated != "":
			return nil, sqlerr.New("42P10", "column \"%s\" is a generated column", name).
				WithDetail("Generated columns cannot be used in COPY.")
		case used[i]:
			return nil, sqlerr.New("42701", "column \"%s\" specified more than once", name)
		}
		used[i] = true
		out = append(out, i)
	}
	return out, nil
}

// checkForced checks the columns that options name.
func checkForced(t *catalog.Table, columns []int, o *Options) error {
	for _, list := range []struct {
		option string
		names  []string
	}{{"FORCE_QUOTE", o.ForceQuote}, {"FORCE_NOT_NULL", o.ForceNotNull}, {"FORCE_NULL", o.ForceNull}} {
		for _, name := range list.names {
			i, ok := t.Column(name)
			if !ok {
				return sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", name, t.Name)
			}
			found := false
			for _, c := range columns {
				found = found || c == i
			}
			if !found {
				return sqlerr.New("42P10", "%s column \"%s\" not referenced by COPY", list.option, name)
			}
		}
	}
	return nil
}

func columnList(t *catalog.Table, columns []int) string {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = catalog.QuoteIdentifier(t.Columns[c].Name)
	}
	return strings.Join(names, ", ")
}

func qualified(t *catalog.Table) string {
	return catalog.QuoteIdentifier(t.Schema) + "." + catalog.QuoteIdentifier(t.Name)
}

// Temporary reports whether the table is a temporary one.
func (t *Table) Temporary() bool { return catalog.IsTemporary(t.table.Schema) }
