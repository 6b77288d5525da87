package mask

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// The ids of a sequence that wasn't moved can't be told from other numbers by their values: the
// program has created the sequence itself, or expects id 1. So a place is taken to hold a column's
// ids if it has, in both outcomes, only new ids of that column, and those of the same ranks.

// hideUnmoved hides such ids in two outcomes.
func (m *Masks) hideUnmoved(a, b []line) {
	first, second := m.newIDs(a), m.newIDs(b)
	for i, name := range slices.Sorted(maps.Keys(first)) {
		here, there := ranks(a, first[name]), ranks(b, second[name])
		for _, p := range append(openNumbers(a), openNumbers(b)...) {
			if list := here[p.at]; len(list) > 0 && list[0] >= 0 && slices.Equal(list, there[p.at]) {
				p.hidden, p.kind, p.sequence = true, id, len(m.Ranges)+1+i
			}
		}
	}
}

// newIDs returns, in rising order by column, the new values of unmoved counters.
func (m *Masks) newIDs(lines []line) map[string][]string {
	type key struct{ column, id string }
	counts := map[key]int{}
	for _, l := range lines {
		for i := range l.row.Table.Columns {
			if value := l.values[i]; len(value) == 2 && value[1].kind == number && m.Unmoved[columnName(l.row.Table, i)] {
				counts[key{columnName(l.row.Table, i), value[1].text}] += l.row.Count
			}
		}
	}
	ids := map[string][]string{}
	for k, count := range counts {
		if count > 0 {
			ids[k.column] = append(ids[k.column], k.id)
		}
	}
	for _, list := range ids {
		slices.SortFunc(list, func(a, b string) int { return cmp.Or(len(a)-len(b), strings.Compare(a, b)) })
	}
	return ids
}

// ranks returns, sorted by place, the positions of its numbers among some ids; -1 for another number.
func ranks(lines []line, ids []string) map[place][]int {
	rank := map[string]int{}
	for i, text := range ids {
		rank[text] = i + 1
	}
	byPlace := map[place][]int{}
	for _, p := range openNumbers(lines) {
		byPlace[p.at] = append(byPlace[p.at], rank[strings.TrimLeft(p.text, "0")]-1)
	}
	for _, list := range byPlace {
		slices.Sort(list)
	}
	return byPlace
}

// openNumbers returns the numbers of new rows and of results that aren't hidden.
func openNumbers(lines []line) (numbers []*piece) {
	for _, l := range lines {
		for _, value := range l.values {
			for i := range value {
				if l.row.Count > 0 && value[i].kind == number && !value[i].hidden {
					numbers = append(numbers, &value[i])
				}
			}
		}
	}
	return numbers
}
