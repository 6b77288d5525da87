package setting

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/value/interval"
	"github.com/anywriter/anywriter/simnode/internal/value/textsearch"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// The isolation levels, as settings name them.
const (
	ReadUncommitted = "read uncommitted"
	ReadCommitted   = "read committed"
	RepeatableRead  = "repeatable read"
	Serializable    = "serializable"
)

func invalidValue(name, value string) *sqlerr.Error {
	return sqlerr.New("22023", "invalid value for parameter \"%s\": \"%s\"", name, value)
}

// checkBool takes what PostgreSQL takes: on, off, 1, 0, and every unambiguous
// beginning of true, false, yes, no, on and off.
func checkBool(name, value string) (string, error) {
	b, ok := parseBool(value)
	switch {
	case !ok:
		return "", sqlerr.New("22023", "parameter \"%s\" requires a Boolean value", name)
	case b:
		return "on", nil
	default:
		return "off", nil
	}
}

// parseBool reads a boolean as PostgreSQL reads those of settings.
func parseBool(value string) (b, ok bool) {
	v := strings.ToLower(value)
	if v == "" || v == "o" {
		return false, false
	}
	for word, b := range map[string]bool{"true": true, "yes": true, "on": true, "1": true, "false": false, "no": false, "off": false, "0": false} {
		if strings.HasPrefix(word, v) {
			return b, true
		}
	}
	return false, false
}

// checkEnum takes one of some words. If they include on and off, it takes every boolean.
func checkEnum(allowed ...string) func(name, value string) (string, error) {
	return func(name, value string) (string, error) {
		v := strings.ToLower(value)
		if b, err := checkBool(name, v); err == nil && !slices.Contains(allowed, v) {
			v = b
		}
		if slices.Contains(allowed, v) {
			return v, nil
		}
		return "", invalidValue(name, value).WithHint("Available values: %s.", strings.Join(allowed, ", "))
	}
}

// checkOnly is for settings of which a node has one value only: allowed[0] is it,
// the rest are values that PostgreSQL knows.
func checkOnly(allowed ...string) func(name, value string) (string, error) {
	return func(name, value string) (string, error) {
		if strings.EqualFold(value, allowed[0]) {
			return allowed[0], nil
		}
		if b, err := checkBool(name, value); err == nil && b == allowed[0] {
			return b, nil
		}
		return "", sqlerr.Unsupported(fmt.Sprintf("%s = '%s'", name, value))
	}
}

// CheckIsolation gives an isolation level its canonical form.
func CheckIsolation(name, value string) (string, error) {
	return checkEnum(Serializable, RepeatableRead, ReadCommitted, ReadUncommitted)(name, value)
}

// unit is what a number without a unit counts, and the units that it may have.
type unit struct {
	base  string
	size  float64 // of base, in the measure of scale
	hint  string
	scale []unitScale // largest first
}

type unitScale struct {
	name string
	size float64 // in bytes or microseconds
}

var (
	unitNone   = unit{}
	unitMillis = unit{"ms", 1e3, `Valid units for this parameter are "us", "ms", "s", "min", "h", and "d".`, []unitScale{
		{"d", 86400e6}, {"h", 3600e6}, {"min", 60e6}, {"s", 1e6}, {"ms", 1e3}, {"us", 1},
	}}
	unitKilobytes = unit{"kB", 1 << 10, `Valid units for this parameter are "B", "kB", "MB", "GB", and "TB".`, []unitScale{
		{"TB", 1 << 40}, {"GB", 1 << 30}, {"MB", 1 << 20}, {"kB", 1 << 10}, {"B", 1},
	}}
)

// unitNamed returns a unit of pg_settings, such as "s" or "8kB".
func unitNamed(base string) unit {
	name := strings.TrimLeft(base, "0123456789")
	count, _ := strconv.ParseFloat(cmp.Or(strings.TrimSuffix(base, name), "1"), 64)
	for _, u := range []unit{unitMillis, unitKilobytes} {
		if size, ok := u.sizeOf(name); ok {
			return unit{base, count * size, u.hint, u.scale}
		}
	}
	return unitNone
}

