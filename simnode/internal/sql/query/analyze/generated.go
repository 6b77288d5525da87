package analyze

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Generation analyses the value of generated column i over a row of its table, which is relation 0. The rows
// of a partition that has an expression of its own get that one.
func Generation(c Context, t *catalog.Table, i int) (x tree.Expr, slots int, err error) {
	column := &t.Columns[i]
	var parts []*catalog.Table
	if t.Partition != nil {
		parts = t.AllParts(c.Catalog)
	}
	return generation(c, t, column, column.Generated, parts)
}

// generation analyses text as the value of a column, except for the rows of those parts that have another.
func generation(c Context, t *catalog.Table, column *catalog.Column, text string, parts []*catalog.Table) (tree.Expr, int, error) {
	analyse := func(t *catalog.Table) (tree.Expr, int, error) { return generationOver(c, t, column, text, parts) }
	if len(t.Columns) < wideColumns || len(parts) > 0 {
		return analyse(t)
	}
	e, err := ParseExpr(c, text)
	if err != nil {
		return nil, 0, err
	}
	return overNamedColumns(t, e, analyse)
}

func generationOver(c Context, t *catalog.Table, column *catalog.Column, text string, parts []*catalog.Table) (tree.Expr, int, error) {
	s := &scope{analyzer: newAnalyzer(c), query: &tree.Query{}, clause: InGenerated}
	it, err := s.targetItem(t, "")
	if err != nil {
		return nil, 0, err
	}
	s.items = []*item{it}
	byPart := &tree.Case{T: column.Type}
	if byPart.Else, err = s.valueOf(text, column.Type, column.TypMod, column.Name); err != nil {
		return nil, 0, err
	}
	for _, part := range parts {
		own := generationIn(part, column.Name)
		if own == "" || own == text || part.Kind() == catalog.KindPartitioned {
			continue
		}
		var when tree.When
		_, within := part.Within(c.Catalog)
		if when.Cond, err = s.valueOf(within, types.Bool, types.NoTypmod, ""); err != nil {
			return nil, 0, err
		}
		if when.Result, err = s.valueOf(own, column.Type, column.TypMod, column.Name); err != nil {
			return nil, 0, err
		}
		byPart.Whens = append(byPart.Whens, when)
	}
	if byPart.Whens == nil {
		return byPart.Else, s.slots, nil
	}
	return byPart, s.slots, nil
}

// valueOf analyses a stored expression as the value of a column.
func (s *scope) valueOf(text string, oid types.OID, typmod int32, column string) (tree.Expr, error) {
	e, err := s.parseExpr(text)
	if err != nil {
		return nil, err
	}
	x, err := s.expr(e)
	if err != nil {
		return nil, err
	}
	return s.Assign(x, oid, typmod, column, e)
}

// generationIn returns the expression of a table's column, "" if it has none.
func generationIn(t *catalog.Table, column string) string {
	if i, ok := t.Column(column); ok {
		return t.Columns[i].Generated
	}
	return ""
}

// virtualColumns returns what computes the virtual columns of a stored table. t may be nil. As in PostgreSQL,
// a statement uses the expressions of the table that it names, even for the rows of a partition or an heir
// that has others. A constraint uses those of the row's own partition.
func (s *scope) virtualColumns(t, named *catalog.Table) (out map[int]*tree.Virtual) {
	if t == nil || s.clause == InGenerated { // which can't read one
		return nil
	}
	for i := range t.Columns {
		column := &t.Columns[i]
		if !column.Virtual {
			continue
		}
		// The expression has only built-in functions and types.
		c := Context{Catalog: s.Catalog, Path: catalog.NewPath(catalog.SchemaCatalog, t.Schema), Values: s.Values, Parse: s.Parse}
		v := &tree.Virtual{}
		if slices.Contains(overRow, s.clause) {
			v.Expr, v.Slots, v.Err = Generation(c, t, i)
		} else {
			v.Expr, v.Slots, v.Err = generation(c, t, column, cmp.Or(generationIn(cmp.Or(named, t), column.Name), column.Generated), nil)
		}
		if out == nil {
			out = map[int]*tree.Virtual{}
		}
		out[i] = v
	}
	return out
}

// namedTarget returns the table that a command names, if it writes to t on its behalf. That is the parent of
// an heir, or a partition of t. Otherwise it returns nil.
func (a *analyzer) namedTarget(t *catalog.Table) *catalog.Table {
	if part := a.written; part != nil && part.IsPart() && t.Partition != nil { // see partTarget
		return part
	}
	return a.former.parent
}
