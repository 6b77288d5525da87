package mask

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/explore/internal/calls"
	"github.com/anywriter/anywriter/simnode/explore/internal/record"
	"github.com/anywriter/anywriter/simnode/hook"
)

// Ignore leaves tables, columns and the calls of stubs out of all later comparisons. A name is a
// table, a table.column or a stub, or a pattern of these: see Matches. An ignored table takes its
// definition and its partitions with it.
func (m *Masks) Ignore(names ...string) {
	m.patterns = append(m.patterns, names...)
	clear(m.ignored)
}

// Matches reports whether a pattern covers a column. If column is "", it reports whether the pattern
// covers the whole table. The table is qualified by its schema, unless that is public.
//
// A * stands for any text without a dot, so *_log matches no column. A pattern with a * may leave out
// the schema: *.updated_at matches in every schema.
func Matches(pattern, table, column string) bool {
	schema, bare, qualified := strings.Cut(table, ".")
	if !qualified {
		schema, bare = "public", table
	}
	spellings := []string{table}
	if strings.Contains(pattern, "*") {
		spellings = append(spellings, bare)
	}
	if strings.HasPrefix(pattern, "public.") || strings.Count(pattern, ".") > 1 {
		spellings = append(spellings, schema+"."+bare)
	}
	return slices.ContainsFunc(spellings, func(name string) bool {
		return glob(pattern, name) || glob(pattern, name+".*") || column != "" && glob(pattern, name+"."+column)
	})
}

func glob(pattern, name string) bool {
	prefix, rest, found := strings.Cut(pattern, "*")
	name, ok := strings.CutPrefix(name, prefix)
	if !ok || !found {
		return ok && name == ""
	}
	for i := 0; !glob(rest, name[i:]); i++ {
		if i == len(name) || name[i] == '.' {
			return false
		}
	}
	return true
}

// field is a column of a table, or the whole table if column is "".
type field struct{ table, column string }

func (f field) String() string { return strings.TrimSuffix(f.table+"."+f.column, ".") }

func (m *Masks) isIgnored(f field) bool {
	ignored, known := m.ignored[f]
	if known {
		return ignored
	}
	for _, pattern := range m.patterns {
		if Matches(pattern, f.table, f.column) {
			ignored = true
			delete(m.unmatched, pattern)
		}
	}
	if parent, ok := m.Parents[f.table]; ok && !ignored {
		ignored = m.isIgnored(field{parent, f.column})
	}
	m.ignored[f] = ignored
	return ignored
}

// IgnoreUnknown is Ignore for a name that matches nothing yet.
func (m *Masks) IgnoreUnknown(name string) {
	m.Ignore(name)
	m.unmatched[name] = true
}

// Unmatched returns the names given to IgnoreUnknown that no comparison has used, sorted.
func (m *Masks) Unmatched() []string { return slices.Sorted(maps.Keys(m.unmatched)) }

// definedTable finds the table that a line of the schema belongs to.
var definedTable = regexp.MustCompile(`^(?:(?:table|view) (\S+)|(?:column|constraint|trigger) (\S+)\.[^.\s]+(?: |$)|index .*? ON (?:ONLY )?(?:public\.)?(\S+))`)

// owner returns the name that ignores a whole row: that of its table, of the stub that has received
// a call, or of the table that a line of the schema defines.
func owner(row record.Row) string {
	switch row.Table.Name {
	case record.CallTable:
		return calls.Stub(row)
	case record.SchemaTable:
		if found := definedTable.FindStringSubmatch(row.Values[0].Text); found != nil {
			return found[1] + found[2] + strings.ReplaceAll(found[3], `"`, "")
		}
	}
	return row.Table.Name
}

func (m *Masks) withoutIgnored(rows record.Delta) record.Delta {
	kept := record.Delta{}
	for _, row := range rows {
		if m.isIgnored(field{table: owner(row)}) {
			continue
		}
		table, values := &hook.Table{Name: row.Table.Name}, []hook.Value(nil)
		for i, c := range row.Table.Columns {
			if record.IsSynthetic(row.Table.Name) || !m.isIgnored(field{row.Table.Name, c.Name}) {
				table.Columns, values = append(table.Columns, c), append(values, row.Values[i])
			}
		}
		kept.Add(table, values, row.Count)
	}
	return kept
}

// jsonField matches a field of a JSON object whose value is no object or array.
var jsonField = regexp.MustCompile(`"(\w+)"\s*:\s*(?:"(?:[^"\\]|\\.)*"|[\w.+-]+)`)

// ResultTable is the table in the names that ignore a JSON field of the results and no column.
const ResultTable = "(result)"

// ResultFields returns the names of the JSON fields of a result that can be ignored.
func ResultFields(result string) (names []string) {
	for _, match := range jsonField.FindAllStringSubmatch(result, -1) {
		names = append(names, match[1])
	}
	return names
}

// WithoutFields blanks the JSON fields of a result that are named like some columns, given as table.column,
// in snake case or camel case. Many endpoints return the row that they have written.
func WithoutFields(result string, patterns []string) string {
	if len(patterns) == 0 {
		return result
	}
	return jsonField.ReplaceAllStringFunc(result, func(text string) string {
		if name := jsonField.FindStringSubmatch(text)[1]; namesField(patterns, name) {
			return `"` + name + `":null`
		}
		return text
	})
}

func namesField(patterns []string, name string) bool {
	plain := func(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		dot := strings.LastIndexByte(pattern, '.')
		return dot >= 0 && pattern[dot+1:] != "*" && glob(plain(pattern[dot+1:]), plain(name))
	})
}
