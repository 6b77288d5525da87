package migrationwatch

import (
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Schema is what the loaded files create. It is immutable.
type Schema struct {
	objects map[object]bool
	// versionTables leaves out a table that the files create, because they may fill it too.
	versionTables []VersionTable
	// command runs the files' tool. It is empty unless they have exactly one.
	command string
}

// VersionTable is the table in which a tool records the migrations that it has applied. It has the
// fields of migration.VersionTable, so that the importers of simnode don't link the loader.
type VersionTable struct{ Schema, Name, Tool, Command string }

// NewSchema returns the Schema of the files' SQL. versionTables has the tables of the files' tools.
func NewSchema(scripts []string, versionTables []VersionTable) *Schema {
	s := &Schema{objects: map[object]bool{}}
	if len(versionTables) == 1 {
		s.command = versionTables[0].Command
	}
	for _, script := range scripts {
		for _, c := range creations(script) {
			s.objects[c.object] = true
		}
	}
	s.versionTables = slices.DeleteFunc(slices.Clone(versionTables), func(v VersionTable) bool {
		return s.objects[object{"table", strings.ToLower(v.Name)}]
	})
	return s
}

// versionTable finds the table of versions that an object is, or whose schema it is.
func (s *Schema) versionTable(o object) (VersionTable, bool) {
	for _, v := range s.versionTables {
		if strings.EqualFold(o.name, v.Name) || o.kind == "schema" && strings.EqualFold(o.name, v.Schema) {
			return v, true
		}
	}
	return VersionTable{}, false
}

// mentionsVersionTable reports whether a statement has the name of a table of versions.
func (s *Schema) mentionsVersionTable(sql string) bool {
	return slices.ContainsFunc(s.versionTables, func(v VersionTable) bool { return strings.Contains(sql, v.Name) })
}

// object is a table, a type or the like. Both fields are in lower case. The name has no schema, because
// a dump writes one where a migration relies on the search path.
type object struct{ kind, name string }

// creation is a CREATE command.
type creation struct {
	object
	spelling    string // of the name, without quotes
	schema      string // in lower case, without quotes; empty if the name has none
	ifNotExists bool
}

var createCommand = regexp.MustCompile(`(?i)^create (?:or replace |unlogged |unique |materialized )?(\w+) (?:concurrently |async )?(if not exists ?)?(?:("[^"]+"|\w+)\.)*("[^"]+"|[\pL\w$]+)`)

// creations returns the CREATE commands of a script.
func creations(script string) (found []creation) {
	// Most statements end here. The blank leaves out columns such as created_at.
	if !strings.Contains(script, "create ") && !strings.Contains(script, "CREATE ") && !strings.Contains(script, "Create ") {
		return nil
	}
	for {
		start, end := stmtclass.First(script, false)
		if start == end {
			return found
		}
		if match := createCommand.FindStringSubmatch(stmtclass.Tidy(script[start:end])); match != nil {
			schema, spelling := strings.ToLower(strings.Trim(match[3], `"`)), strings.Trim(match[4], `"`)
			found = append(found, creation{object{strings.ToLower(match[1]), strings.ToLower(spelling)}, spelling, schema, match[2] != ""})
		}
		script = script[end:]
	}
}
