package core_test

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// literals gives texts of values for the argument types that the comparison with
// PostgreSQL covers; edges first.
var literals = map[types.OID][]string{
	types.Int2:        {"0", "1", "-1", "32767", "-32768", "7"},
	types.Int4:        {"0", "1", "-1", "2147483647", "-2147483648", "3", "100"},
	types.Int8:        {"0", "1", "-1", "9223372036854775807", "-9223372036854775808", "12345678901"},
	types.Float8:      {"0", "-0", "1.5", "-2.5", "1e308", "1e-308", "NaN", "Infinity", "-Infinity", "0.1", "3"},
	types.Numeric:     {"0", "0.00", "1", "-1.50", "3", "0.0001", "12345678901234567890.12345", "99999", "10000", "1e-20", "NaN", "Infinity", "-Infinity", "7.777", "9e131071"},
	types.Text:        {"", "a", "abc", "äöü", "%", "a%c", "_b_", `\`, `a\%`, "abcabc", "  x  ", "ÄB c"},
	types.Name:        {"abc", "postgres"},
	types.Bool:        {"t", "f"},
	types.Bytea:       {`\x`, `\x00ff`, `\x616263`},
	types.Timestamptz: {"2020-01-01 00:00:00+00", "2024-02-29 12:34:56.789+02", "infinity", "-infinity", "1969-12-31 23:59:59+00"},
	types.DateOID:     {"2020-01-01", "2024-02-29", "infinity", "-infinity", "0044-03-15 BC"},
	types.UUID:        {"00000000-0000-0000-0000-000000000000", "a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11"},
	types.OidOID:      {"0", "4294967295"},
	types.CharOID:     {"", "a", "b", "~"},
}

var (
	operatorNames = []string{
		"+", "-", "*", "/", "%", "^", "@", "&", "|", "#", "~", "=", "<>", "<", "<=", ">", ">=",
		"||", "^@", "~~", "!~~", "~~*", "!~~*",
	}
	functionNames = []string{
		"abs", "mod", "ceil", "ceiling", "floor", "round", "trunc", "sign", "degrees", "radians", "sqrt", "power", "pow", "scale",
		"length", "char_length", "octet_length", "bit_length", "ascii", "lower", "upper", "initcap", "reverse", "md5",
		"quote_literal", "strpos", "starts_with", "substr", "substring", "btrim", "ltrim", "rtrim", "left", "right", "split_part",
		"replace", "translate", "repeat", "chr", "lpad", "rpad", "to_hex", "encode", "decode",
	}
)

// TestAgainstPostgreSQL asks a real server for every operator and function on
// the edges of its argument types, and wants the same text or the same SQLSTATE.
func TestAgainstPostgreSQL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	server := pgtest.Referee(t).AmericanEnglish(t)
	ctx := context.Background()
	conn, err := pgx.Connect(ctx, server.DSN())
	require.NoError(t, err)
	defer func() { require.NoError(t, conn.Close(ctx)) }()
	_, err = conn.Exec(ctx, "set timezone to 'UTC'")
	require.NoError(t, err)

	checked := 0
	for _, name := range operatorNames {
		for _, op := range pgdata.OperatorsNamed(name) {
			proc := pgdata.ProcByOID(op.Proc)
			checked += compareCalls(t, conn, proc, func(args []string) string {
				return strings.Join(append(args[:len(args)-1:len(args)-1], op.Name, args[len(args)-1]), " ")
			})
		}
	}
	for _, name := range functionNames {
		found := 0
		for _, proc := range pgdata.ProcsNamed(name) {
			found += compareCalls(t, conn, proc, func(args []string) string { return name + "(" + strings.Join(args, ", ") + ")" })
		}
		require.NotZero(t, found, name)
		checked += found
	}
	require.Greater(t, checked, 5000)
}

// compareCalls calls a function with the edges of its argument types, and returns how often
// it did: never one whose code or whose types' values are missing.
func compareCalls(t *testing.T, conn *pgx.Conn, fn *pgdata.Proc, write func(args []string) string) int {
	routine, ok := core.Bind(fn, core.Call{Args: fn.Args, Result: fn.Result})
	for _, oid := range fn.Args {
		ok = ok && literals[oid] != nil
	}
	if !ok {
		return 0
	}
	combinations := [][]string{nil}
	for _, oid := range fn.Args {
		var longer [][]string
		for _, c := range combinations {
			for _, text := range literals[oid] {
				longer = append(longer, append(append([]string{}, c...), text))
			}
		}
		combinations = longer
	}
	// Three arguments give thousands of combinations: a fixed draw is enough.
	random := rand.New(rand.NewPCG(1, 2))
	random.Shuffle(len(combinations), func(i, j int) { combinations[i], combinations[j] = combinations[j], combinations[i] })
	combinations = combinations[:min(len(combinations), 150)]
	for _, texts := range combinations {
		exprs, args := make([]string, len(texts)), make([]types.Datum, len(texts))
		for i, text := range texts {
			exprs[i], args[i] = literal(text, fn.Args[i]), value(t, text, fn.Args[i])
		}
		if fn.Name == "repeat" || strings.HasSuffix(fn.Name, "pad") {
			if strings.Contains(strings.Join(texts, ","), "214748364") {
				continue // gigabytes are allowed there, and refused by ours and theirs at other sizes
			}
		}
		if fn.Name == "right" && strings.Contains(texts[1], "-2147483648") {
			continue // minor releases of PostgreSQL 15 differ: older ones return the whole text
		}
		got, err := call(routine, args)
		check(t, conn, write(exprs), got, err, fn.Result)
	}
	return len(combinations)
}

// call runs a routine.
func call(r *core.Routine, args []types.Datum) (types.Datum, error) {
	switch {
	case r.Fn != nil:
		return r.Fn(testContext(), args)
	case len(args) == 1:
		return r.Two(testContext(), args[0], nil)
	default:
		return r.Two(testContext(), args[0], args[1])
	}
}

// routine finds a function by its signature.
func routine(t require.TestingT, name string, args ...types.OID) *core.Routine {
	for _, p := range pgdata.ProcsNamed(name) {
		if slices.Equal(p.Args, args) {
			r, ok := core.Bind(p, core.Call{Args: args, Result: p.Result})
			require.True(t, ok)
			return r
		}
	}
	require.Fail(t, "no function "+name)
	return nil
}

func literal(text string, oid types.OID) string {
	info, _ := types.Lookup(oid)
	return "'" + strings.ReplaceAll(text, "'", "''") + "'::" + info.SQLName
}

func value(t *testing.T, text string, oid types.OID) types.Datum {
	d, err := types.ParseText(oid, types.NoTypmod, text)
	require.NoError(t, err, "%s as type %d", text, oid)
	return d
}

func testContext() *core.Context {
	return &core.Context{Ctx: context.Background(), Location: time.UTC, Rand: rand.New(rand.NewPCG(1, 1))}
}

func check(t *testing.T, conn *pgx.Conn, expr string, got types.Datum, err error, result types.OID) {
	t.Helper()
	ours, code := "NULL", ""
	if err != nil {
		var sqlErr *sqlerr.Error
		require.ErrorAs(t, err, &sqlErr, expr)
		if sqlErr.Code == "0A000" {
			return // says that it does not carry this out
		}
		code = sqlErr.Code
	} else if got != nil {
		ours = types.FormatText(result, got, time.UTC)
	}
	theirs, theirCode := ask(conn, expr)
	if code != theirCode || code == "" && ours != theirs {
		t.Errorf("%s: ours %q %s, PostgreSQL %q %s", expr, ours, code, theirs, theirCode)
	}
}

func ask(conn *pgx.Conn, expr string) (text, code string) {
	result := conn.PgConn().ExecParams(context.Background(), "select "+expr, nil, nil, nil, nil).Read()
	if state, ok := result.Err.(interface{ SQLState() string }); ok {
		return "", state.SQLState()
	}
	if len(result.Rows) != 1 || result.Rows[0][0] == nil {
		return "NULL", ""
	}
	return string(result.Rows[0][0]), ""
}

// TestLikeAgainstRegexp compares LIKE with the regular expression that it means.
func TestLikeAgainstRegexp(t *testing.T) {
	like := routine(t, "like", types.Text, types.Text)
	rapid.Check(t, func(t *rapid.T) {
		s := rapid.StringOfN(rapid.RuneFrom([]rune("abä%")), 0, 8, -1).Draw(t, "s")
		pattern := rapid.StringOfN(rapid.RuneFrom([]rune("abä%_")), 0, 8, -1).Draw(t, "pattern")
		expression := "(?s)^" + strings.NewReplacer("%", ".*", "_", ".").Replace(regexp.QuoteMeta(pattern)) + "$"
		got, err := call(like, []types.Datum{s, pattern})
		require.NoError(t, err)
		require.Equal(t, regexp.MustCompile(expression).MatchString(s), got, "%q ~~ %q", s, pattern)
	})
}

func TestAggregates(t *testing.T) {
	ints := []types.Datum{int32(3), nil, int32(4), int32(4)}
	for _, c := range []struct {
		name string
		arg  types.OID
		in   []types.Datum
		want string
	}{
		{"count", 0, ints, "4"},
		{"count", types.Any, ints, "3"},
		{"sum", types.Int4, ints, "11"},
		{"avg", types.Int4, ints, "3.6666666666666667"},
		{"min", types.Int4, ints, "3"},
		{"max", types.Int4, ints, "4"},
		{"sum", types.Int4, nil, "NULL"},
		{"max", types.Text, []types.Datum{"b", "a"}, "b"},
		{"bool_and", types.Bool, []types.Datum{true, false}, "f"},
		{"bool_or", types.Bool, []types.Datum{nil, false}, "f"},
		{"bool_and", types.Bool, []types.Datum{nil}, "NULL"},
	} {
		t.Run(fmt.Sprint(c.name, c.arg), func(t *testing.T) {
			args := []types.OID{c.arg}
			if c.arg == 0 {
				args = nil
			}
			i := slices.IndexFunc(pgdata.ProcsNamed(c.name), func(p *pgdata.Proc) bool { return slices.Equal(p.Args, args) })
			found := pgdata.ProcsNamed(c.name)[i]
			fresh, ok := core.BindAggregate(found, core.Call{Args: args, Result: found.Result})
			require.True(t, ok)
			state := fresh(testContext(), nil)
			for _, d := range c.in {
				require.NoError(t, state.Add([]types.Datum{d}))
			}
			got, err := state.Result()
			require.NoError(t, err)
			if c.want == "NULL" {
				require.Nil(t, got)
				return
			}
			require.Equal(t, c.want, types.FormatText(found.Result, got, time.UTC))
		})
	}
}

func TestSeries(t *testing.T) {
	collect := func(args ...types.Datum) []types.Datum {
		oids := slices.Repeat([]types.OID{types.Int8}, len(args))
		var out []types.Datum
		for d, err := range routine(t, "generate_series", oids...).Rows(testContext(), args) {
			require.NoError(t, err)
			if out = append(out, d); len(out) == 10 {
				break
			}
		}
		return out
	}
	require.Equal(t, []types.Datum{int64(1), int64(2), int64(3)}, collect(int64(1), int64(3)))
	require.Equal(t, []types.Datum{int64(3), int64(1)}, collect(int64(3), int64(0), int64(-2)))
	require.Empty(t, collect(int64(3), int64(1)))
	require.Equal(t, []types.Datum{int64(9223372036854775806), int64(9223372036854775807)}, collect(int64(9223372036854775806), int64(9223372036854775807)))
}

// The smallest integer has no negative counterpart of 32 bits.
func TestRightOfTheSmallestInteger(t *testing.T) {
	got, err := call(routine(t, "right", types.Text, types.Int4), []types.Datum{"abc", int32(math.MinInt32)})
	require.NoError(t, err)
	require.Empty(t, got)
}
