package queue

import (
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Catalog tells which tables a statement can reach. Its zero value knows only the names in the
// statement's own text.
type Catalog struct {
	// Parents has an entry for each table, named as in hook.Table. For a partition, it gives the names
	// of its parents without a schema.
	Parents map[string][]string
	// Bodies gives the SQL of each function and view, by its name without a schema.
	Bodies map[string]string
}

// maxNesting is how many functions and views may lie between a statement and its table.
const maxNesting = 3

// expand returns a statement in lower case, followed by the functions and views that it uses.
func (c Catalog) expand(sql string) string {
	text, added := strings.ToLower(sql), map[string]bool{}
	for range maxNesting {
		outer := text
		for name, body := range c.Bodies {
			if !added[name] && mentions(outer, name) {
				text, added[name] = text+"\n"+strings.ToLower(body), true
			}
		}
	}
	return text
}

// reaches reports whether an expanded statement names a table, or a table that it is a partition of.
func (c Catalog) reaches(text, table string) bool {
	_, name := splitName(table)
	return mentions(text, name) || slices.ContainsFunc(c.Parents[table], func(parent string) bool { return mentions(text, parent) })
}

// isVersioned reports whether a schema has its own table of migrations, as that of a library does.
func (c Catalog) isVersioned(schema string) bool {
	return schema != "" && slices.ContainsFunc(slices.Collect(maps.Keys(c.Parents)), func(table string) bool {
		in, name := splitName(table)
		return in == schema && versionTable.MatchString(name)
	})
}

var versionTable = regexp.MustCompile(`^_?(version|migration)s?$`)

// splitName returns "" as the schema of a table in public.
func splitName(table string) (schema, name string) {
	if schema, name, ok := strings.Cut(table, "."); ok {
		return schema, name
	}
	return "", table
}

// mentions reports whether a text in lower case has a name as a whole word.
func mentions(text, name string) bool {
	name = strings.ToLower(strings.Trim(name, `"`))
	inWord := func(i int) bool {
		return i >= 0 && i < len(text) && (text[i] == '_' || text[i] >= '0' && text[i] <= '9' || text[i] >= 'a' && text[i] <= 'z')
	}
	for from := 0; name != ""; {
		i := strings.Index(text[from:], name)
		if i < 0 {
			break
		}
		if from += i + 1; !inWord(from-2) && !inWord(from-1+len(name)) {
			return true
		}
	}
	return false
}
