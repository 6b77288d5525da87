package systems

import (
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/builtin"
	"github.com/anywriter/anywriter/simnode/internal/types"
)

// standard are the functions of information_schema, which take the modifier of a type
// apart. PostgreSQL has them in SQL; they go by their names.
func standard() map[string]builtin.Code {
	out := map[string]builtin.Code{}
	for name, f := range map[string]func(t types.OID, mod int32) types.Datum{
		"_pg_char_max_length": charLength, "_pg_char_octet_length": octetLength, "_pg_numeric_precision": precision,
		"_pg_numeric_precision_radix": radix, "_pg_numeric_scale": scale, "_pg_datetime_precision": secondDigits,
		"_pg_interval_type": intervalFields,
	} {
		out[name] = builtin.Code{Two: func(_ *builtin.Context, l, r types.Datum) (types.Datum, error) {
			return f(l.(uint32), r.(int32)), nil
		}}
	}
	return out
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
