package mask

import (
	"maps"
	"math/big"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// version identifies a row by its values.
type version struct{ table, values string }

// versionOf leaves out the ignored columns, so it is the same before and after withoutIgnored.
func (m *Masks) versionOf(row record.Row) version {
	var values []byte
	for i, v := range row.Values {
		if !m.isIgnored(field{row.Table.Name, row.Table.Columns[i].Name}) {
			values = strconv.AppendQuote(values, v.Text)
		}
	}
	return version{row.Table.Name, string(values)}
}

// changes follows each row through some commits. For the rows at the end it returns how much each
// amount that varies has changed since it was first committed, such as "-10". It leaves out zeros.
func (m *Masks) changes(commits []record.Commit) map[version]map[place]string {
	tracked := map[string]bool{}
	for _, name := range m.columnsWith((*variable).mayBeAmount) {
		tracked[fieldOf(name).table] = true
	}
	if len(tracked) == 0 {
		return nil
	}
	totals := map[version]map[place]*big.Rat{}
	for _, commit := range commits {
		rows := commit.Rows.Where(func(row record.Row) bool { return tracked[row.Table.Name] })
		next := map[version]map[place]*big.Rat{}
		for _, c := range rows.Changes() {
			if c.Old != nil && c.New != nil {
				next[m.versionOf(*c.New)] = m.addChange(totals[m.versionOf(*c.Old)], c)
			}
		}
		for _, row := range rows {
			if row.Count < 0 {
				delete(totals, m.versionOf(row))
			}
		}
		maps.Copy(totals, next)
	}
	changes := map[version]map[place]string{}
	for key, total := range totals {
		changes[key] = map[place]string{}
		for at, change := range total {
			if text := formatChange(change); text != "" {
				changes[key][at] = text
			}
		}
	}
	return changes
}

// addChange returns the changes of a row's amounts after one more update.
func (m *Masks) addChange(total map[place]*big.Rat, c record.Change) map[place]*big.Rat {
	before, sums := m.amountsOf(*c.Old), map[place]*big.Rat{}
	for at, value := range m.amountsOf(*c.New) {
		if before[at] == nil {
			continue
		}
		sums[at] = value.Sub(value, before[at])
		if total[at] != nil {
			value.Add(value, total[at])
		}
	}
	return sums
}

func (m *Masks) amountsOf(row record.Row) map[place]*big.Rat {
	amounts := map[place]*big.Rat{}
	for i, value := range row.Values {
		name := columnName(row.Table, i)
		c := m.columns[name]
		if c == nil || len(c.numbers) == 0 || row.Table.Columns[i].Key {
			continue
		}
		for _, p := range m.pieces(name, value.Text, true) {
			if v := c.numbers[p.at]; v == nil || !v.mayBeAmount() {
				continue
			}
			if amount, ok := new(big.Rat).SetString(p.text); ok {
				amounts[p.at] = amount
			}
		}
	}
	return amounts
}

// formatChange rounds to six decimals, which removes the error of a float8. It returns "" for zero.
func formatChange(change *big.Rat) string {
	text := strings.TrimSuffix(strings.TrimRight(change.FloatString(6), "0"), ".")
	switch {
	case strings.TrimPrefix(text, "-") == "0":
		return ""
	case change.Sign() > 0:
		return "+" + text
	default:
		return text
	}
}

// markChanges gives the hidden amounts of a row their changes. The row then shows an amount that has
// changed as "initial-10", because its value says nothing beside that of another run.
func (m *Masks) markChanges(l *line, changes map[place]string) {
	for i, pieces := range l.values {
		c, marked := m.columns[columnName(l.row.Table, i)], false
		if c == nil {
			continue
		}
		var text strings.Builder
		for j, p := range pieces {
			if v := c.numbers[p.at]; v != nil && v.comparesChange() && (v.changed || changes[p.at] != "") {
				pieces[j].change, p.text, marked = changes[p.at], "initial"+changes[p.at], true
			}
			text.WriteString(p.text)
		}
		if marked {
			l.row.Values = slices.Clone(l.row.Values)
			l.row.Values[i].Text = text.String()
		}
	}
}
