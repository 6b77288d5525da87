package routine

import (
	"slices"
	"strconv"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/eval"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// values says how values are read and written now.
func (a *activation) values() types.Env { return a.env.Meaning(a.tx).Values }

// cast fits a value to a type as an assignment does; where there is no such cast, by the
// value's text.
func (a *activation) cast(d types.Datum, from, to types.OID, typmod int32) (types.Datum, error) {
	if d == nil && from != to && to >= catalog.FirstUserOID {
		return nil, a.values().CheckNull(to)
	}
	if d == nil || to == types.VoidOID || from == to && typmod < 0 {
		return d, nil
	}
	env := a.values()
	if record, ok := d.(*types.Record); ok {
		if fields := a.fields(to); fields != nil {
			d, err := a.convert(record, fields)
			return a.checked(to, d, err)
		}
		if to == types.RecordOID {
			return d, nil
		}
	}
	if from == to {
		return types.ApplyTypmod(d, to, typmod, false)
	}
	if err := a.env.TextFits(d); err != nil {
		return nil, err
	}
	if env.CastKind(from, to) >= types.Assignment {
		return types.Cast(d, from, to, typmod, types.Assignment, env)
	}
	return types.ParseTextIn(to, typmod, types.FormatTextIn(from, d, env), env)
}

// store gives a variable a value of some type.
func (a *activation) store(index int, d types.Datum, from types.OID) error {
	v := &a.fn.variables[index]
	if d == nil && v.notNull {
		return sqlerr.New("22004", "null value cannot be assigned to variable \"%s\" declared NOT NULL", v.name)
	}
	if !v.isRecord() && v.fields == nil {
		value, err := a.cast(d, from, v.typ, v.typmod)
		if err == nil && d == nil {
			_, err = a.checked(v.typ, nil, nil)
		}
		if err != nil {
			a.vars[index] = value
			return err
		}
		return a.put(index, value)
	}
	record, ok := d.(*types.Record)
	switch {
	case d == nil:
		return a.storeRow(index, nil, nil)
	case !ok:
		return sqlerr.New("42804", "cannot assign non-composite value to a record variable")
	case v.fields == nil:
		a.vars[index] = record
		return nil
	}
	row, err := a.fitRow(v.fields, record.Fields, record.Values)
	return a.storeRow(index, row, err)
}

// storeRow gives a variable a row of its fields, or NULL, unless making the row has failed.
func (a *activation) storeRow(index int, row types.Datum, err error) error {
	if row, err = a.checked(a.fn.variables[index].typ, row, err); err == nil {
		a.vars[index] = row
	}
	return err
}

// domain returns a type if it is a domain, otherwise nil.
func (a *activation) domain(oid types.OID) *types.UserType {
	if oid < catalog.FirstUserOID {
		return nil
	}
	if t := a.values().User(oid); t != nil && t.Kind == 'd' {
		return t
	}
	return nil
}

// checked passes on a value and the error of making it. If its type is a domain, that checks it first.
func (a *activation) checked(oid types.OID, d types.Datum, err error) (types.Datum, error) {
	if err != nil {
		return d, err
	}
	if t := a.domain(oid); t != nil && t.Check != nil {
		err = t.Check(d)
	}
	return d, err
}

// fitRow puts values into the fields of a row by their places: those too many are dropped,
// those missing are NULL.
func (a *activation) fitRow(fields, from []types.Field, values []types.Datum) (*types.Record, error) {
	out := &types.Record{Fields: fields, Values: make([]types.Datum, len(fields))}
	for i := range min(len(fields), len(values)) {
		var err error
		if out.Values[i], err = a.cast(values[i], from[i].Type, fields[i].Type, fields[i].TypMod); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// assign carries out target := value.
func (a *activation) assign(t *plpgsql.Target, d types.Datum, from types.OID) error {
	index := t.Variable.Index
	if len(t.Steps) == 0 {
		return a.store(index, d, from)
	}
	v := &a.fn.variables[index]
	if v.isRecord() && a.vars[index] == nil && v.fields == nil {
		return unassigned(v.name)
	}
	next, err := a.change(a.vars[index], v.typ, v.typmod, v.fields, t.Steps, d, from, v.name)
	if err != nil {
		return err
	}
	return a.put(index, next)
}

// change gives a composite or an array with one part replaced.
func (a *activation) change(
	old types.Datum, oid types.OID, typmod int32, fields []types.Field, steps []plpgsql.Step, d types.Datum, from types.OID, name string,
) (types.Datum, error) {
	if len(steps) == 0 {
		return a.cast(d, from, oid, typmod)
	}
	if t := a.domain(oid); t != nil {
		next, err := a.change(old, t.Base, t.TypMod, fields, steps, d, from, name)
		return a.checked(oid, next, err)
	}
	if oid == types.JSONB || slices.ContainsFunc(steps, func(s plpgsql.Step) bool { return s.Slice }) {
		return a.storePart(old, oid, steps, d, from, name)
	}
	if steps[0].Field == "" {
		return a.changeItem(old, oid, typmod, steps, d, from, name)
	}
	record, ok := old.(*types.Record)
	if !ok {
		if fields == nil {
			fields = a.fields(oid)
		}
		if fields == nil {
			return nil, sqlerr.New("42804", "cannot assign to field \"%s\" of column \"%s\" because its type %s is not a composite type",
				steps[0].Field, name, a.values().Format(oid, types.NoTypmod))
		}
		record = &types.Record{Fields: fields, Values: make([]types.Datum, len(fields))}
	}
	i := slices.IndexFunc(record.Fields, func(f types.Field) bool { return f.Name == steps[0].Field })
	if i < 0 {
		return nil, sqlerr.New("42703", "record \"%s\" has no field \"%s\"", name, steps[0].Field)
	}
	out := &types.Record{Fields: record.Fields, Values: slices.Clone(record.Values)}
	f := record.Fields[i]
	var err error
	out.Values[i], err = a.change(record.Values[i], f.Type, f.TypMod, nil, steps[1:], d, from, f.Name)
	return out, err
}

// changeItem replaces an element of an array, which grows if it must.
func (a *activation) changeItem(
	old types.Datum, oid types.OID, typmod int32, steps []plpgsql.Step, d types.Datum, from types.OID, name string,
) (types.Datum, error) {
	elem := a.values().Elem(a.values().BaseType(oid))
	if elem == 0 {
		return nil, sqlerr.New("42804", "cannot subscript type %s because it does not support subscripting", a.values().Format(oid, types.NoTypmod))
	}
	var at []int32
	for len(steps) > 0 && steps[0].Field == "" {

		n, err := a.integer(steps[0].Low)
		if err != nil {
			return nil, err
		}
		if n == nil {
			return nil, sqlerr.New("22004", "array subscript in assignment must not be null")
		}
		at, steps = append(at, n.(int32)), steps[1:]
	}
	array, _ := old.(*types.Array)
	if array == nil || len(array.Dims) == 0 {
		array = &types.Array{Elem: elem}
		for _, n := range at {
			array.Dims = append(array.Dims, types.Dim{Length: 0, Lower: n})
		}
	}
	if len(at) != len(array.Dims) {
		return nil, sqlerr.New("2202E", "wrong number of array subscripts")
	}
	if len(at) == 1 && len(array.Items) > 0 && int(at[0]) == int(array.Dims[0].Lower)+len(array.Items) {
		item, err := a.change(nil, elem, typmod, nil, steps, d, from, name)
		return array.Appended(item), err
	}
	if err := a.env.Fits(eval.Widened(array, at[0])); err != nil {
		return nil, err
	}
	out, place, err := grown(array, at)
	if err != nil {
		return nil, err
	}
	out.Items[place], err = a.change(out.Items[place], elem, typmod, nil, steps, d, from, name)
	return out, err
}

// grown copies an array with room for an element, and gives the element's place.
func grown(array *types.Array, at []int32) (*types.Array, int, error) {
	out := &types.Array{Elem: array.Elem, Dims: slices.Clone(array.Dims), Items: slices.Clone(array.Items)}
	if len(at) > 1 {
		place := 0
		for i, n := range at {
			dim := &out.Dims[i]
			if len(array.Items) == 0 {
				dim.Length = 1
			}
			if n < dim.Lower || n >= dim.Lower+dim.Length {
				return nil, 0, sqlerr.New("2202E", "array subscript out of range")
			}
			place = place*int(dim.Length) + int(n-dim.Lower)
		}
		if len(out.Items) == 0 {
			out.Items = make([]types.Datum, 1)
		}
		return out, place, nil
	}
	dim := &out.Dims[0]
	const most = 1 << 27 // PostgreSQL's MaxArraySize
	switch place := int64(at[0]) - int64(dim.Lower); {
	case place < -most || place > most:
		return nil, 0, sqlerr.New("54000", "array size exceeds the maximum allowed (%d)", most-1)
	case place < 0:
		out.Items = append(make([]types.Datum, -place), out.Items...)
		dim.Lower, dim.Length = at[0], dim.Length+int32(-place)
		return out, 0, nil
	default:
		out.Items = append(out.Items, make([]types.Datum, max(int(place)+1-len(out.Items), 0))...)
		dim.Length = int32(len(out.Items))
		return out, int(place), nil
	}
}

// into gives a row to the targets of INTO, a NULL for each if there is no row.
func (a *activation) into(targets []plpgsql.Target, columns []dml.Column, row types.Row) error {
	first := &targets[0]
	v := &a.fn.variables[first.Variable.Index]
	if len(targets) == 1 && len(first.Steps) == 0 && (v.isRecord() || v.fields != nil) {
		return a.intoRow(first.Variable.Index, v, columns, row)
	}
	for i := range targets {
		var d types.Datum
		from := types.Unknown
		if row != nil && i < len(row) {
			d, from = row[i], columns[i].Type
		}
		if err := a.assign(&targets[i], d, from); err != nil {
			return err
		}
	}
	return nil
}

func (a *activation) intoRow(index int, v *variable, columns []dml.Column, row types.Row) error {
	fields := make([]types.Field, len(columns))
	for i, c := range columns {
		fields[i] = c.Field()
	}
	if v.fields == nil {
		if row == nil {
			row = make(types.Row, len(fields))
		}
		a.vars[index] = &types.Record{Fields: fields, Values: row}
		return nil
	}
	if len(row) == 1 && len(v.fields) != 1 {
		if record, ok := row[0].(*types.Record); ok { // a column that is a row itself
			return a.store(index, record, columns[0].Type)
		}
	}
	out, err := a.fitRow(v.fields, fields, row)
	return a.storeRow(index, out, err)
}

// storePart assigns to a slice of an array or to a path in a jsonb, as UPDATE does.
func (a *activation) storePart(old types.Datum, oid types.OID, steps []plpgsql.Step, d types.Datum, from types.OID, name string) (types.Datum, error) {
	d, err := a.cast(d, from, oid, types.NoTypmod)
	if err != nil {
		return nil, err
	}
	t, row := &catalog.Table{}, types.Row{}
	column := func(name string, d types.Datum, oid types.OID) ast.Expr {
		t.Columns, row = append(t.Columns, catalog.Column{Name: name, Type: oid, TypMod: types.NoTypmod}), append(row, d)
		return &ast.ColumnRef{Name: name}
	}
	column(name, old, oid)
	column("", d, oid)
	var path []ast.Step
	for _, step := range steps {
		var bounds [2]ast.Expr
		for i, e := range []*plpgsql.Expr{step.Low, step.High} {
			if e == nil {
				continue
			}
			value, of, err := a.expression(e)
			if err != nil {
				return nil, err
			}
			bounds[i] = column(strconv.Itoa(len(row)), value, of)
		}
		path = append(path, ast.Step{Name: step.Field, Slice: step.Slice, Low: bounds[0], High: bounds[1]})
	}
	x, slots, err := analyze.StorePart(a.env.Meaning(a.tx), t, path)
	if err != nil {
		return nil, err
	}
	code, err := a.env.Expression(a.ctx, a.tx, x, slots)
	if err != nil {
		return nil, err
	}
	return code.Eval(row)
}
