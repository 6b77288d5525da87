package oracle

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/record"
)

// dropsDefaults accepts missing rows which hold nothing of the request, and which the program creates
// wherever it finds none, such as a user's settings.
func dropsDefaults(c *comparison) (subject string, ok bool) {
	if !hasFailure(c.run) || c.run.Recovery != nil {
		return "", false
	}
	rows := maps.Clone(c.want.Rows)
	seen := map[string]bool{}
	for _, missing := range c.Difference.Missing {
		table := missing.Table.Name
		if seen[table] {
			continue
		}
		seen[table] = true
		isCreatedAgain := c.creationTest(table)
		for key, row := range c.want.Rows {
			if isCreatedAgain != nil && row.Table.Name == table && row.Count > 0 && isCreatedAgain(row) {
				delete(rows, key)
				subject = max(subject, table)
			}
		}
	}
	c.want.Rows = rows
	return subject, subject != ""
}

// minRoutesOfDefaults is how many routes must look for a row until it counts as one that any request needs,
// if the schema doesn't show that its values are defaults.
const minRoutesOfDefaults = 3

// creationTest returns isCreatedAgain for the rows of a table. It returns nil if the run has rows there, or if the
// reference doesn't create them on demand.
func (c *comparison) creationTest(table string) func(record.Row) bool {
	if c.got.Rows.HasTable(table) {
		return nil
	}
	lookup, insert := creationOnDemand(c.Reference, table)
	if insert == nil {
		return nil
	}
	others := c.Reference.Rows(len(c.Reference.Commits)).Where(func(other record.Row) bool { return other.Table.Name != table })
	return func(row record.Row) bool { return c.isCreatedAgain(row, lookup, insert, others) }
}

// isCreatedAgain reports whether a later request, or a later run of the program, creates a row of the reference.
// lookup and insert are the results of creationOnDemand, and others has the reference's rows of other tables.
func (c *comparison) isCreatedAgain(row record.Row, lookup, insert *record.Statement, others record.Delta) bool {
	defaults, onlyDefaults := c.defaultsOf(row, lookup)
	// The row isn't the purpose of a program that writes other rows too, or that wants its values.
	isIncidental := len(others) > 0 || slices.ContainsFunc(lookup.Sample.Columns, func(column string) bool { return slices.Contains(defaults, column) })
	recording := c.oracle.Recording
	if recording.Senders == nil {
		return onlyDefaults && isIncidental && !refersToNewRow(row, others)
	}
	if c.holdsInput(row) {
		return false
	}
	isGET := func(route string) bool { return strings.HasPrefix(route, "GET ") }
	routes, hasProgramDefaults := len(recording.Senders(lookup.Shape)), c.hasProgramDefaults(row, lookup)
	if slices.ContainsFunc(recording.Senders(insert.Shape), isGET) {
		return routes > 1 || onlyDefaults || hasProgramDefaults
	}
	return isIncidental && !isLink(row, lookup) && (routes > 1 && onlyDefaults || routes >= minRoutesOfDefaults && hasProgramDefaults)
}

// hasProgramDefaults reports whether a row's values may be defaults that only the program has, as with an ORM.
// The program then reads them, and the schema has no other default for a number or a flag, as it has for a
// granted amount or a ban.
func (c *comparison) hasProgramDefaults(row record.Row, lookup *record.Statement) bool {
	isRead := false
	for i, column := range row.Table.Columns {
		value := row.Values[i]
		if _, isTime := record.ParseTime(value.Text); value.Null || column.Key || isTime || looksUpBy(lookup, column.Name) {
			continue
		}
		usual, hasDefault := c.schemaDefault(row.Table.Name, column.Name)
		if isFlag := usual == "t" || usual == "f"; hasDefault && (isFlag || record.IsNumber(value)) && !isSameValue(value.Text, usual) {
			return false
		}
		isRead = isRead || slices.ContainsFunc(c.Reference.Statements, func(st record.Statement) bool {
			return st.Role == record.Reads && record.Mentions(st.SQL, row.Table.Name) &&
				(slices.Contains(st.Sample.Columns, column.Name) || record.Mentions(st.SQL, column.Name))
		})
	}
	return isRead
}

// isLink reports whether several values identify a row, as a user and a team do for a membership. A row of
// defaults has one owner.
func isLink(row record.Row, lookup *record.Statement) bool {
	keys, identifying := 0, 0
	for i, column := range row.Table.Columns {
		if column.Key {
			keys++
		}
		if !row.Values[i].Null && looksUpBy(lookup, column.Name) {
			identifying++
		}
	}
	return max(keys, identifying) > 1
}

