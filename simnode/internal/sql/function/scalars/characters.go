package scalars

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/sysid"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// characters are the functions of character(n), in which spaces at the end don't count, and
// of identifiers.
func characters() map[string]core.Code {
	out := map[string]core.Code{
		"bpcharlen": one(func(s string) (types.Datum, error) {
			return int32(utf8.RuneCountInString(strings.TrimRight(s, " "))), nil
		}),
		"bpcharoctetlen": one(func(s string) (types.Datum, error) { return int32(len(s)), nil }),
		"pg_lsn_mi": two(func(a, b sysid.ID) (types.Datum, error) {
			if a.Number >= b.Number {
				return types.ParseText(types.Numeric, types.NoTypmod, strconv.FormatUint(a.Number-b.Number, 10))
			}
			return types.ParseText(types.Numeric, types.NoTypmod, "-"+strconv.FormatUint(b.Number-a.Number, 10))
		}),
		"bttext_pattern_cmp":   core.Binary(func(a, b string) int32 { return int32(strings.Compare(a, b)) }),
		"btbpchar_pattern_cmp": core.Binary(func(a, b string) int32 { return int32(byTrimmedBytes(a, b)) }),
		"xideq":                two(func(a, b types.Datum) (types.Datum, error) { return number(a) == number(b), nil }),
		"xidneq":               two(func(a, b types.Datum) (types.Datum, error) { return number(a) != number(b), nil }),
		"nameconcatoid": {Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			suffix := "_" + types.FormatText(types.OidOID, r, nil)
			name := l.(string)
			for len(name)+len(suffix) > 63 {
				_, n := utf8.DecodeLastRuneInString(name)
				name = name[:len(name)-n]
			}
			return name + suffix, nil
		}},
	}
	out["pg_wal_lsn_diff"] = out["pg_lsn_mi"]
	for name, ok := range map[string]func(order int) bool{
		"lt": func(o int) bool { return o < 0 }, "le": func(o int) bool { return o <= 0 },
		"ge": func(o int) bool { return o >= 0 }, "gt": func(o int) bool { return o > 0 },
	} {
		out["text_pattern_"+name] = two(func(a, b string) (types.Datum, error) { return ok(strings.Compare(a, b)), nil })
		out["bpchar_pattern_"+name] = two(func(a, b string) (types.Datum, error) { return ok(byTrimmedBytes(a, b)), nil })
	}
	return out
}

// number gives a transaction's or an object's identifier, also written as an integer.
func number(d types.Datum) uint32 {
	switch v := d.(type) {
	case int32:
		return uint32(v)
	case sysid.ID:
		return uint32(v.Number)
	}
	return d.(uint32)
}

func byTrimmedBytes(a, b string) int {
	return strings.Compare(strings.TrimRight(a, " "), strings.TrimRight(b, " "))
}
