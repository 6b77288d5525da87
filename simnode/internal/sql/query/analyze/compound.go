package analyze

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/convert"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/hstore"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// array is ARRAY[…]. want is the type that a cast around it asks for, 0 for none.
func (s *scope) array(e *ast.Array, want types.OID) (tree.Expr, error) {
	items := make([]tree.Expr, len(e.Items))
	nested := false
	for i, x := range e.Items {
		var err error
		if inner, ok := x.(*ast.Array); ok {
			items[i], err = s.array(inner, want)
		} else {
			items[i], err = s.expr(x)
		}
		if err != nil {
			return nil, err
		}
		nested = nested || s.Values.Elem(items[i].Type()) != 0 // a domain over an array is an element
	}
	out := &tree.Array{Nested: nested, Items: items}
	var t types.OID
	var err error
	switch {
	case want != 0:
		out.Elem = s.Values.Elem(want)
		if t = out.Elem; nested {
			t = want
		}
		for i, x := range items {
			if items[i], err = s.Coerce(x, t, types.Explicit, ast.Locate(e.Items[i])); err != nil {
				return nil, err
			}
		}
	case len(items) == 0:
		return nil, sqlerr.New("42P18", "cannot determine type of empty array").
			WithHint("Explicitly cast to the desired type, for example ARRAY[]::integer[].").At(e.Position())
	default:
		if t, out.Items, err = s.Common("ARRAY", items, e.Items); err != nil {
			return nil, err
		}
		if out.Elem = t; nested {
			out.Elem = s.Values.Elem(t)
		}
	}
	if out.T = s.Values.Info(out.Elem).Array; out.T == 0 {
		return nil, sqlerr.New("42704", "could not find array type for data type %s", s.NameOf(t)).At(e.Position())
	}
	return out, nil
}

func (s *scope) row(e *ast.Row) (tree.Expr, error) {
	out := &tree.Row{T: types.RecordOID}
	for _, x := range e.Fields {
		es, columns, spread, err := s.spread(x)
		if err != nil {
			return nil, err
		}
		if spread {
			for i := range es {
				addField(out, es[i], types.Field{Type: es[i].Type(), TypMod: columns[i].TypMod})
			}
			continue
		}
		item, err := s.expr(x)
		if err != nil {
			return nil, err
		}
		if c, ok := item.(*tree.Const); ok && c.T == types.Unknown {
			if out.Untyped == nil {
				out.Untyped = map[int]int32{}
			}
			out.Untyped[len(out.Items)] = ast.Locate(x)
		}
		if item, err = s.known(item, x); err != nil {
			return nil, err
		}
		addField(out, item, types.Field{Type: item.Type(), TypMod: tree.TypmodOf(item)})
	}
	return out, nil
}

func addField(r *tree.Row, x tree.Expr, f types.Field) {
	if f.Name == "" {
		f.Name = "f" + uintText(uint32(len(r.Items)+1))
	}
	f.Collation = fieldCollation(x)
	r.Items, r.Fields = append(r.Items, x), append(r.Fields, f)
}

// pick takes fields and elements of a value.
func (s *scope) pick(e *ast.Pick) (tree.Expr, error) {
	x, err := s.expr(e.Arg)
	if err != nil {
		return nil, err
	}
	return s.steps(x, e)
}

// steps is pick for a value that has been analysed.
func (s *scope) steps(x tree.Expr, e *ast.Pick) (_ tree.Expr, err error) {
	for i := 0; i < len(e.Steps); i++ {
		step := e.Steps[i]
		if step.Name != "" {
			if x, err = s.field(x, step.Name, e); err != nil {
				return nil, err
			}
			continue
		}
		last := i
		for last+1 < len(e.Steps) && e.Steps[last+1].Name == "" {
			last++
		}
		if x, err = s.subscript(x, e.Steps[i:last+1], e); err != nil {
			return nil, err
		}
		i = last
	}
	return x, nil
}

func (s *scope) field(x tree.Expr, name string, e *ast.Pick) (tree.Expr, error) {
	position := ast.Locate(e)
	fields := s.fields(x)
	for i, f := range s.knownFields(x.Type(), fields) {
		if f.Name != name {
			continue
		}
		s.noteField(x.Type(), i)
		switch r := x.(type) {
		case *tree.Row:
			return r.Items[i], nil
		case *tree.WholeRow:
			s.noteColumnOf(r, i)
			return &tree.Column{
				T: f.Type, TypMod: f.TypMod, Rel: r.Rel, Attr: i, Up: r.Up, At: position, Collation: f.Collation, Version: r.Version, Virtual: r.Virtual[i],
			}, nil
		}
		return &tree.Field{T: f.Type, TypMod: f.TypMod, Arg: x, Index: i, Name: fields[i].Name, Collation: f.Collation}, nil
	}
	switch {
	case x.Type() == types.RecordOID:
		return nil, sqlerr.New("42703", "could not identify column \"%s\" in record data type", name).At(position)
	case fields == nil:
		return nil, sqlerr.New("42809", "column notation .%s applied to type %s, which is not a composite type", name, s.NameOf(x.Type())).At(position)
	}
	return nil, sqlerr.New("42703", "column \"%s\" not found in data type %s", name, s.NameOf(x.Type())).At(position)
}

