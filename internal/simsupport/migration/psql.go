package migration

import (
	"path"
	"strings"
)

var (
	// harmless matches the commands of psql that don't change what a script does to a database.
	harmless = re(`^\\((un)?restrict|q?echo|timing|pset|set\s+(ON_ERROR_STOP|ECHO|QUIET|VERBOSITY))\b`)
	// include matches \i and \ir. Group 1 is the command, and group 2 the file.
	include = re(`^\\(i|ir|include|include_relative)\s+'?([^']*?)'?[\s;]*$`)
)

// resolvePsqlCommands drops the harmless commands of psql and refuses the others. If the tool runs
// psql, an include is replaced by the statements of its file.
func (t *tool) resolvePsqlCommands(f *folder, statements []Statement, depth int) ([]Statement, error) {
	var resolved []Statement
	for _, st := range statements {
		switch {
		case st.SQL[0] != '\\':
			resolved = append(resolved, st)
		case harmless.MatchString(st.SQL):
		case t.runsPsql && include.MatchString(st.SQL):
			included, err := t.readInclude(f, st, depth)
			if err != nil {
				return nil, err
			}
			resolved = append(resolved, included...)
		default:
			return nil, errorAt(st.File, st.Line, "%s is a command of psql, and only SQL can be loaded", strings.Fields(st.SQL)[0])
		}
	}
	return resolved, nil
}

// readInclude returns the statements of the file that a command includes. The path of \ir is relative
// to the including file, and that of \i to the project's folder.
func (t *tool) readInclude(f *folder, st Statement, depth int) ([]Statement, error) {
	if depth == maxIncludeDepth {
		return nil, errorAt(st.File, st.Line, "includes are nested more than %d levels deep", maxIncludeDepth)
	}
	if f.used.includes++; f.used.includes > maxIncludes {
		return nil, errorAt(st.File, st.Line, "the files have more than %d includes", maxIncludes)
	}
	command := include.FindStringSubmatch(st.SQL)
	name := f.join(command[2])
	if command[1] == "ir" || command[1] == "include_relative" {
		name = path.Join(path.Dir(st.File), command[2])
	}
	text, err := f.readScript(name)
	if err != nil {
		return nil, errorAt(st.File, st.Line, "%v", err)
	}
	f.included[name] = true
	return t.resolvePsqlCommands(f, f.session.split(name, text, 1), depth+1)
}
