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

// flywayConfig has Flyway's settings by their own names, whichever file has them.
var flywayConfig = &configSpec{
	read: readFlywayConfig,
	restrictions: []restriction{
		allow(`schemas|defaultSchema|currentSchema|initSqls?|connectionInitSql|placeholder(Prefix|Suffix)`, anyValue),
		allow(`createSchemas|executeInTransaction|placeholderReplacement|skipDefaultCallbacks`, boolean),
		allow(`target`, `latest|\d+([._]\d+)*\??|`),
		connection(`(jdbcProperties\.)?options|url`),
		allow(`encoding`, utf8Name),
		allow(`sqlMigrationPrefix`, `(?-i:V)`),
		allow(`repeatableSqlMigrationPrefix`, `(?-i:R)`),
		allow(`baselineMigrationPrefix`, `(?-i:B)`),
		allow(`sqlMigrationSeparator`, `__`),
		allow(`sqlMigrationSuffix(es)?`, `\.sql`),
		allow(`placeholderSeparator`, `:`),
		allow(`cherryPick|callbacks|callbackLocations|resolvers|migrationResolvers|configFiles`, noValue),
		allow(`skipExecutingMigrations|skipDefaultResolvers`, `false`),
	},
	table: "table",
}

// unfollowedRestrictions apply to the settings that the loader reads only to refuse them.
var unfollowedRestrictions = []restriction{
	connection(`url`),
	allow(`schemas?|defaultSchema`, `public(,.*)?`),
	allow(`target|initSql|callbacks?|cherryPick|configFiles?|\w*Migration(Prefix|Separator)`, noValue),
}

var (
	mentionsFlyway  = re(`(?i)flyway`)
	mavenFlyway     = codeFormat(`(?s)<artifactId>\s*flyway-maven-plugin\s*<.*?</plugin>|<flyway\.[^/]*`)
	betweenLiterals = re(`["']\s*,\s*["']`)
	// gradleCall matches a setting (group 1) without an equals sign, and the beginning of its value (group 2).
	gradleCall = re(`(?m)((?:^|[{;])[ \t]*[\w.]+?)(?:\.set)?[ \t(]+(["'\[]|\w+Of\()`)

	// These patterns match what precedes Flyway's own name for a setting.
	mavenPrefix           = re(`^(flyway\.)?`)
	propertyPrefix        = re(`^(systemprop\.)?flyway\.`)
	gradlePrefix          = re(`^(.*[.<])?flyway(extension>|migrate)?\.`)
	inheritedGradlePrefix = re(`^(sub|all)projects\.` + gradlePrefix.String()[len("^"):])
	quarkusProfilePrefix  = re(`^%([\w,]*,)?(dev|test)(,[\w,]*)?\.quarkus\.(flyway|datasource\.jdbc)\.`)
)

// parseGradle reads a list of strings as one value with commas.
func parseGradle(text string) ([]any, error) {
	return parseBlocks(gradleCall.ReplaceAllString(betweenLiterals.ReplaceAllString(text, ","), "$1 = $2"))
}

// readFlywayPlugin returns Flyway's settings in a folder's build files. gradle selects those of a Gradle script.
func readFlywayPlugin(f *folder, dir string, gradle *regexp.Regexp) (settingList, error) {
	pom, pomErr := f.readConfig(dir, fileSpec{"pom.xml", mavenFlyway, mentionsFlyway})
	properties, propertiesErr := f.readConfig(dir, fileSpec{"gradle.properties", parseProperties, mentionsFlyway})
	script, err := f.readConfig(dir, fileSpec{"build.gradle", parseGradle, mentionsFlyway}, fileSpec{"build.gradle.kts", parseGradle, mentionsFlyway})
	return slices.Concat(pom.belowMatch(mavenPrefix), properties.belowMatch(propertyPrefix), script.belowMatch(gradle)), cmp.Or(pomErr, propertiesErr, err)
}