// looksUpBy reports whether a column is in the condition of a lookup, or in the conflict target of an INSERT.
func looksUpBy(lookup *record.Statement, column string) bool {
	words := record.Words(lookup.SQL)
	start := slices.IndexFunc(words, func(word string) bool { return word == "where" || word == "conflict" })
	if start < 0 {
		return false
	}
	words = words[start:]
	if end := slices.IndexFunc(words, func(word string) bool { return word == "order" || word == "returning" }); end >= 0 {
		words = words[:end]
	}
	return slices.Contains(words, strings.ToLower(column))
}

// creationOnDemand returns a read of a table that has found nothing, and the INSERT into that table which
// follows it. An INSERT that does nothing if the row exists is both. It returns nil if a run has neither.
func creationOnDemand(run *record.Run, table string) (lookup, insert *record.Statement) {
	for i := range run.Statements {
		switch st := &run.Statements[i]; {
		case !record.Mentions(st.SQL, table):
		case st.Role == record.Reads && st.Rows == 0:
			lookup = st
		case !st.Wrote() || !strings.HasPrefix(st.Tag, "INSERT"):
		case lookup != nil && lookup.At.Copy == st.At.Copy:
			return lookup, st
		case strings.Contains(strings.Join(record.Words(st.SQL), " "), " do nothing"):
			return st, st
		}
	}
	return nil, nil
}

// constantDefault matches the default of a column's definition, if that is a constant.
var constantDefault = regexp.MustCompile(` default (?:'((?:[^']|'')*)'(?:::.*)?|(-?[\d.]+|true|false))$`)

// schemaDefault returns the constant default of a column, in the form of a stored value.
func (c *comparison) schemaDefault(table, column string) (text string, ok bool) {
	m := constantDefault.FindStringSubmatch(c.oracle.Masks.Definition(table + "." + column))
	if m == nil {
		return "", false
	}
	return strings.ReplaceAll(m[1], "''", "'") + strings.NewReplacer("true", "t", "false", "f").Replace(m[2]), true
}

// isSameValue compares two values, and takes 0.00 for 0.
func isSameValue(a, b string) bool {
	x, errA := strconv.ParseFloat(a, 64)
	y, errB := strconv.ParseFloat(b, 64)
	return a == b || errA == nil && errB == nil && x == y
}

// defaultsOf returns the columns in which a row has the constant default of the schema. only is set if
// there are some, and each other value is NULL, a key, a time, or a value by which the row was looked up.
func (c *comparison) defaultsOf(row record.Row, lookup *record.Statement) (columns []string, only bool) {
	only = true
	for i, column := range row.Table.Columns {
		value := row.Values[i]
		usual, hasDefault := c.schemaDefault(row.Table.Name, column.Name)
		_, isTime := record.ParseTime(value.Text)
		switch {
		case hasDefault && !value.Null && isSameValue(value.Text, usual):
			columns = append(columns, column.Name)
		case !value.Null && !column.Key && !isTime:
			only = only && (slices.Contains(conditionOf(lookup), value.Text) || looksUpBy(lookup, column.Name))
		}
	}
	return columns, only && len(columns) > 0
}

// refersToNewRow reports whether a row has the key of a row that the changes of other tables insert. The
// next run then creates a row for another key.
func refersToNewRow(row record.Row, others record.Delta) bool {
	keyless := *row.Table // its primary key may be the reference
	keyless.Columns = slices.Clone(keyless.Columns)
	for i := range keyless.Columns {
		keyless.Columns[i].Key = false
	}
	own := record.Delta{}
	own.Add(&keyless, row.Values, 1)
	return own.DependsOn(others)
}

var inputWord = regexp.MustCompile(`[\pL\d]+`)

// holdsInput reports whether a row has a value from the query or the body of a request. A key that is a
// number only says whose row it is.
func (c *comparison) holdsInput(row record.Row) bool {
	input := inputWord.FindAllString(strings.ToLower(c.oracle.Recording.Input), -1)
	for i, value := range row.Values {
		words := inputWord.FindAllString(strings.ToLower(value.Text), -1)
		isGiven := len(words) > 0 && !slices.ContainsFunc(words, func(word string) bool { return !slices.Contains(input, word) })
		if isGiven && (!row.Table.Columns[i].Key || !record.IsNumber(value)) {
			return true
		}
	}
	return false
}