// allFields is (x).*.
func (s *scope) allFields(e *ast.Pick) ([]tree.Expr, []tree.OutputColumn, error) {
	x, err := s.pick(e)
	if err != nil {
		return nil, nil, err
	}
	return s.spreadFields(x, e)
}

// spreadFields is allFields for a value that has been analysed.
func (s *scope) spreadFields(x tree.Expr, e *ast.Pick) ([]tree.Expr, []tree.OutputColumn, error) {
	fields := s.fields(x)
	if fields == nil {
		return nil, nil, sqlerr.New("42809", "type %s is not composite", s.NameOf(x.Type())).At(ast.Locate(e))
	}
	var es []tree.Expr
	var columns []tree.OutputColumn
	for _, f := range s.knownFields(x.Type(), fields) {
		if f.Name == "" {
			continue
		}
		one, err := s.field(x, f.Name, e)
		if err != nil {
			return nil, nil, err
		}
		es, columns = append(es, one), append(columns, tree.OutputColumn{Name: f.Name, Type: f.Type, TypMod: f.TypMod})
	}
	return es, columns, nil
}

func (s *scope) subscript(x tree.Expr, steps []ast.Step, e *ast.Pick) (tree.Expr, error) {
	base := s.Values.BaseType(x.Type())
	if base == hstore.OID {
		return s.hstoreSubscript(x, steps)
	}
	if base == types.JSONB {
		return s.jsonSubscript(x, steps, e)
	}
	elem := s.Values.Elem(base)
	if base == types.Name && !slices.ContainsFunc(steps, func(s ast.Step) bool { return s.Slice }) {
		elem = types.CharOID
	}
	if base == types.PointOID {
		if elem = types.Float8; len(steps) > 1 || steps[0].Slice {
			return nil, sqlerr.Unsupported("a slice of a point, or several subscripts")
		}
	}
	if elem == 0 {
		return nil, sqlerr.New("42804", "cannot subscript type %s because it does not support subscripting", s.NameOf(x.Type())).At(ast.Locate(e))
	}
	out := &tree.Subscript{T: elem, Arg: x}
	for _, step := range steps {
		out.Slice = out.Slice || step.Slice
	}
	if out.Slice {
		out.T = base
	}
	for _, step := range steps {
		low, err := s.bound(step.Low)
		if err != nil {
			return nil, err
		}
		high, err := s.bound(step.High)
		if err != nil {
			return nil, err
		}
		if out.Slice && !step.Slice { // [n] among slices means [1:n]
			low, high = &tree.Const{T: types.Int4, Value: int32(1)}, low
		}
		out.Steps = append(out.Steps, tree.Bounds{Low: low, High: high})
	}
	return out, nil
}

func (s *scope) bound(e ast.Expr) (tree.Expr, error) {
	if e == nil {
		return nil, nil
	}
	x, err := s.expr(e)
	if err != nil {
		return nil, err
	}
	if !s.CanCoerce(x.Type(), types.Int4, types.Assignment) {
		return nil, sqlerr.New("42804", "array subscript must have type integer").At(ast.Locate(e))
	}
	return s.Coerce(x, types.Int4, types.Assignment, ast.Locate(e))
}

// jsonSubscript is value['key'][0], as the operator #> gives it.
func (s *scope) jsonSubscript(x tree.Expr, steps []ast.Step, e *ast.Pick) (tree.Expr, error) {
	path, _, err := s.jsonSteps(steps)
	if err != nil {
		return nil, err
	}
	return s.apply("#>", x, &tree.Array{T: types.TextArray, Elem: types.Text, Items: path}, &ast.Op{At: e.At, Left: e.Arg, Right: e.Arg})
}

