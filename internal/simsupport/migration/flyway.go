package migration

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"
)

// Flyway ignores letter case in a file's suffix, but not in its prefix.
var (
	// flywayVersioned matches versioned (V) and baseline (B) migrations. Group 2 is the version.
	flywayVersioned  = re(`^([VB])(\d+(?:[._]\d+)*)(?:__.*)?\.(?i:sql)$`)
	flywayRepeatable = re(`^R__.*\.(?i:sql)$`)
	flywayCallback   = re(`^((?:before|after)[A-Z][A-Za-z]+)(?:__.*)?\.(?i:sql)$`)
	// flywayTypical leaves out names such as V1.sql, which plain scripts have too.
	flywayTypical = re(`^([VBU]\d+([._]\d+)*|R)__.*\.(?i:sql)$`)
	flywayFile    = re(flywayVersioned.String() + "|" + flywayTypical.String() + "|" + flywayCallback.String())
	flywayProgram = re(`^([VB]\d+([._]\d+)*|R)__.*\.(?i:java|kt|scala|groovy|class|sh|bash|py|ps1|bat|cmd)$`)
)

// isFlyway also recognises migrations that are spread over subfolders, which Flyway merges.
func isFlyway(f *folder) bool {
	if len(f.plainFiles()) > 0 || len(filter(f.names, flywayProgram)) > 0 {
		return len(filter(f.names, flywayTypical))+len(filter(f.names, flywayProgram)) > 0 || hasRenamedFlywayFiles(f)
	}
	found := false
	for _, child := range f.children() {
		names := filter(child.tree(), sqlName)
		typical := len(filter(names, flywayTypical)) > 0
		if len(names) > 0 && !typical && !allMatch(names, flywayCallback) {
			return false
		}
		found = found || typical
	}
	// A single subfolder is recognised by itself, with the configuration that lies beside it.
	return found && len(slices.DeleteFunc(f.children(), func(child *folder) bool { return len(filter(child.tree(), sqlName)) == 0 })) > 1
}

// hasRenamedFlywayFiles reports whether a folder has migrations by a prefix or a separator that
// Flyway's configuration has chosen.
func hasRenamedFlywayFiles(f *folder) bool {
	settings := flywayConfig.settings(f)
	prefix, separator := settings.find("sqlMigrationPrefix"), settings.find("sqlMigrationSeparator")
	if prefix.file == "" && separator.file == "" {
		return false
	}
	if prefix.file == "" {
		prefix.values = []string{"V"}
	}
	return slices.ContainsFunc(f.names, func(name string) bool {
		rest, ok := strings.CutPrefix(path.Base(name), prefix.value())
		return ok && numbered.MatchString(rest) && strings.Contains(rest, cmp.Or(separator.value(), "__"))
	})
}

// inFlywayProject reports whether a folder is Flyway's default location, or has its configuration nearby.
func inFlywayProject(f *folder) bool {
	settings, err := flywayConfig.load(f)
	return strings.HasSuffix(f.dir, "resources/db/migration") || len(settings) > 0 || err != nil
}

// flywayVersion returns the parts of a migration's version.
func flywayVersion(name string) []string {
	return parseFlywayVersion(flywayVersioned.FindStringSubmatch(path.Base(name))[2])
}

// parseFlywayVersion drops trailing zeros: 1.0 is 1.
func parseFlywayVersion(text string) []string {
	parts := strings.Split(strings.ReplaceAll(text, "_", "."), ".")
	for len(parts) > 0 && strings.Trim(parts[len(parts)-1], "0") == "" {
		parts = parts[:len(parts)-1]
	}
	return parts
}

func compareFlywayVersions(a, b string) int {
	return slices.CompareFunc(flywayVersion(a), flywayVersion(b), compareNumbers)
}

