package dsn

import (
	"errors"
	"slices"
	"strings"
)

// plainSchemes are the schemes by which tools name a PostgreSQL-compatible server,
// with one meaning: PostgreSQL's own two, golang-migrate's (pgx, pgx4, pgx5,
// cockroach, yugabyte, …), and those of Django's and Rails' adapters.
func plainSchemes() []string {
	return []string{
		"postgres", "postgresql", "pgx", "pgx4", "pgx5", "pgsql", "psql", "postgis",
		"cockroach", "cockroachdb", "crdb-postgres", "yugabyte", "yugabytedb", "ysql",
	}
}

// dialects are SQLAlchemy's drivers, which follow a "+" in the scheme. They have no
// meaning for the server. Other words there may have one, such as postgresql+ssl.
func dialects() []string {
	return []string{
		"psycopg", "psycopg_async", "psycopg2", "psycopg2cffi", "asyncpg", "pg8000", "aiopg", "pygresql", "py-postgresql",
	}
}

// scheme is what stands before the "//" of a URL.
type scheme struct {
	dialect bool // SQLAlchemy's, where several parameters host are one list
	jdbc    bool // where ssl=true asks for more than elsewhere
}

// cutScheme returns what a URL's scheme says, and the rest of the URL.
func cutScheme(text string) (scheme, string, bool) {
	// Callers try many places of a text, so the search must not run to its end.
	const maxSchemeBytes = 64
	word, _, found := strings.Cut(text[:min(len(text), maxSchemeBytes)], "://")
	if !found {
		return scheme{}, text, false
	}
	rest := text[len(word)+len("://"):]
	var s scheme
	word = strings.ToLower(word)
	word, s.jdbc = strings.CutPrefix(word, "jdbc:")
	word, dialect, plus := strings.Cut(word, "+")
	s.dialect = plus
	if !slices.Contains(plainSchemes(), word) || plus && !slices.Contains(dialects(), dialect) {
		return scheme{}, text, false
	}
	return s, rest, true
}

func isURL(text string) bool {
	_, _, found := cutScheme(text)
	return found
}

// clean removes white space and a byte order mark around a text, and the quotes of a
// shell or a configuration file. No data source name begins with a quote.
func clean(text string) (string, error) {
	text = trimSpace(strings.TrimPrefix(text, "\ufeff"))
	if text != "" && strings.ContainsRune("'\"`", rune(text[0])) {
		whole := strings.TrimRight(text, spaces)
		inner, closed := strings.CutSuffix(whole[1:], whole[:1])
		if !closed {
			return "", errors.New("dsn: a quote stands before the name and none behind it: leave it out")
		}
		text = trimSpace(inner)
	}
	if isURL(text) {
		return strings.TrimRight(text, spaces), nil
	}
	return text, refuseStrayURL(text)
}

// refuseStrayURL returns an error for a text that holds a URL but doesn't begin with
// one, or begins with one that isn't PostgreSQL's.
func refuseStrayURL(text string) error {
	before, _, found := strings.Cut(text, "://")
	if !found {
		return nil
	}
	const correct = `write postgres://user:password@host:port/database?key=value`
	word := strings.ToLower(before)
	base, _, plus := strings.Cut(strings.TrimPrefix(word, "jdbc:"), "+")
	switch {
	case plus && slices.Contains(plainSchemes(), base):
		return errors.New(`dsn: what stands behind the "+" of the URL's scheme is unknown: ` + correct +
			`, and for TLS sslmode=require or sslmode=verify-full`)
	case !strings.ContainsAny(before, spaces+"="):
		return errors.New("dsn: the URL's scheme isn't one of PostgreSQL: " + correct)
	}
	// A command (psql postgres://…) or a variable (DATABASE_URL=postgres://…).
	key, value, pair := strings.Cut(text, "=")
	key = strings.Trim(key, spaces)
	if strings.ContainsAny(key, spaces) || pair && !isKnown(key) && isURL(strings.TrimLeft(value, spaces+"'\"")) {
		return errors.New("dsn: text stands before the URL: leave out everything before postgres://")
	}
	return nil
}