// jsonSteps gives the subscripts of a jsonb as texts. inArray says that the first one is a
// number.
func (s *scope) jsonSteps(steps []ast.Step) (path []tree.Expr, inArray bool, err error) {
	for _, step := range steps {
		if step.Slice {
			bound := step.High
			if bound == nil {
				bound = step.Low
			}
			return nil, false, sqlerr.New("42804", "jsonb subscript does not support slices").At(ast.Locate(bound))
		}
		key, err := s.expr(step.Low)
		if err != nil {
			return nil, false, err
		}
		position := ast.Locate(step.Low)
		if t := key.Type(); t != types.Unknown {
			number, text := s.CanCoerce(t, types.Int4, types.Implicit), s.CanCoerce(t, types.Text, types.Implicit)
			if number == text {
				hint := "either"
				if number {
					hint = "only one type,"
				}
				return nil, false, sqlerr.New("42804", "subscript type %s is not supported", s.NameOf(t)).
					WithHint("jsonb subscript must be coercible to %s integer or text.", hint).At(position)
			}
			inArray = inArray || number && path == nil
		}
		if key, err = s.Coerce(key, types.Text, types.Explicit, position); err != nil {
			return nil, false, err
		}
		path = append(path, key)
	}
	return path, inArray, nil
}

// anyAll is x op ANY (array) and x op ALL (array).
func (s *scope) anyAll(e *ast.AnyAll) (tree.Expr, error) {
	left, err := s.expr(e.Left)
	if err != nil {
		return nil, err
	}
	array, err := s.expr(e.Array)
	if err != nil {
		return nil, err
	}
	if array.Type() == types.Unknown {
		// An untyped array is one of what the operator takes.
		t := s.Values.BaseType(left.Type())
		if o, err := s.operator(e.Schema, e.Name, []types.OID{t, types.Unknown}, e.Position()); err == nil && !convert.IsPolymorphic(o.Args[1]) && o.Args[1] != types.RecordOID {
			t = o.Args[1]
		} else if t == types.Unknown {
			t = types.Text
		}
		if array, err = s.SettleUnknown(array, s.Values.Info(t).Array, ast.Locate(e.Array)); err != nil {
			return nil, err
		}
	}
	elem := s.Values.Elem(s.Values.BaseType(array.Type()))
	if elem == 0 {
		return nil, sqlerr.New("42809", "op ANY/ALL (array) requires array on right side").At(e.Position())
	}
	if left.Type() == types.Unknown {
		if left, err = s.SettleUnknown(left, elem, ast.Locate(e.Left)); err != nil {
			return nil, err
		}
	}
	out := &tree.AnyAll{Arg: left, Array: array, All: e.All, Slot: s.slot(), ItemSlot: s.slot()}
	where := &ast.Op{At: e.At, Schema: e.Schema, Left: e.Left, Right: e.Array}
	item := &tree.Held{T: elem, Slot: out.ItemSlot, Collation: tree.CommonCollation(array)}
	test, err := s.apply(e.Name, hold(left, out.Slot), item, where)
	if err != nil {
		return nil, err
	}
	if test.Type() != types.Bool {
		return nil, sqlerr.New("42809", "op ANY/ALL (array) requires operator to yield boolean").At(e.Position())
	}
	out.Test = test
	return out, nil
}

// fields is fieldsOf, which also follows a column of type record into the subquery that makes it.
func (s *scope) fields(x tree.Expr) []types.Field {
	c, ok := x.(*tree.Column)
	if !ok || c.T != types.RecordOID {
		return fieldsOf(x, s.analyzer)
	}
	level := s
	for up := c.Up; up > 0 && level != nil; up-- {
		level = level.parent
	}
	if level == nil || level.query == nil || c.Rel >= len(level.query.Rels) {
		return nil
	}
	r := level.query.Rels[c.Rel]
	q := r.Query
	switch {
	case r.CTE != nil:
		q, level = r.CTE.Query, nil
	case r.Set != nil:
		q = r.Set.Left
	}
	if q == nil || c.Attr >= len(q.Targets) {
		return nil
	}
	return (&scope{analyzer: s.analyzer, parent: level, query: q}).fields(q.Targets[c.Attr])
}

// rowItems analyses the fields of a row that is compared, with stars expanded.
func (s *scope) rowItems(row *ast.Row) ([]tree.Expr, error) {
	var out []tree.Expr
	for _, e := range row.Fields {
		items, _, spread, err := s.spread(e)
		if !spread {
			items, err = s.exprs([]ast.Expr{e})
		}
		if err != nil {
			return nil, err
		}
		out = append(out, items...)
	}
	return out, nil
}

// computedField reads t.f as the call f(t) of a user's function. It returns nil if there is none.
func (s *scope) computedField(c *ast.ColumnRef) tree.Expr {
	if it, _ := s.named(c.Schema, c.Table); it == nil || catalog.FindFunctions(s.Catalog, s.Path, "", c.Name) == nil {
		return nil
	}
	x, err := s.call(&ast.Func{Name: c.Name, Args: []ast.Expr{&ast.Star{At: c.At, Schema: c.Schema, Table: c.Table}}})
	if err != nil {
		return nil
	}
	return x
}
