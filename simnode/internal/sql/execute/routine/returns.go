package routine

import (
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/plpgsql"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

func (a *activation) returns(s *plpgsql.Return) error {
	if s.Value == nil {
		return nil
	}
	var err error
	a.result, a.resultType, err = a.expression(s.Value)
	return err
}

// returned makes the function's value of what was returned.
func (a *activation) returned() (types.Datum, error) {
	f := a.fn
	outs := f.outputs()
	switch {
	case f.ReturnsSet:
		return nil, nil
	case f.Result == triggerOID:
		if _, ok := a.result.(*types.Record); a.result != nil && !ok {
			return nil, sqlerr.New("42804", "cannot return non-composite value from function returning composite type")
		}
		return a.result, nil
	case len(outs) == 1 && f.Kind != 'p':
		return a.vars[outs[0]], nil
	case len(outs) > 0:
		return a.outputRow(outs), nil
	case f.Result == types.VoidOID || f.Result == eventTriggerOID || f.Kind == 'p':
		return types.Void{}, nil
	}
	d, err := a.fit(a.result, a.resultType, "returned record type does not match expected record type")
	if a.call.Fields == nil { // fit has cast it
		return d, err
	}
	return a.checked(a.call.Result, d, err)
}

// outputRow is the parameters for output as one row.
func (a *activation) outputRow(outs []int) *types.Record {
	out := &types.Record{}
	for _, i := range outs {
		v := &a.fn.variables[i]
		out.Fields = append(out.Fields, types.Field{Name: v.name, Type: v.typ, TypMod: v.typmod})
		out.Values = append(out.Values, a.vars[i])
	}
	return out
}

// fit makes a value one of the function's type. The fields of a row must have the types
// that are wanted.
func (a *activation) fit(d types.Datum, from types.OID, message string) (types.Datum, error) {
	composite := a.call.Result == types.RecordOID || a.call.Fields != nil
	if !composite {
		return a.cast(d, from, a.call.Result, types.NoTypmod)
	}
	if d == nil {
		return nil, nil
	}
	record, ok := d.(*types.Record)
	if !ok {
		return nil, sqlerr.New("42804", "cannot return non-composite value from function returning composite type")
	}
	if a.call.Fields == nil {
		return record, nil
	}
	return a.exact(record, message)
}

func (a *activation) exact(record *types.Record, message string) (types.Datum, error) {
	fields := a.call.Fields
	if len(record.Fields) != len(fields) {
		return nil, sqlerr.New("42804", "%s", message).
			WithDetail("Number of returned columns (%d) does not match expected column count (%d).", len(record.Fields), len(fields))
	}
	for i, f := range fields {
		if have := record.Fields[i].Type; have != f.Type {
			env := a.values()
			return nil, sqlerr.New("42804", "%s", message).WithDetail("Returned type %s does not match expected type %s in column %d.",
				env.Format(have, record.Fields[i].TypMod), env.Format(f.Type, f.TypMod), i+1)
		}
	}
	return &types.Record{Fields: fields, Values: record.Values}, nil
}

func (a *activation) returnNext(s *plpgsql.ReturnNext) error {
	if s.Value == nil {
		outs := a.fn.outputs()
		if len(outs) == 0 {
			return sqlerr.New("42601", "RETURN NEXT must have a parameter")
		}
		if len(outs) == 1 {
			return a.yield(a.vars[outs[0]])
		}
		return a.yield(a.outputRow(outs))
	}
	d, from, err := a.expression(s.Value)
	if err != nil {
		return err
	}
	if d, err = a.fit(d, from, "wrong record type supplied in RETURN NEXT"); err != nil {
		return err
	}
	return a.yield(d)
}

func (a *activation) returnQuery(s *plpgsql.ReturnQuery) error {
	columns, rows, err := a.allRows(s.Source)
	if err != nil {
		return err
	}
	if columns == nil {
		return sqlerr.New("42601", "cannot open a query that returns no rows as a cursor")
	}
	a.setFound(len(rows) > 0)
	fields, err := a.resultFields(columns)
	if err != nil {
		return err
	}
	for _, row := range rows {
		if a.call.Fields == nil && a.call.Result != types.RecordOID {
			err = a.yield(row[0])
		} else {
			err = a.yield(&types.Record{Fields: fields, Values: row})
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// resultFields checks that a query gives what the function shall return.
func (a *activation) resultFields(columns []dml.Column) ([]types.Field, error) {
	const message = "structure of query does not match function result type"
	record := &types.Record{Values: make([]types.Datum, len(columns))}
	for _, c := range columns {
		record.Fields = append(record.Fields, c.Field())
	}
	want := a.call.Fields
	if want == nil && a.call.Result != types.RecordOID {
		want = []types.Field{{Type: a.call.Result, TypMod: types.NoTypmod}}
	}
	if want == nil {
		return record.Fields, nil
	}
	one := *a
	one.call.Fields = want
	_, err := one.exact(record, message)
	return want, err
}
