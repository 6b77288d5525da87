package fence

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
)

// Table is the qualified name of a fence table. The zero value is no table.
type Table struct {
	// Schema and Name are the identifiers as the catalog has them.
	Schema, Name string
}

// DefaultTable is the name that is used unless another is given.
const DefaultTable = "anywriter.fence"

// maxIdentifier is the length in bytes beyond which PostgreSQL truncates an identifier.
const maxIdentifier = 63

// ParseTable parses schema.name. Both parts are identifiers as in SQL: letters, digits, _ and
// $, folded to lower case, or anything in double quotes. The schema is required, because an
// unqualified name depends on the search path, which another user may control.
func ParseTable(s string) (Table, error) {
	schema, rest, err := identifier(s)
	if err != nil {
		return Table{}, err
	}
	if !strings.HasPrefix(rest, ".") {
		return Table{}, errors.New("the fence table needs its schema: write schema.name")
	}
	name, rest, err := identifier(rest[1:])
	switch {
	case err != nil:
		return Table{}, err
	case rest != "":
		return Table{}, errors.New("the fence table's name has more than schema.name; an identifier with other characters needs double quotes")
	case strings.HasPrefix(schema, "pg_") || schema == "information_schema":
		return Table{}, fmt.Errorf("the fence table can't be in schema %s: it must outlive the session and be the same for all sessions", schema)
	}
	return Table{Schema: schema, Name: name}, nil
}

// identifier reads one identifier and returns what follows it.
func identifier(s string) (name, rest string, err error) {
	if strings.HasPrefix(s, `"`) {
		name, rest, err = quoted(s[1:])
	} else {
		end := 0
		for end < len(s) && isIdentifierByte(s[end], end == 0) {
			end++
		}
		name, rest = strings.ToLower(s[:end]), s[end:]
	}
	switch {
	case err != nil:
		return "", "", err
	case name == "":
		return "", "", errors.New("the fence table's name is empty or begins with a character that needs double quotes; write schema.name")
	case len(name) > maxIdentifier:
		return "", "", fmt.Errorf("an identifier of the fence table has %d bytes, PostgreSQL keeps %d", len(name), maxIdentifier)
	}
	return name, rest, nil
}

// quoted reads up to the closing quote.
func quoted(s string) (name, rest string, err error) {
	var b strings.Builder
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == 0:
			return "", "", errors.New("the fence table's name has a NUL in it")
		case s[i] != '"':
			b.WriteByte(s[i])
		case i+1 < len(s) && s[i+1] == '"':
			b.WriteByte('"')
			i++
		default:
			return b.String(), s[i+1:], nil
		}
	}
	return "", "", errors.New("the fence table's name has a quote that isn't closed")
}

func isIdentifierByte(c byte, first bool) bool {
	switch {
	case c == '_', c >= 'a' && c <= 'z', c >= 'A' && c <= 'Z', c >= 0x80:
		return true
	case c == '$', c >= '0' && c <= '9':
		return !first
	default:
		return false
	}
}

// String returns the name as SQL, each part quoted.
func (t Table) String() string { return pgx.Identifier{t.Schema, t.Name}.Sanitize() }

// Insert returns the statement that a transaction runs last; $1 is its ID, a uuid. If the ID
// has an abort marker, the statement fails with 23505, which aborts the transaction.
//
// It names the value of aborted, because a default in the table could be changed.
func (t Table) Insert() string {
	return "insert into " + t.String() + " (id, aborted) values ($1, false)"
}

// MarkAborted returns the statement that inserts an abort marker, unless the transaction's row
// exists.
func (t Table) MarkAborted() string {
	return "insert into " + t.String() + " (id, aborted) values ($1, true) on conflict (id) do nothing"
}

// SelectAborted returns the query for the outcome: true means that the transaction can never
// commit, false that it has committed. It must run in a separate transaction after MarkAborted
// has committed. The row count of MarkAborted can't replace it, because a repeated MarkAborted
// conflicts with its own earlier marker.
func (t Table) SelectAborted() string { return "select aborted from " + t.String() + " where id = $1" }

// SelectAbortedWithStandbys is SelectAborted for PostgreSQL, with two more columns: whether
// the server has synchronous standbys, and whether the current session's commits wait for
// them.
func (t Table) SelectAbortedWithStandbys() string {
	return "select aborted, coalesce(pg_catalog.current_setting('synchronous_standby_names', true), '') <> '', " +
		"coalesce(pg_catalog.current_setting('synchronous_commit', true), 'off') not in ('off', 'local') " +
		"from " + t.String() + " where id = $1"
}

// Install returns the commands that create the schema and the table. created_at is the time of
// the insert, not of the transaction's start: a row's age decides when it may be purged, and a
// transaction may have run for any length of time when it commits.
func (t Table) Install() []string {
	return []string{
		"create schema if not exists " + pgx.Identifier{t.Schema}.Sanitize(),
		"create table if not exists " + t.String() + " (id uuid primary key, aborted boolean not null, " +
			"created_at timestamptz not null default clock_timestamp())",
	}
}

// MinAge is the minimum age at which a row may be purged. Deleting an abort marker lets its
// transaction commit if the COMMIT is still in transit, and deleting a row makes a committed
// transaction look undecided. So rows must outlive every connection that could still deliver a
// COMMIT, and every resolver. Kernels give up on an unresponsive connection after 15 to 30
// minutes (tcp_retries2), and resolvers after seconds.
const MinAge = time.Hour

// PurgeSlice returns one step of a purge: it deletes the rows older than $3 with $1 <= id <=
// $2.
func (t Table) PurgeSlice() string {
	return "delete from " + t.String() + " where id >= $1 and id <= $2 and created_at < $3"
}

// PurgeSliceLimited is like PurgeSlice, but deletes no more than limit rows.
func (t Table) PurgeSliceLimited(limit int64) string {
	return fmt.Sprintf("delete from %v where id in (select id from %[1]v where id >= $1 and id <= $2 and created_at < $3 limit %d)", t, limit)
}

// Count returns the queries for the number of rows, the number of abort markers among them,
// and the time of the oldest row.
func (t Table) Count() (rows, marks, oldest string) {
	return "select count(*) from " + t.String(),
		"select count(*) from " + t.String() + " where aborted",
		"select min(created_at) from " + t.String()
}