func (u unit) sizeOf(name string) (size float64, ok bool) {
	for _, s := range u.scale {
		if s.name == name {
			return s.size, true
		}
	}
	return 0, false
}

// parse reads a number of u, written with or without a unit. Only an integer may be octal or hexadecimal.
func (u unit) parse(name, value string, integer bool) (float64, error) {
	text := strings.TrimSpace(value)
	end := len(text)
	for end > 0 && (text[end-1] >= 'a' && text[end-1] <= 'z' || text[end-1] >= 'A' && text[end-1] <= 'Z') {
		end--
	}
	number, suffix := strings.TrimSpace(text[:end]), text[end:]
	f, err := strconv.ParseFloat(number, 64)
	if n, rest, ok := types.CutBased(text); ok && integer {
		f, suffix = n, strings.TrimSpace(rest)
	} else if err != nil || math.IsNaN(f) || strings.ContainsAny(number, "xX_") {
		return 0, invalidValue(name, value)
	}
	if suffix == "" {
		return f, nil
	}
	size, ok := u.sizeOf(suffix)
	if !ok {
		e := invalidValue(name, value)
		e.Hint = u.hint
		return 0, e
	}
	return f * size / u.size, nil
}

// largest converts a number of u to the largest unit in which it is whole.
func (u unit) largest(n float64) (amount float64, name string) {
	if n <= 0 {
		return n, ""
	}
	amount = n
	for _, s := range u.scale {
		if amount, name = n*u.size/s.size, s.name; amount == math.Trunc(amount) {
			break
		}
	}
	return amount, name
}

func (u unit) outOfRange(name, amount, low, high string) error {
	return sqlerr.New("22023", "%s is outside the valid range for parameter \"%s\" (%s .. %s)", strings.TrimSpace(amount+" "+u.base), name, low, high)
}

// checkInt takes a whole number of u, written with or without a unit.
func checkInt(low, high int64, u unit) func(name, value string) (string, error) {
	return func(name, value string) (string, error) {
		n, err := parseInt(name, value, u)
		if err != nil {
			return "", err
		}
		if n < low || n > high {
			return "", u.outOfRange(name, fmt.Sprint(n), fmt.Sprint(low), fmt.Sprint(high))
		}
		amount, suffix := u.largest(float64(n))
		return strconv.FormatInt(int64(amount), 10) + suffix, nil
	}
}

func parseInt(name, value string, u unit) (int64, error) {
	f, err := u.parse(name, value, true)
	if f = math.RoundToEven(f); f > math.MaxInt32 || f < math.MinInt32 {
		return 0, invalidValue(name, value).WithHint("Value exceeds integer range.")
	}
	return int64(f), err
}

// checkReal takes a number of u between two others.
func checkReal(low, high string, u unit) func(name, value string) (string, error) {
	least, _ := strconv.ParseFloat(low, 64)
	most, _ := strconv.ParseFloat(high, 64)
	return func(name, value string) (string, error) {
		v, err := u.parse(name, value, false)
		if err != nil {
			return "", err
		}
		if v < least || v > most {
			return "", u.outOfRange(name, fmt.Sprintf("%.6g", v), low, high)
		}
		amount, suffix := u.largest(v)
		return fmt.Sprintf("%.6g%s", amount, suffix), nil
	}
}

// millis reads a value that checkInt(…, unitMillis) has made.
func millis(value string) time.Duration {
	n, err := parseInt("", value, unitMillis)
	if err != nil {
		return 0
	}
	return time.Duration(n) * time.Millisecond
}

