package scalars

import (
	"math"
	"math/big"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/money"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

type amount = money.Money

func amounts() map[string]core.Code {
	out := map[string]core.Code{
		"cash_pl": two(func(a, b amount) (types.Datum, error) { return exactly((*big.Int).Add, a, b) }),
		"cash_mi": two(func(a, b amount) (types.Datum, error) { return exactly((*big.Int).Sub, a, b) }),
		"cash_div_cash": two(func(a, b amount) (types.Datum, error) {
			if b == 0 {
				return nil, divisionByZero()
			}
			return float64(a) / float64(b), nil
		}),
		"cash_words": one(func(a amount) (types.Datum, error) { return words(a), nil }),
	}
	for _, size := range []string{"int2", "int4", "int8", "flt4", "flt8"} {
		multiply := func(a amount, by types.Datum) (types.Datum, error) {
			if n, ok := integer(by); ok {
				return exactly((*big.Int).Mul, a, amount(n))
			}
			return rounded(float64(a) * float(by))
		}
		out["cash_mul_"+size] = core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return multiply(l.(amount), r)
		}}
		out[size+"_mul_cash"] = core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return multiply(r.(amount), l)
		}}
		out["cash_div_"+size] = core.Code{Two: func(_ *core.Context, l, r types.Datum) (types.Datum, error) {
			return divide(l.(amount), r)
		}}
	}
	return out
}

// exactly refuses a result that the type can't hold.
func exactly(op func(z, x, y *big.Int) *big.Int, a, b amount) (types.Datum, error) {
	if n := op(new(big.Int), big.NewInt(int64(a)), big.NewInt(int64(b))); n.IsInt64() {
		return amount(n.Int64()), nil
	}
	return nil, sqlerr.New("22003", "money out of range")
}

func divisionByZero() error { return sqlerr.New("22012", "division by zero") }

func divide(a amount, by types.Datum) (types.Datum, error) {
	if n, ok := integer(by); ok {
		if n == 0 {
			return nil, divisionByZero()
		}
		return exactly((*big.Int).Quo, a, amount(n))
	}
	f := float(by)
	if f == 0 {
		return nil, divisionByZero()
	}
	return rounded(float64(a) / f)
}

func rounded(f float64) (types.Datum, error) {
	r := math.RoundToEven(f)
	if math.IsNaN(r) || r < math.MinInt64 || r >= math.MaxInt64 {
		return nil, sqlerr.New("22003", "money out of range")
	}
	return amount(r), nil
}

func integer(d types.Datum) (int64, bool) {
	switch v := d.(type) {
	case int16:
		return int64(v), true
	case int32:
		return int64(v), true
	case int64:
		return v, true
	}
	return 0, false
}

func float(d types.Datum) float64 {
	if f, ok := d.(float32); ok {
		return float64(f)
	}
	return d.(float64)
}

var (
	small = strings.Fields("zero one two three four five six seven eight nine ten eleven twelve thirteen fourteen fifteen sixteen seventeen eighteen nineteen")
	tens  = strings.Fields("_ _ twenty thirty forty fifty sixty seventy eighty ninety")
)

// belowThousand writes a number in words.
func belowThousand(n uint64) string {
	hundreds, rest := n/100, n%100
	var parts []string
	if hundreds > 0 {
		parts = append(parts, small[hundreds]+" hundred")
	}
	switch {
	case rest == 0 && hundreds > 0:
	case rest < 20 && hundreds > 0:
		parts = append(parts, "and", small[rest])
	case rest < 20:
		parts = append(parts, small[rest])
	case rest%10 == 0:
		parts = append(parts, tens[rest/10])
	default:
		parts = append(parts, tens[rest/10]+" "+small[rest%10])
	}
	return strings.Join(parts, " ")
}

// words writes an amount out, as on a cheque.
func words(a amount) string {
	cents, prefix := uint64(a), ""
	if a < 0 {
		cents, prefix = -cents, "minus "
	}
	whole := cents / 100
	var parts []string
	for _, unit := range []struct {
		size uint64
		name string
	}{{1e15, "quadrillion"}, {1e12, "trillion"}, {1e9, "billion"}, {1e6, "million"}, {1e3, "thousand"}} {
		if n := whole / unit.size % 1000; n > 0 {
			parts = append(parts, belowThousand(n)+" "+unit.name)
		}
	}
	if rest := whole % 1000; rest > 0 || len(parts) == 0 {
		parts = append(parts, belowThousand(rest))
	} else {
		parts = append(parts, "") // PostgreSQL leaves two spaces here
	}
	text := prefix + strings.Join(parts, " ")
	text += map[bool]string{true: " dollar and ", false: " dollars and "}[whole == 1]
	text += belowThousand(cents%100) + map[bool]string{true: " cent", false: " cents"}[cents%100 == 1]
	return strings.ToUpper(text[:1]) + text[1:]
}
