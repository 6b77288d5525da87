package migration

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

var (
	atlasArchive = re(`^-- atlas:txtar\b`)
	// archiveEntry matches the line that begins a file of an archive. Group 1 is the file's name.
	archiveEntry = re(`^-- +(\S+\.\w+) +--$`)
)

// unpackAtlasArchive returns the header and the migration.sql of one of Atlas's txtar files, with
// empty lines in place of its checks and its down.sql. Any other text is returned as it is.
func unpackAtlasArchive(name, text string) (string, error) {
	if !strings.Contains(text, "atlas:txtar") || !hasMarker(text, atlasArchive) {
		return text, nil
	}
	var out strings.Builder
	keep, found := true, false
	for line := range lines(text) {
		if entry := archiveEntry.FindStringSubmatch(asComment(line)); entry != nil {
			keep = entry[1] == "migration.sql"
			found = found || keep
		}
		if !keep {
			line = line[len(strings.TrimRight(line, "\r\n")):]
		}
		out.WriteString(line)
	}
	if !found {
		return "", fmt.Errorf(`%s: the file is marked atlas:txtar, but has no line "-- migration.sql --"`, name)
	}
	return out.String(), nil
}

var (
	liquibaseHeader = re(`(?i)^--\s*liquibase\s+formatted\b`)
	// liquibaseCondition matches the directives that change whether, when or with which text a
	// changeset runs. Group 1 or 2 is the directive.
	liquibaseCondition = re(`(?i)^--\s*(?:(precondition-[\w-]+|ignoreLines|property\s+name)\b` +
		`|changeset\s.*\s(ignore:\s*true|runOrder:\S+|(?:context|contextFilter|labels):\S*@\S+))`)
	liquibaseDatabases = re(`(?i)^--\s*changeset\s.*\s(dbms:\s*("[^"]*"|\S+))`)
	// liquibaseFilter matches an attribute (group 1) by which a setting can exclude a changeset.
	liquibaseFilter = re(`(?i)\s(context|label)(?:s|Filter)?:`)
)

// checkLiquibase returns an error for a changelog of Liquibase that can't run as a plain script.
func checkLiquibase(f *folder, name string) error {
	text := f.optional(name)
	if !hasMarker(text, liquibaseHeader) {
		return nil
	}
	var filters []restriction
	for number, comment := range comments(text) {
		for _, match := range liquibaseFilter.FindAllStringSubmatch(comment, -1) {
			filters = appendNew(filters, allow(`(.*\.)?`+strings.ToLower(match[1])+`(s|Filter)`, noValue))
		}
		directive := ""
		if match := liquibaseCondition.FindStringSubmatch(comment); match != nil {
			directive = match[1] + match[2]
		} else if match := liquibaseDatabases.FindStringSubmatch(comment); match != nil && !includesPostgreSQL(match[2]) {
			directive = match[1]
		}
		if directive != "" {
			return errorAt(name, number, "Liquibase's %q isn't supported", directive)
		}
	}
	return cmp.Or(liquibaseConfig.check(f, "Liquibase"), liquibaseConfig.settings(f).check("Liquibase", filters))
}

// includesPostgreSQL evaluates Liquibase's list of databases, such as "h2,postgresql" or "!mysql".
func includesPostgreSQL(list string) bool {
	names := strings.FieldsFunc(strings.ToLower(list), func(r rune) bool { return strings.ContainsRune(`", `, r) })
	onlyExclusions := !slices.ContainsFunc(names, func(name string) bool { return name[0] != '!' })
	return !slices.Contains(names, "!postgresql") && (onlyExclusions || slices.Contains(names, "postgresql") || slices.Contains(names, "all"))
}
