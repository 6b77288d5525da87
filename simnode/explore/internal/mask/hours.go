package mask

import (
	"math"
	"slices"
	"strings"
	"time"
)

// A time that varies is hidden but for its distance from the run's beginning, in hours. So a
// subscription that was extended twice still shows.

// hoursAfter is 0 for what is no date with a time. It ignores the zone, which is the same in each run.
func hoursAfter(text string, began time.Time) int {
	if len(text) < len(time.DateTime) {
		return 0
	}
	t, err := time.Parse(time.DateTime, strings.NewReplacer("T", " ", "/", "-").Replace(text[:len(time.DateTime)]))
	if err != nil {
		return 0
	}
	// The limit between two hours lies where no program puts a deadline.
	const shift = 7*60 + 13
	return int(math.Floor(float64(t.Unix()-began.Unix()+shift) / 3600))
}

// hoursOf returns hoursAfter for each time in some values, sorted.
func hoursOf(values []string, began time.Time) (hours []int) {
	for _, v := range values {
		for _, t := range scan(v) {
			if t.kind == instant {
				hours = append(hours, hoursAfter(t.text, began))
			}
		}
	}
	slices.Sort(hours)
	return hours
}

// date gives the hidden times of a value their hours, where those are steady.
func (m *Masks) date(name string, pieces []piece, began time.Time) []piece {
	if c := m.columns[name]; c != nil && !c.scattered {
		for i, p := range pieces {
			if p.hidden && p.kind == instant {
				pieces[i].hours = hoursAfter(p.text, began)
			}
		}
	}
	return pieces
}
