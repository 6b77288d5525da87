package scratchdb

import (
	"regexp"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

// The tables of pg_catalog that all databases of a server share. Go and PostgreSQL both read the patterns.
const (
	// describedCatalogs are those whose rows selectState describes.
	describedCatalogs = `pg_(authid|auth_members|database|db_role_setting|shdescription)`
	// otherCatalogs lacks pg_parameter_acl: CheckCommit can't tell a write to it from a GRANT, which a run may make.
	otherCatalogs  = `pg_(replication_origin|shdepend|shseclabel|subscription|tablespace)`
	sharedCatalogs = describedCatalogs + `|` + otherCatalogs
)

var sharedCatalogName = regexp.MustCompile(`^"?(` + sharedCatalogs + `)"?$`)

// maxStringDepth reaches a statement that EXECUTE runs in a function that a DO block creates, and one level more.
const maxStringDepth = 4

// writesSharedCatalog reports whether the target of an INSERT, UPDATE, DELETE, MERGE or COPY in a text may
// be a shared catalog. It reads tokens, so it also reads PL/pgSQL, and SQL that is newer than the
// simulator's grammar. depth is how many strings inside each other it searches too.
func writesSharedCatalog(sql string, depth int) bool {
	previous := ""
	for token, rest := nextToken(sql); token != ""; token, rest = nextToken(rest) {
		switch {
		case precedesTarget(previous, token) && beginsWithSharedCatalog(rest):
			return true
		case depth > 0 && writesSharedCatalog(stringContent(token), depth-1):
			return true
		}
		previous = token
	}
	return false
}

// precedesTarget reports whether two tokens end the keywords before the table that a command writes to.
func precedesTarget(previous, token string) bool {
	is := strings.EqualFold
	switch {
	case is(token, "into"):
		return is(previous, "insert") || is(previous, "merge")
	case is(token, "from"):
		return is(previous, "delete")
	}
	return is(token, "update") || is(token, "copy")
}

// beginsWithSharedCatalog reports whether a text begins with a table's name that may be that of a shared
// catalog. The schema doesn't count, and any name with Unicode escapes may be one.
func beginsWithSharedCatalog(sql string) bool {
	name, rest := nextToken(sql)
	for slices.Contains([]string{"only", "binary", "("}, strings.ToLower(name)) {
		name, rest = nextToken(rest)
	}
	for {
		name = strings.ToLower(name)
		if strings.HasPrefix(name, `u&"`) {
			return true
		}
		dot, after := nextToken(rest)
		if dot != "." {
			return sharedCatalogName.MatchString(name)
		}
		name, rest = nextToken(after)
	}
}

// nextToken returns the first token that is neither space nor a comment, or "" at the end of the text.
func nextToken(sql string) (token, rest string) {
	kind, size := stmtclass.Scan(sql)
	if kind == stmtclass.Blank {
		sql = sql[size:]
		_, size = stmtclass.Scan(sql)
	}
	return sql[:size], sql[size:]
}

// stringContent returns the text between the quotes of a string, or "" for any other token.
func stringContent(token string) string {
	if tag := dollarQuote.FindString(token); tag != "" && strings.HasPrefix(token, tag) {
		return strings.TrimSuffix(token[len(tag):], tag)
	}
	_, content, _ := strings.Cut(token, "'")
	content = strings.ReplaceAll(strings.TrimSuffix(content, "'"), "''", "'")
	return escapedSpace.ReplaceAllString(content, " ")
}