// compareFlywayDescriptions orders repeatable migrations and callbacks.
func compareFlywayDescriptions(a, b string) int {
	description := func(name string) string {
		_, text, _ := strings.Cut(strings.TrimSuffix(path.Base(name), path.Ext(name)), "__")
		return strings.ReplaceAll(text, "_", " ")
	}
	return cmp.Compare(description(a), description(b))
}

// listFlyway returns what "flyway migrate" runs on an empty database: the latest baseline, the later
// versions, the repeatable migrations, and the callbacks around them.
func listFlyway(f *folder) ([]string, error) {
	if len(filter(f.tree(), flywayFile)) == 0 && !hasRenamedFlywayFiles(f) {
		return nil, nil
	}
	locations, err := flywayLocations(f)
	if err := cmp.Or(flywayConfig.check(f, "Flyway"), checkUnfollowedFlyway(f), err); err != nil {
		return nil, err
	}
	var tree []string
	for _, location := range locations {
		tree = append(tree, filter(location.tree(), flywayFile)...)
	}
	slices.SortFunc(tree, compareNaturally)
	if tree, err = selectFlywayFiles(f, slices.Compact(tree)); err != nil {
		return nil, err
	}
	versioned, err := flywayVersions(tree)
	if err != nil {
		return nil, err
	}
	repeatable := filter(tree, flywayRepeatable)
	slices.SortStableFunc(repeatable, compareFlywayDescriptions)
	if len(versioned)+len(repeatable) == 0 {
		return nil, nil
	}
	callbacks := map[string][]string{}
	for _, name := range slices.SortedStableFunc(slices.Values(filter(tree, flywayCallback)), compareFlywayDescriptions) {
		event := flywayCallback.FindStringSubmatch(path.Base(name))[1]
		if event == "beforeEachMigrateStatement" || event == "afterEachMigrateStatement" {
			return nil, fmt.Errorf("%s: Flyway's callbacks for each statement aren't supported", name)
		}
		callbacks[event] = append(callbacks[event], name)
	}
	withCallbacks := func(names []string) (all []string) {
		for _, name := range names {
			all = slices.Concat(all, callbacks["beforeEachMigrate"], []string{name}, callbacks["afterEachMigrate"])
		}
		return all
	}
	names := slices.Concat(callbacks["afterConnect"], callbacks["beforeValidate"], callbacks["afterValidate"], callbacks["beforeMigrate"],
		withCallbacks(versioned), callbacks["afterVersioned"])
	if len(repeatable) > 0 {
		names = slices.Concat(names, callbacks["beforeRepeatables"], withCallbacks(repeatable))
	}
	return slices.Concat(names, callbacks["afterMigrateApplied"], callbacks["afterMigrate"]), nil
}

// flywayVersions returns the latest baseline, if there is one, and the versioned migrations after it.
func flywayVersions(tree []string) ([]string, error) {
	names := filter(tree, flywayVersioned)
	// A baseline sorts after the versioned migration of its version, because it replaces that one too.
	slices.SortStableFunc(names, func(a, b string) int {
		return cmp.Or(compareFlywayVersions(a, b), cmp.Compare(path.Base(b)[0], path.Base(a)[0]))
	})
	first := 0
	for i, name := range names {
		if i > 0 && path.Base(name)[0] == path.Base(names[i-1])[0] && compareFlywayVersions(names[i-1], name) == 0 {
			return nil, sameVersionError("Flyway", names[i-1], name)
		}
		if path.Base(name)[0] == 'B' {
			first = i
		}
	}
	return names[first:], nil
}

// flywayPrograms also looks in the source folders that Maven and Gradle merge with the resources.
func flywayPrograms(f *folder) (names []string) {
	locations, _ := flywayLocations(f) // listFlyway reports the error
	for _, location := range locations {
		names = append(names, location.tree()...)
		before, after, ok := strings.Cut("/"+location.dir+"/", "/resources/")
		for _, language := range []string{"java", "kotlin", "scala"} {
			if sources, err := f.folder(path.Clean((before + "/" + language + "/" + after)[1:])); ok && err == nil {
				names = append(names, sources.tree()...)
			}
		}
	}
	return filter(names, flywayProgram)
}

