package queue

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
)

const (
	// Horizon is how far ahead a job may be due, or a lease may last, and still expire in a recovery.
	// Queues that retry "tomorrow" fit, and retention periods of a week or more don't.
	Horizon = 25 * time.Hour
	// LeaseAge is how much older a lease gets in each round. The longest default that we know of is
	// four hours, in graphile-worker and Delayed Job.
	LeaseAge = 5 * time.Hour
	// epochWindow is how near to the present a number must be to count as a Unix time.
	epochWindow = 60 * 24 * time.Hour
)

// timestamp matches a date with an optional time of day. The rest, a fraction and a zone, doesn't
// change when the time moves by whole seconds.
var timestamp = regexp.MustCompile(`\b\d{4}-\d\d-\d\d(?:[ T]\d\d:\d\d:\d\d)?`)

// storedTime is a value that is a point in time: a timestamp, or a Unix time in any common unit.
type storedTime struct {
	time.Time
	layout string        // of a timestamp; "" for a number
	unit   time.Duration // of a number
	count  int64
	suffix string
}

func layoutOf(text string) string {
	if len(text) < len(time.DateTime) {
		return time.DateOnly
	}
	return time.DateOnly + text[len(time.DateOnly):len(time.DateOnly)+1] + time.TimeOnly
}

// parseTime ignores a zone: the record has UTC.
func parseTime(v hook.Value, now time.Time) (storedTime, bool) {
	if at := timestamp.FindStringIndex(v.Text); at != nil {
		head, suffix := v.Text[:at[1]], v.Text[at[1]:]
		t, err := time.Parse(layoutOf(head), head)
		ok := err == nil && len(head) == len(time.DateTime) && strings.Trim(suffix, "0123456789.+-:Z") == ""
		return storedTime{Time: t, layout: layoutOf(head), suffix: suffix}, ok
	}
	whole, _, _ := strings.Cut(v.Text, ".")
	count, err := strconv.ParseInt(whole, 10, 64)
	if err != nil {
		return storedTime{}, false
	}
	for _, unit := range []time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond} {
		if t := time.Unix(count/int64(time.Second/unit), 0); t.Sub(now).Abs() < epochWindow {
			return storedTime{Time: t, unit: unit, count: count, suffix: v.Text[len(whole):]}, true
		}
	}
	return storedTime{}, false
}

func isTime(v hook.Value, now time.Time) bool {
	_, ok := parseTime(v, now)
	return ok
}

// minus returns the value for an earlier time, in the same form.
func (t storedTime) minus(d time.Duration) hook.Value {
	if t.layout == "" {
		return hook.Value{Text: strconv.FormatInt(t.count-int64(d/t.unit), 10) + t.suffix}
	}
	return hook.Value{Text: t.Add(-d).Format(t.layout) + t.suffix}
}
