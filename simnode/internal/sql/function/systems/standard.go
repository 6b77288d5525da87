package systems

import (
	"iter"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// standard are the functions of information_schema, most of which take the modifier of a
// type apart. PostgreSQL has them in SQL; they go by their names.
func standard() map[string]core.Code {
	out := map[string]core.Code{
		"_pg_expandarray": {Bind: expandArray}, "_pg_index_position": over(indexPosition),
		"_pg_truetypid": belowDomain("atttypid", "typbasetype"), "_pg_truetypmod": belowDomain("atttypmod", "typtypmod"),
	}
	for name, f := range map[string]func(t types.OID, mod int32) types.Datum{
		"_pg_char_max_length": charLength, "_pg_char_octet_length": octetLength, "_pg_numeric_precision": precision,
		"_pg_numeric_precision_radix": radix, "_pg_numeric_scale": scale, "_pg_datetime_precision": secondDigits,
		"_pg_interval_type": intervalFields,
	} {
		out[name] = core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return f(l.(uint32), r.(int32)), nil
		}}
	}
	return out
}

// expandArray gives the elements of an array with their places, from 1.
func expandArray(call core.Call) core.Code {
	return core.Code{Rows: func(_ *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
		return func(yield func(types.Datum, error) bool) {
			a := args[0].(*types.Array)
			items := a.Items
			if len(a.Dims) > 1 { // one subscript finds no element there
				items = make([]types.Datum, a.Dims[0].Length)
			}
			for i, item := range items {
				if !yield(&types.Record{Fields: call.Fields, Values: []types.Datum{item, int32(i + 1)}}, nil) {
					return
				}
			}
		}
	}}
}

// indexPosition gives the place of a column in an index, from 1.
func indexPosition(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	if key, ok := s.Cell("pg_index", args[0].(uint32), "indkey").(*types.Array); ok {
		if i := slices.Index(key.Items, args[1]); i >= 0 {
			return int32(i + 1), nil
		}
	}
	return nil, nil
}

// belowDomain takes rows of pg_attribute and pg_type. It gives a field of the second if that is a
// domain, and otherwise one of the first.
func belowDomain(ofColumn, ofDomain string) core.Code {
	field := func(row types.Datum, name string) types.Datum {
		r := row.(*types.Record)
		return r.Values[slices.IndexFunc(r.Fields, func(f types.Field) bool { return f.Name == name })]
	}
	return core.Code{Two: func(_ *core.Context, column, t types.Datum) (types.Datum, error) {
		if base, _ := field(t, "typbasetype").(uint32); base != 0 {
			return field(t, ofDomain), nil
		}
		return field(column, ofColumn), nil
	}}
}

func charLength(t types.OID, mod int32) types.Datum {
	switch {
	case mod < 0:
	case t == types.Bpchar || t == types.Varchar:
		return mod - 4
	case t == types.Bit || t == types.Varbit:
		return mod
	}
	return nil
}

func octetLength(t types.OID, mod int32) types.Datum {
	const most, bytesOfUTF8 = 1 << 30, 4
	switch t {
	case types.Text, types.Bpchar, types.Varchar:
		if mod < 0 {
			return int32(most)
		}
		if n, ok := charLength(t, mod).(int32); ok {
			return n * bytesOfUTF8
		}
	}
	return nil
}

func precision(t types.OID, mod int32) types.Datum {
	switch t {
	case types.Int2:
		return int32(16)
	case types.Int4:
		return int32(32)
	case types.Int8:
		return int32(64)
	case types.Float4:
		return int32(24)
	case types.Float8:
		return int32(53)
	case types.Numeric:
		if mod >= 0 {
			return (mod - 4) >> 16 & 0xffff
		}
	}
	return nil
}

func radix(t types.OID, _ int32) types.Datum {
	switch t {
	case types.Int2, types.Int4, types.Int8, types.Float4, types.Float8:
		return int32(2)
	case types.Numeric:
		return int32(10)
	}
	return nil
}

func scale(t types.OID, mod int32) types.Datum {
	switch t {
	case types.Int2, types.Int4, types.Int8:
		return int32(0)
	case types.Numeric:
		if mod >= 0 {
			return (mod - 4) & 0xffff
		}
	}
	return nil
}

func secondDigits(t types.OID, mod int32) types.Datum {
	const digits, all = 6, 0xffff
	switch t {
	case types.DateOID:
		return int32(0)
	case types.Time, types.Timetz, types.TimestampOID, types.Timestamptz:
		if mod < 0 {
			return int32(digits)
		}
		return mod
	case types.IntervalOID:
		if mod < 0 || mod&all == all {
			return int32(digits)
		}
		return mod & all
	}
	return nil
}

// intervalFields gives the fields that an interval is restricted to, as in YEAR TO MONTH.
func intervalFields(t types.OID, mod int32) types.Datum {
	if t != types.IntervalOID {
		return nil
	}
	_, fields, _ := strings.Cut(types.FormatType(t, mod), " ")
	return textOr(strings.ToUpper(fields))
}