// flywaySchemas returns the schemas that Flyway creates, with the default schema first, and the
// search_path of its connection if that isn't the server's default.
func flywaySchemas(settings settingList) (schemas, searchPath []string) {
	for _, name := range splitList(settings.get("currentSchema")) {
		if !strings.HasPrefix(name, `"`) {
			name = strings.ToLower(name)
		}
		searchPath = append(searchPath, strings.Trim(name, `"`))
	}
	if schemas = splitList(settings.get("defaultSchema") + "," + settings.get("schemas")); len(schemas) == 0 {
		schemas = searchPath[:min(len(searchPath), 1)]
	}
	return schemas, searchPath
}

func flywayInitSQL(settings settingList) []string {
	return slices.Concat(settings.find("connectionInitSql").values, settings.find("initSql").values, settings.find("initSqls").values)
}

// connectFlyway returns what Flyway runs before the first migration.
func connectFlyway(f *folder) []string {
	settings := flywayConfig.settings(f)
	return append(flywayInitSQL(settings), flywaySchemaCommands(settings)...)
}

var setsParameter = re(`(?i)^(set\s|select\s+(pg_catalog\.)?set_config\b)`)

// prepareFlyway restores the session's settings after the reset that ends a migration.
func prepareFlyway(f *folder) (commands []string) {
	settings := flywayConfig.settings(f)
	for _, script := range flywayInitSQL(settings) {
		for _, st := range new(splitter).split("", script, 1) {
			if setsParameter.MatchString(st.SQL) {
				commands = append(commands, st.SQL)
			}
		}
	}
	return append(commands, flywaySchemaCommands(settings)...)
}

// flywaySchemaCommands returns the commands that create Flyway's schemas and choose the default one.
func flywaySchemaCommands(settings settingList) (commands []string) {
	schemas, searchPath := flywaySchemas(settings)
	if len(schemas) == 0 {
		return nil
	}
	if !settings.is("createSchemas", "false") {
		commands = createSchemas(schemas...)
	}
	quoted := []string{pgx.Identifier{schemas[0]}.Sanitize()}
	for _, name := range searchPath {
		quoted = appendNew(quoted, pgx.Identifier{name}.Sanitize())
	}
	if len(searchPath) == 0 {
		quoted = append(quoted, `"$user"`, "public")
	}
	return append(commands, "set search_path = "+strings.Join(quoted, ", "))
}

func flywayOptsOut(f *folder, name string) (bool, error) {
	settings, err := flywayScriptConfig(f, name)
	return settings.is("executeInTransaction", "false"), err
}

// flywayPlaceholder returns nil if the project turns placeholders off.
func flywayPlaceholder(f *folder, name string) *regexp.Regexp {
	settings, _ := flywayScriptConfig(f, name) // flywayOptsOut reports the error
	if settings.is("placeholderReplacement", "false") {
		return nil
	}
	prefix, suffix := cmp.Or(settings.get("placeholderPrefix"), "${"), cmp.Or(settings.get("placeholderSuffix"), "}")
	pattern, err := regexp.Compile(regexp.QuoteMeta(prefix) + `([\w.:-]+)` + regexp.QuoteMeta(suffix))
	if err != nil { // the settings aren't UTF-8
		return dollarVariable
	}
	return pattern
}

func expandFlyway(f *folder, name, text string) (string, error) {
	placeholder := flywayPlaceholder(f, name)
	if placeholder == nil {
		return text, nil
	}
	settings := flywayConfig.settings(f)
	schemas, _ := flywaySchemas(settings)
	values := settings.variables("placeholders.", strings.ToLower)
	values["flyway:defaultschema"], values["flyway:filename"] = append(schemas, "public")[0], path.Base(name)
	return f.substitute(name, text, placeholder, values, strings.ToLower)
}