// checkASCII replaces what is not printable ASCII, as PostgreSQL does with
// application_name.
func checkASCII(_, value string) (string, error) {
	out := []byte(value)
	for i, c := range out {
		if c < 32 || c > 126 {
			out[i] = '?'
		}
	}
	return string(out[:min(len(out), 63)]), nil
}

func checkEncoding(name, value string) (string, error) {
	var folded strings.Builder
	for _, r := range strings.ToLower(value) {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			folded.WriteRune(r)
		}
	}
	switch code := folded.String(); {
	case code == "utf8" || code == "unicode":
		return "UTF8", nil
	case code == "sqlascii": // no conversion; psql asks for it in the locale C
		return "SQL_ASCII", nil
	case otherEncoding(code):
		return "", sqlerr.Unsupported(fmt.Sprintf("%s = '%s'", name, value)).WithHint("Use UTF8.")
	}
	return "", invalidValue(name, value)
}

// otherEncoding reports whether code looks like one of the encodings that
// PostgreSQL knows and a simulated node does not.
func otherEncoding(code string) bool {
	for _, family := range []string{"latin", "iso8859", "win", "koi8", "euc", "sjis", "big5", "gb", "johab", "mule", "uhc", "shiftjis", "abc", "tcvn", "vscii", "alt"} {
		if strings.HasPrefix(code, family) {
			return true
		}
	}
	return false
}

// timeStyle is what checkDateStyle and the list of interval styles have made.
func timeStyle(dates, intervals string) types.TimeStyle {
	style, order, _ := strings.Cut(dates, ", ")
	return types.TimeStyle{
		Order:     map[string]types.DateOrder{"DMY": types.DayMonthYear, "YMD": types.YearMonthDay}[order],
		Dates:     map[string]types.DateStyle{"SQL": types.SQLDates, "Postgres": types.PostgresDates, "German": types.GermanDates}[style],
		Intervals: map[string]interval.Style{"postgres_verbose": interval.PostgresVerbose, "sql_standard": interval.SQLStandard, "iso_8601": interval.ISO8601}[intervals],
	}
}

// checkDateStyle takes a style and an order of fields, or one of them; completeDateStyle
// adds the other. German brings its own order.
func checkDateStyle(name, value string) (string, error) {
	style, order := "", ""
	for word := range strings.SplitSeq(strings.ToLower(value), ",") {
		switch word = strings.TrimSpace(word); word {
		case "iso", "sql", "postgres", "german":
			style = map[string]string{"iso": "ISO", "sql": "SQL", "postgres": "Postgres", "german": "German"}[word]
			if word == "german" && order == "" {
				order = "DMY"
			}
		case "default":
		case "mdy", "us", "noneuro", "noneuropean":
			order = "MDY"
		case "dmy", "euro", "european":
			order = "DMY"
		case "ymd":
			order = "YMD"
		default:
			return "", invalidValue(name, value).WithDetail("Unrecognized key word: \"%s\".", word)
		}
	}
	return style + ", " + order, nil
}

// completeDateStyle takes what a new value doesn't say from the old one.
func completeDateStyle(value, old string) string {
	style, order, _ := strings.Cut(value, ", ")
	oldStyle, oldOrder, _ := strings.Cut(old, ", ")
	return cmp.Or(style, oldStyle) + ", " + cmp.Or(order, oldOrder)
}

// checkSearchConfig takes the name of a text search configuration.
func checkSearchConfig(_, value string) (string, error) {
	if _, err := textsearch.ConfigNamed(value); err != nil {
		return "", err
	}
	return "pg_catalog." + strings.TrimPrefix(value, "pg_catalog."), nil
}

// checkLevel takes a level of messages, or one of two that PostgreSQL's hint leaves out.
func checkLevel(name, value string) (string, error) {
	if level, ok := map[string]string{"debug": "debug2", "info": "info"}[strings.ToLower(value)]; ok {
		return level, nil
	}
	return checkEnum("debug5", "debug4", "debug3", "debug2", "debug1", "log", "notice", "warning", "error")(name, value)
}
