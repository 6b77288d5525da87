package relation

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// form compiles what makes new rows of old ones, and checks them.
func (d *draft) form() (*form, error) {
	f, err := d.formOfColumns()
	if err != nil {
		return nil, err
	}
	for _, name := range d.notNull {
		if err := f.addNotNull(name); err != nil {
			return nil, err
		}
	}
	for _, c := range d.Checks {
		if !slices.Contains(d.checks, c.Name) {
			continue
		}
		if err := f.addCheck(&c); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// formOfColumns is form without the constraints.
func (d *draft) formOfColumns() (*form, error) {
	f := &form{draft: d, fills: make([]func(old, next types.Row) (types.Datum, error), len(d.Columns))}
	for i := range d.Columns {
		if err := f.column(i); err != nil {
			return nil, err
		}
	}
	return f, nil
}

// addNotNull requires a value in a column, unless the command has dropped or filled it.
func (f *form) addNotNull(name string) (err error) {
	i, ok := f.Column(name)
	if !ok || f.isFilled(name) {
		return nil
	}
	value := func(row types.Row) (types.Datum, error) { return row[i], nil }
	if f.Columns[i].Virtual {
		value, err = f.generatedValue(i)
	}
	f.notNull = append(f.notNull, rowRule{name: name, value: func(row types.Row) (types.Datum, error) {
		d, err := value(row)
		return d != nil, err
	}})
	return err
}

func (f *form) addCheck(c *catalog.Check) error {
	x, slots, err := f.analyzeOverRow(c.SQL, analyze.InCheck)
	if err != nil {
		return err
	}
	rule := rowRule{name: c.Name}
	rule.value, err = f.compile(x, slots)
	switch {
	case c.NotNull: // of a partition
		f.notNull = append(f.notNull, rule)
	case f.moved && !f.IsPart() && f.callsUserFunction(x):
		f.lateChecks = append(f.lateChecks, rule)
	default:
		f.checks = append(f.checks, rule)
	}
	return err
}

func (f *form) column(i int) error {
	c, from := &f.Columns[i], f.draft.fills[i]
	switch {
	case c.Virtual:
		return nil
	case from.generates(c):
		value, err := f.generatedValue(i)
		f.generated = append(f.generated, rowRule{column: i, value: value})
		return err
	case from.computedOnce:
		f.fills[i] = func(types.Row, types.Row) (types.Datum, error) { return from.value, nil }
		return nil
	case from.from < 0:
		value, err := f.defaultValue(cmp.Or(from.added, c))
		if value != nil {
			f.fills[i] = func(types.Row, types.Row) (types.Datum, error) { return value(nil) }
		}
		return err
	case from.cast:
		value, err := f.converted(i)
		f.fills[i] = func(old, _ types.Row) (types.Datum, error) { return value(old) }
		return err
	}
	f.fills[i] = func(old, _ types.Row) (types.Datum, error) { return old[from.from], nil }
	return nil
}

// overRow compiles a stored expression over the new row.
func (d *draft) overRow(text, clause string) (func(types.Row) (types.Datum, error), error) {
	x, slots, err := d.analyzeOverRow(text, clause)
	if err != nil {
		return nil, err
	}
	return d.compile(x, slots)
}

func (d *draft) analyzeOverRow(text, clause string) (_ tree.Expr, slots int, _ error) {
	m := d.Meaning()
	e, err := analyze.ParseExpr(m, text)
	if err != nil {
		return nil, 0, err
	}
	return analyze.OverTable(m, e, d.Table, clause)
}

func (c *Command) compile(x tree.Expr, slots int) (func(types.Row) (types.Datum, error), error) {
	code, err := c.Env.Expression(c.Ctx, c.Tx, x, slots)
	if err != nil {
		return nil, err
	}
	return code.Eval, nil
}

// generatedValue compiles the expression of a generated column.
func (d *draft) generatedValue(i int) (func(types.Row) (types.Datum, error), error) {
	x, slots, err := d.generation(i)
	if err != nil {
		return nil, err
	}
	return d.compile(x, slots)
}

// generation analyses the expression of generated column i, over the new row.
func (d *draft) generation(i int) (_ tree.Expr, slots int, _ error) {
	t := *d.Table
	if d.passes(t.Columns[i].Name, ast.SetExpression) { // the partitions may not have the new expression yet
		t.Partition = nil
	}
	return analyze.Generation(d.Meaning(), &t, i)
}

// defaultValue compiles the default of a new column, nil if it is NULL.
func (d *draft) defaultValue(c *catalog.Column) (func(types.Row) (types.Datum, error), error) {
	x, slots, err := d.defaultOf(d.Meaning(), c)
	if err != nil || x == nil {
		return nil, err
	}
	return d.compile(x, slots)
}

// defaultOf analyses the default of a new column, nil if it is NULL.
func (d *draft) defaultOf(m analyze.Context, c *catalog.Column) (_ tree.Expr, slots int, _ error) {
	if c.Serial != 0 {
		return &tree.Nextval{T: c.Type, Sequence: c.Serial}, 0, nil
	}
	text := c.Default
	if rel, ok := d.Tx.RelationByOID(c.Type); ok && rel.Type != nil && rel.Type.Kind == 'd' {
		text = cmp.Or(text, rel.Type.Default, "NULL")
	}
	if text == "" {
		return nil, 0, nil
	}
	e, err := analyze.ParseExpr(m, text)
	if err != nil {
		return nil, 0, err
	}
	x, slots, err := analyze.Default(m, e)
	if err != nil {
		return nil, 0, err
	}
	x, err = analyze.Assign(m, x, c.Type, c.TypMod, c.Name, e)
	return x, slots, err
}

// converted compiles what ALTER COLUMN TYPE makes of a column, over the old row.
func (f *form) converted(i int) (func(types.Row) (types.Datum, error), error) {
	c, from := &f.Columns[i], f.draft.fills[i]
	x, slots, err := f.conversion(c, from)
	if err != nil {
		return nil, err
	}
	return f.compile(x, slots)
}

// conversion gives the expression that makes the new value of a column of the old row.
func (d *draft) conversion(c *catalog.Column, from fill) (tree.Expr, int, error) {
	m, e := d.Meaning(), from.using
	if e == nil {
		e = &ast.ColumnRef{Name: d.old.Columns[from.from].Name}
	}
	x, slots, err := analyze.OverTable(m, e, d.old, analyze.InTransform)
	if err != nil {
		return nil, 0, err
	}
	out, err := analyze.Assign(m, x, c.Type, c.TypMod, c.Name, e)
	if err == nil || x.Type() == types.Unknown { // an invalid literal has an error of its own
		return out, slots, err
	}
	name := m.Values.Format(c.Type, types.NoTypmod)
	if from.using == nil {
		return nil, 0, sqlerr.New("42804", "column \"%s\" cannot be cast automatically to type %s", c.Name, name).
			WithHint("You might need to specify \"USING %s::%s\".", catalog.QuoteIdentifier(c.Name), m.Values.Format(c.Type, c.TypMod))
	}
	return nil, 0, sqlerr.New("42804", "result of USING clause for column \"%s\" cannot be cast automatically to type %s", c.Name, name).
		WithHint("You might need to add an explicit cast.")
}