// checkUnfollowedFlyway checks Quarkus's profiles and the build files, including those that a module inherits from.
func checkUnfollowedFlyway(f *folder) error {
	dirs := f.around()
	own := len(dirs)
	if module, ok := f.module(); ok {
		dirs = appendNew(appendNew(dirs, path.Join(module, "..")), path.Join(module, "../.."))
	}
	for i, dir := range dirs {
		gradle, app := inheritedGradlePrefix, settingList(nil)
		if i < own {
			gradle = gradlePrefix
			app, _ = readSpring(f.files, dir) // flywayConfig reports the error of a file that counts
		}
		plugin, err := readFlywayPlugin(f, dir, gradle)
		if err := cmp.Or(err, checkRepeats(append(plugin, app.belowMatch(quarkusProfilePrefix)...), flywayConfig.settings(f))); err != nil {
			return err
		}
	}
	return nil
}

// checkRepeats returns an error for a setting that changes the schema, unless it repeats a followed one.
func checkRepeats(plugin, followed settingList) error {
	schemas, _ := flywaySchemas(followed)
	var listed []string // Maven has an element for each schema
	for _, s := range plugin {
		if s.id == "schema" {
			listed = append(listed, s.value())
		}
	}
	others := slices.DeleteFunc(slices.Clone(plugin), func(s setting) bool {
		switch s.id {
		case "schema":
			return slices.Equal(listed, schemas)
		case "schemas":
			return slices.Equal(splitList(s.value()), schemas)
		case normalize("defaultSchema"):
			return len(schemas) > 0 && s.value() == schemas[0]
		case "url":
			name, value := sessionParameter(s.value())
			return name == "currentSchema" && value == followed.get(name)
		default:
			return s.value() == followed.get(s.id)
		}
	})
	return others.check("Flyway", unfollowedRestrictions)
}

// flywayDecisive matches the settings that change the result. Others, such as a user's name or a single
// location, don't hide the configuration of a folder further up.
var flywayDecisive = re(`(?i)^((schemas|defaultSchema|currentSchema|initSqls?|connectionInitSql|target|table|placeholder[^=]*)=|locations=.*,)`)

func readFlywayConfig(f *folder) (settingList, error) {
	return f.nearestDecisive(flywayDecisive, func(dir string) (settingList, error) {
		app, appErr := readSpring(f.files, dir)
		own, err := f.readConfig(dir, fileSpec{name: "conf/flyway.conf", parse: parseProperties},
			fileSpec{name: "flyway.conf", parse: parseProperties}, fileSpec{name: "flyway.toml", parse: parseTOML},
			fileSpec{name: "flyway.user.toml", parse: parseTOML})
		environment := "environments." + cmp.Or(own.get("flyway.environment"), "default") + "."
		all := slices.Concat(app.below("flyway."), app.below("flyway.datasources.default."), app.below("quarkus.flyway."), app.below("spring.flyway."),
			own.below("flyway."), own.below(environment), own.below(environment+"flyway."))
		return withCurrentSchema(slices.Concat(applicationsConnection(app, all), all)), cmp.Or(appErr, err)
	})
}

// applicationsConnection returns the settings of the application's connections, which Flyway uses
// unless it has a URL of its own.
func applicationsConnection(app, flyway settingList) (found settingList) {
	if flyway.get("url") != "" {
		return nil
	}
	const pool = "spring.datasource.hikari."
	for _, alias := range [][2]string{
		{"datasources.default.url", "url"},
		{"quarkus.datasource.jdbc.url", "url"},
		{"spring.datasource.url", "url"},
		{pool + "data-source-properties.currentSchema", "currentSchema"},
		{pool + "schema", "currentSchema"},
		{pool + "connection-init-sql", "connectionInitSql"},
	} {
		s := app.find(alias[0])
		if name, _ := sessionParameter(s.value()); s.value() == "" || alias[1] == "url" && name == "" {
			continue
		}
		if s.id = normalize(alias[1]); alias[0] == pool+"schema" {
			s.values = []string{pgx.Identifier{s.value()}.Sanitize()}
		}
		found = append(found, s)
	}
	return found
}

