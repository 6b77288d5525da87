package analyze

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/hstore"
	"github.com/anywriter/anywriter/simnode/internal/value/jsonb"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// part gives a column's new value where only a part of it is assigned to: before with value
// in that place. A nil value means DEFAULT, which a part doesn't have.
func (s *scope) part(c *catalog.Column, n ast.ColumnName, before, value tree.Expr, where ast.Expr) (tree.Expr, error) {
	if value == nil {
		what := "an array element"
		if n.Steps[0].Name != "" {
			what = "a subfield"
		}
		return nil, sqlerr.New("0A000", "cannot set %s to DEFAULT", what).At(n.Position())
	}
	p := &partial{scope: s, name: n, value: value, where: where}
	return p.store(before, c.TypMod, c.Name, n.Steps)
}

// partial is one assignment to a part of a column.
type partial struct {
	*scope
	name  ast.ColumnName
	value tree.Expr
	where ast.Expr
}

// store replaces the part that steps lead to. name is what messages call the whole.
func (p *partial) store(whole tree.Expr, typmod int32, name string, steps []ast.Step) (tree.Expr, error) {
	t := whole.Type()
	base := p.Values.BaseType(t)
	if t != base {
		whole = &tree.Cast{To: base, TypMod: types.NoTypmod, Arg: whole}
	}
	var out tree.Expr
	var err error
	if steps[0].Name != "" {
		out, err = p.field(whole, base, name, steps)
	} else {
		out, err = p.element(whole, base, typmod, name, steps)
	}
	if err != nil || t == base {
		return out, err
	}
	return &tree.Cast{To: t, TypMod: types.NoTypmod, Arg: out}, nil
}

func (p *partial) field(whole tree.Expr, t types.OID, name string, steps []ast.Step) (tree.Expr, error) {
	composite := p.Values.User(t)
	if composite == nil || composite.Kind != 'c' {
		return nil, sqlerr.New("42804", "cannot assign to field \"%s\" of column \"%s\" because its type %s is not a composite type",
			steps[0].Name, name, p.NameOf(t)).At(p.name.Position())
	}
	i := slices.IndexFunc(p.knownFields(t, composite.Fields), func(f types.Field) bool { return f.Name == steps[0].Name })
	if i < 0 {
		return nil, sqlerr.New("42703", "cannot assign to field \"%s\" of column \"%s\" because there is no such column in data type %s",
			steps[0].Name, name, p.NameOf(t)).At(p.name.Position())
	}
	f := composite.Fields[i]
	value, err := p.inner(&tree.Field{T: f.Type, TypMod: f.TypMod, Arg: whole, Index: i, Name: f.Name}, f.Type, f.TypMod, f.Name, steps[1:], "subfield \"%s\" is of type %s but expression is of type %s")
	return &tree.Store{T: t, Arg: whole, Value: value, Index: i, Fields: composite.Fields}, err
}

func (p *partial) element(whole tree.Expr, t types.OID, typmod int32, name string, steps []ast.Step) (tree.Expr, error) {
	if t == types.PointOID {
		return nil, sqlerr.Unsupported("assignment to a coordinate of a point")
	}
	if t == hstore.OID {
		return p.hstorePart(whole, name, steps)
	}
	elem := p.Values.Elem(t)
	if elem == 0 && t != types.JSONB {
		return nil, sqlerr.New("42804", "cannot subscript type %s because it does not support subscripting", p.NameOf(t)).At(p.name.Position())
	}
	n := slices.IndexFunc(steps, func(s ast.Step) bool { return s.Name != "" })
	if n < 0 {
		n = len(steps)
	}
	if t == types.JSONB {
		return p.jsonPart(whole, typmod, name, steps[:n], steps[n:])
	}
	x, err := p.subscript(whole, steps[:n], &ast.Pick{At: p.name.At, Arg: &ast.Const{At: p.name.At}})
	if err != nil {
		return nil, err
	}
	old := x.(*tree.Subscript)
	value, err := p.inner(old, old.T, typmod, name, steps[n:], "subscripted assignment to \"%s\" requires type %s but expression is of type %s")
	return &tree.Store{T: t, Arg: whole, Value: value, Steps: old.Steps, Slice: old.Slice, Elem: elem}, err
}

