package record

import (
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
)

// Update is a value that has changed in a row.
type Update struct {
	// Row is the new version, and Column is the index of the value in it.
	Row    Row
	Column int
	Old    hook.Value
}

// Name returns the column as table.column.
func (u Update) Name() string { return u.Row.Table.Name + "." + u.Row.Table.Columns[u.Column].Name }

// New returns the value after the update.
func (u Update) New() hook.Value { return u.Row.Values[u.Column] }

// MovesTime reports whether a time was moved by a span that two readings of a clock are unlikely to have
// between them: whole hours, or whole minutes if the times have fractions of a second.
func (u Update) MovesTime() bool {
	before, wasTime := ParseTime(u.Old.Text)
	after, isTime := ParseTime(u.New().Text)
	unit := time.Hour
	if after.Nanosecond() != 0 {
		unit = time.Minute
	}
	return wasTime && isTime && after.Sub(before)%unit == 0
}

// ParseTime reads a value that is a timestamp or a Unix time. It ignores the zone.
func ParseTime(text string) (_ time.Time, ok bool) {
	found := timeText.FindString(text)
	if found == "" || !strings.HasPrefix(text, found) {
		return time.Time{}, false
	}
	if strings.Contains(found, "-") {
		t, err := time.Parse(time.DateTime, strings.Replace(found, "T", " ", 1))
		return t, err == nil
	}
	const digitsOfNanoseconds = 19
	digits := strings.Replace(found, ".", "", 1) + strings.Repeat("0", digitsOfNanoseconds)
	nanoseconds, err := strconv.ParseInt(digits[:digitsOfNanoseconds], 10, 64)
	return time.Unix(0, nanoseconds), err == nil && found == text
}