// withCurrentSchema turns the JDBC driver's currentSchema into a setting of that name.
func withCurrentSchema(c settingList) settingList {
	for i, s := range c {
		if name, value := sessionParameter(s.value()); s.id == "url" && name == "currentSchema" {
			c[i] = setting{file: s.file, key: name + " in " + s.key, id: normalize(name), values: []string{value}}
		} else if s.id == normalize("jdbcProperties.currentSchema") {
			c[i].id = normalize("currentSchema")
		}
	}
	return c
}

// localLocation matches a location that is neither remote nor has a wildcard or a variable.
var localLocation = re(`^(classpath:|filesystem:)?[^:*?$]*$`)

// flywayLocations returns the folders that Flyway merges. They are those of the setting locations if
// the folder is or contains one of them, and otherwise the folder alone.
func flywayLocations(f *folder) ([]*folder, error) {
	locations := flywayConfig.settings(f).find("locations")
	all := splitList(locations.value())
	// A location is relative to the class path or to the folder in which Flyway runs.
	bases := []string{path.Dir(locations.file)}
	if name := path.Base(bases[0]); name == "conf" || name == "config" {
		bases = append(bases, path.Dir(bases[0]))
	}
	if module, ok := f.module(); ok {
		bases = append(bases, module)
	}
	var found []*folder
	var missing []string
	for _, location := range all {
		relative := strings.ReplaceAll(location[strings.Index(location, ":")+1:], "{vendor}", "postgresql")
		base := bases[max(slices.IndexFunc(bases, func(dir string) bool { return f.isFolder(path.Join(dir, relative)) }), 0)]
		if other, err := f.folder(path.Join(base, relative)); err == nil {
			found = append(found, other)
		} else if localLocation.MatchString(location) {
			missing = append(missing, relative)
		}
	}
	inside := slices.ContainsFunc(found, func(other *folder) bool { return f.dir == "." || strings.HasPrefix(other.dir+"/", f.dir+"/") })
	switch {
	case len(all) > 1 && len(found) == 0, inside && len(found)+len(missing) < len(all):
		return nil, fmt.Errorf("%s: Flyway's setting %s has a location that isn't a folder relative to this file or the project", locations.file, locations.key)
	case inside:
		if len(missing) > 0 {
			f.warnings = appendNew(f.warnings, fmt.Sprintf("Flyway's locations in %s that weren't found: %s", locations.file, strings.Join(missing, ", ")))
		}
		return found, nil
	}
	return []*folder{f}, nil
}

// flywayScriptConfig returns the settings of one migration: the project's, and those of its .conf file.
func flywayScriptConfig(f *folder, name string) (settingList, error) {
	own, err := f.readConfig(path.Dir(name), fileSpec{name: path.Base(name) + ".conf", parse: parseProperties})
	if len(own) > 0 {
		err = own.check("Flyway", []restriction{allow(`shouldExecute|executeInTransaction|placeholderReplacement`, boolean), allow(`encoding`, utf8Name)})
	}
	return slices.Concat(flywayConfig.settings(f), own), err
}

// selectFlywayFiles returns the files that neither the configuration nor their own .conf file excludes.
func selectFlywayFiles(f *folder, names []string) ([]string, error) {
	target := strings.TrimSuffix(strings.ToLower(cmp.Or(flywayConfig.settings(f).get("target"), "latest")), "?")
	var selected []string
	for _, name := range names {
		settings, err := flywayScriptConfig(f, name)
		switch base := path.Base(name); {
		case err != nil:
			return nil, err
		case settings.is("shouldExecute", "false"):
		case settings.is("skipDefaultCallbacks", "true") && flywayCallback.MatchString(base):
		case target != "latest" && flywayVersioned.MatchString(base) &&
			slices.CompareFunc(flywayVersion(name), parseFlywayVersion(target), compareNumbers) > 0:
		default:
			selected = append(selected, name)
		}
	}
	if len(filter(selected, flywayTypical)) == 0 && len(filter(names, flywayTypical)) > 0 {
		return nil, fmt.Errorf("%s: Flyway's configuration excludes every migration", f.dir)
	}
	return selected, nil
}