// jsonPart replaces what a path of keys and numbers leads to.
func (p *partial) jsonPart(whole tree.Expr, typmod int32, name string, steps, rest []ast.Step) (tree.Expr, error) {
	path, inArray, err := p.jsonSteps(steps)
	if err != nil {
		return nil, err
	}
	empty := jsonb.NewObject(nil, nil)
	if inArray {
		empty = jsonb.NewArray(nil)
	}
	whole = &tree.Coalesce{T: types.JSONB, Args: []tree.Expr{whole, &tree.Const{T: types.JSONB, Value: empty}}}
	out := &tree.Store{T: types.JSONB, Arg: whole}
	for _, key := range path {
		out.Steps = append(out.Steps, tree.Bounds{Low: key})
	}
	out.Value, err = p.inner(whole, types.JSONB, typmod, name, rest, "subscripted assignment to \"%s\" requires type %s but expression is of type %s")
	return out, err
}

// inner gives what a part becomes: the value itself, or the part with the value in it. text
// is the message for a value of a wrong type.
func (p *partial) inner(part tree.Expr, t types.OID, typmod int32, name string, rest []ast.Step, text string) (tree.Expr, error) {
	if len(rest) > 0 {
		return p.store(part, typmod, name, rest)
	}
	position := ast.Locate(p.where)
	if !p.CanCoerce(p.value.Type(), t, types.Assignment) {
		return nil, sqlerr.New("42804", text, name, p.NameOf(t), p.NameOf(p.value.Type())).
			WithHint("You will need to rewrite or cast the expression.").At(p.name.Position())
	}
	out, err := p.Coerce(p.value, t, types.Assignment, position)
	if err != nil {
		return nil, err
	}
	return convert.CoerceTypMod(out, typmod, false), nil
}

// StorePart returns an expression over a row of t: its first column, with the part that steps
// lead to replaced by its second.
func StorePart(c Context, t *catalog.Table, steps []ast.Step) (x tree.Expr, slots int, err error) {
	s := &scope{analyzer: newAnalyzer(c), query: &tree.Query{}}
	it, err := s.targetItem(t, "")
	if err != nil {
		return nil, 0, err
	}
	s.items = []*item{it}
	x, err = s.part(&t.Columns[0], ast.ColumnName{Steps: steps}, it.columns[0].value, it.columns[1].value, &ast.Const{})
	return x, s.slots, err
}

// valuesRow analyses a row of INSERT's VALUES, with stars expanded. Nil stands for DEFAULT.
func (s *scope) valuesRow(row []ast.Expr) (values []tree.Expr, places []ast.Expr, err error) {
	values, places = make([]tree.Expr, 0, len(row)), make([]ast.Expr, 0, len(row))
	for _, e := range row {
		items, _, spread, err := s.spread(e)
		if !spread {
			var x tree.Expr
			if _, ok := e.(*ast.Default); !ok {
				x, err = s.expr(e)
			}
			items = []tree.Expr{x}
		}
		if err != nil {
			return nil, nil, err
		}
		for _, x := range items {
			values, places = append(values, x), append(places, e)
		}
	}
	return values, places, nil
}

// hstoreSubscript is value['key'], as the operator -> gives it.
func (s *scope) hstoreSubscript(x tree.Expr, steps []ast.Step) (tree.Expr, error) {
	key, err := s.hstoreKey(steps)
	if err != nil {
		return nil, err
	}
	defer s.elsewhere(s.Path, s.frozen)() // a subscript doesn't depend on the search path
	return s.apply("->", x, key, &ast.Op{Left: steps[0].Low, Right: steps[0].Low})
}

func (s *scope) hstoreKey(steps []ast.Step) (tree.Expr, error) {
	if len(steps) != 1 || steps[0].Slice {
		return nil, sqlerr.New("0A000", "hstore allows only one subscript")
	}
	key, err := s.expr(steps[0].Low)
	if err != nil {
		return nil, err
	}
	return s.Coerce(key, types.Text, types.Assignment, ast.Locate(steps[0].Low))
}

// hstorePart sets the value of a key, by appending that pair.
func (p *partial) hstorePart(whole tree.Expr, name string, steps []ast.Step) (tree.Expr, error) {
	key, err := p.hstoreKey(steps)
	if err != nil {
		return nil, err
	}
	value, err := p.inner(whole, types.Text, types.NoTypmod, name, nil, "subscripted assignment to \"%s\" requires type %s but expression is of type %s")
	if err != nil {
		return nil, err
	}
	pair := &tree.Array{T: types.TextArray, Elem: types.Text, Items: []tree.Expr{key, value}}
	whole = &tree.Coalesce{T: hstore.OID, Args: []tree.Expr{whole, &tree.Const{T: hstore.OID, Value: hstore.New(nil)}}}
	defer p.elsewhere(p.Path, p.frozen)()
	return p.apply("||", whole, &tree.Cast{To: hstore.OID, TypMod: types.NoTypmod, Arg: pair, Explicit: true}, &ast.Op{Left: steps[0].Low, Right: steps[0].Low})
}
