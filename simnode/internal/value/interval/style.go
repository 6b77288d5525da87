package interval

import (
	"fmt"
	"strings"
	"time"
)

// Style is a form of intervals, the setting IntervalStyle. The zero value is postgres.
type Style uint8

// The styles.
const (
	Postgres Style = iota
	PostgresVerbose
	SQLStandard
	ISO8601
)

// parts of an interval as people read them, with signs of their own.
type parts struct{ year, month, day, hour, minute, second, micros int64 }

func (v Interval) parts() parts {
	return parts{
		int64(v.Months / 12), int64(v.Months % 12), int64(v.Days),
		v.Micros / Hour, v.Micros / Minute % 60, v.Micros / Second % 60, v.Micros % Second,
	}
}

// AppendStyled appends the interval in a style.
func (v Interval) AppendStyled(buf []byte, style Style) []byte {
	switch style {
	case PostgresVerbose:
		return append(buf, v.verbose()...)
	case SQLStandard:
		return append(buf, v.standard()...)
	case ISO8601:
		return append(buf, v.iso8601()...)
	}
	return v.AppendText(buf, time.UTC)
}

// seconds writes the seconds of an interval without a sign.
func (p parts) seconds(width int) string {
	second, micros := max(p.second, -p.second), max(p.micros, -p.micros)
	if micros == 0 {
		return fmt.Sprintf("%0*d", width, second)
	}
	return fmt.Sprintf("%0*d.%s", width, second, strings.TrimRight(fmt.Sprintf("%06d", micros), "0"))
}

// verbose writes "@ 1 day 2 hours ago".
func (v Interval) verbose() string {
	p := v.parts()
	out, ago := "@", false
	add := func(negative bool, number, unit string) {
		if out == "@" {
			ago, negative = negative, false
		} else if ago {
			negative = !negative
		}
		out += " "
		if negative {
			out += "-"
		}
		out += number + " " + unit
		if number != "1" || negative {
			out += "s"
		}
	}
	for i, n := range []int64{p.year, p.month, p.day, p.hour, p.minute} {
		if n != 0 {
			add(n < 0, fmt.Sprint(max(n, -n)), []string{"year", "mon", "day", "hour", "min"}[i])
		}
	}
	if p.second != 0 || p.micros != 0 {
		add(p.second < 0 || p.micros < 0, p.seconds(1), "sec")
	}
	if out == "@" {
		return "@ 0"
	}
	if ago {
		out += " ago"
	}
	return out
}

// standard writes "1-2", "3 4:05:06", or both with signs if the standard has no form.
func (v Interval) standard() string {
	p := v.parts()
	negative := v.Months < 0 || v.Days < 0 || v.Micros < 0
	positive := v.Months > 0 || v.Days > 0 || v.Micros > 0
	sign := func(negative bool) string {
		if negative {
			return "-"
		}
		return "+"
	}
	size := func(n int64) int64 { return max(n, -n) }
	clock := fmt.Sprintf("%d:%02d:%s", size(p.hour), size(p.minute), p.seconds(2))
	if negative && positive || v.Months != 0 && (v.Days != 0 || v.Micros != 0) {
		return fmt.Sprintf("%s%d-%d %s%d %s%s", sign(v.Months < 0), size(p.year), size(p.month),
			sign(v.Days < 0), size(p.day), sign(v.Micros < 0), clock)
	}
	out := ""
	if negative {
		out = "-"
	}
	switch {
	case !negative && !positive:
		return "0"
	case v.Months != 0:
		return fmt.Sprintf("%s%d-%d", out, size(p.year), size(p.month))
	case v.Days != 0:
		return fmt.Sprintf("%s%d %s", out, size(p.day), clock)
	}
	return out + clock
}

// iso8601 writes "P1Y2M3DT4H5M6S".
func (v Interval) iso8601() string {
	if v == (Interval{}) {
		return "PT0S"
	}
	p, out := v.parts(), "P"
	add := func(n int64, unit string) {
		if n != 0 {
			out += fmt.Sprint(n) + unit
		}
	}
	add(p.year, "Y")
	add(p.month, "M")
	add(p.day, "D")
	if v.Micros == 0 {
		return out
	}
	out += "T"
	add(p.hour, "H")
	add(p.minute, "M")
	if p.second != 0 || p.micros != 0 {
		if v.Micros < 0 {
			out += "-"
		}
		out += p.seconds(1) + "S"
	}
	return out
}

// AsStandard reads the sign of a text as the style SQLStandard does: one before the first
// part counts for all, if no other part has one.
func (v Interval) AsStandard(text string) Interval {
	fields, _ := Fields(text)
	for i, f := range fields {
		signed := f.Text[0] == '-' || i > 0 && f.Text[0] == '+'
		if signed != (i == 0) {
			return v
		}
	}
	return Interval{min(v.Months, -v.Months), min(v.Days, -v.Days), min(v.Micros, -v.Micros)}
}
