package dialect

import (
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

var update = flag.Bool("update", false, "write dsql-rules.md")

func TestReferencePageHasTheRules(t *testing.T) {
	const page = "dsql-rules.md"
	if *update {
		require.NoError(t, os.WriteFile(page, []byte(document()), 0o644))
	}
	got, err := os.ReadFile(page)
	require.NoError(t, err)
	require.Equal(t, document(), string(got), "run go test ./simnode/internal/dsql/dialect -update")
}

func TestRulesAreComplete(t *testing.T) {
	for _, group := range rules {
		for i, r := range group.rules {
			require.Len(t, r.code, 5, r.what)
			require.True(t, strings.HasSuffix(r.hint, "."), r.what)
			for feature := range strings.FieldsSeq(r.features) {
				require.Same(t, &group.rules[i], ruleFor()[feature], "%s has two rules", feature)
			}
		}
	}
	for feature, limit := range map[string]int{
		"columns": maxColumns, "key-columns": maxKeyColumns, "indexes": maxIndexes, "schemas": maxSchemas,
		"tables": maxTables, "views": maxViews, "sequences": maxSequences, "cache-size": minLargeCache,
		"varchar-length": maxVarcharBytes, "char-length": maxCharBytes,
	} {
		require.Contains(t, ruleFor()[feature].message, " "+strconv.Itoa(limit)+" ")
	}
}

const introduction = `<!-- Generated from simnode/internal/dsql/dialect/rules.go by: go test ./simnode/internal/dsql/dialect -update -->

# What the DSQL mode refuses

The [guide](../../../../docs/guides/dsql.md) shows how to use the mode. The rules are modelled on Aurora DSQL as of November 2026. The simulator sends a rule's replacement as the error's hint; DSQL doesn't. A refusal fails an open transaction like any other error.

| source | the refusal is |
|---|---|
| R | recorded on a real cluster |
| D | in AWS's user guide |
| C | in AWS's connectors, its linter or their tests |
| M | reported by users and other emulators, without a recording |
| inferred | a consequence of other rules, or a cautious guess |

Only R proves the SQLSTATE and the whole message, and only for the most common statement of its row. Don't match other messages in your code.

## Checking a schema

    anywriter sim --dsql --init migrations

This lists every refusal with its file, line and replacement, and exits with an error if there is one. ` + "`explore --dsql --init`" + ` and the schemas of ` + "`simtest`" + ` give the same list.

- A refused statement then runs as on PostgreSQL, so that later statements on its table are checked too.
- Other mistakes, such as syntax errors, are listed as well. A statement that only misses what a failed statement should have created is counted, but not listed.
- A transaction with several DDL statements, or with DDL and writes, is listed once, whether the file or its migration tool begins it.
- A failed job is listed too. Of a function's body only the first refusal is listed.
- The tool's own statements aren't checked. A tool that records the version in the migration's transaction mixes DDL and a write even in a file with one statement.
- A dump's settings are skipped, as are its owners and privileges for roles of the dumped server.
`

const choices = `
## Where DSQL^s behaviour is unknown

The mode chooses what is safe for code that must run on DSQL.

| case | the simulator |
|---|---|
| 'pg_database', 'pg_proc' and other catalogs that DSQL doesn^t support | answers as PostgreSQL does, because psql, ORMs and drivers read them. Don^t rely on their rows. |
| 'pg_locks', 'pg_stat_activity' | refuses them, because an empty result would hide that a query can^t work |
| 'RESET ROLE', 'RESET SESSION AUTHORIZATION', and 'RESET' of a refused parameter | refuses them |
| text search with another configuration than 'english' | refuses it too |
| a domain over an array or another refused type | creates the domain, and refuses a column of it |
| 'CREATE ROLE … PASSWORD', and 'ALTER ROLE' with other attributes than a password | accepts them |
| 'ADD COLUMN … NULL' | accepts it as a plain column |
| whether the limits count the primary key, 'public' and the sequences of identities | counts them |
| a row that is changed twice | counts it twice towards the row limit |
| a row that is only locked | doesn^t count it towards the row limit, but refuses it beside DDL |
| 'NOWAIT', 'SKIP LOCKED' | ignores them, because no row is ever locked |
| simultaneous commits with common rows | lets exactly one win. On DSQL both can lose |
| the size of a value | takes its binary format. Text and JSON above 2 KiB count as compressed with Snappy, by at most 21 to 1, except in keys and with 'STORAGE PLAIN' or 'EXTERNAL' |
| the limits of a 'varchar' and a 'char' value | counts the bytes before compression and padding |
| 'DISABLE TRIGGER ALL' | leaves foreign keys in force |
| a transaction older than 300 s | fails its running or next statement, and ends the connection |
| a connection older than 60 minutes | ends it with 57P01, after an open transaction has finished |
| a parameter at login that 'SET' refuses | refuses the login |
| cancel requests, binary 'COPY', 'pg_backend_pid()' | works as PostgreSQL does |
| duplicates that are written while a unique build is held | accepts them, and fails the build |
| an index expression that fails for an existing row | fails the statement, not the job |
| a domain over plain 'numeric' | keeps all digits |
| 'ADD COLUMN' of a domain with a default or a constraint | accepts it |
| 'CREATE INDEX ASYNC IF NOT EXISTS' on an existing index | returns no row |
| 'sys.wait_for_job' for an unknown job, or for one of the open transaction | fails with 42704, or with 55000 |

## What isn^t modelled

- Signatures, IAM policies, the control plane and the requirement of SNI.
- The limits on logins per second and on a query^s 128 MiB of memory. The limit of 10,000 connections applies to each node.
- The 'ANALYZE' and 'DROP' jobs that DSQL adds itself, and gaps in sequences with a large 'CACHE'.
- The parts of PostgreSQL 16 that the simulator^s [version 16](../../../../docs/reference/sql.md#versions) lacks.
- 'pg_dump', which sends 'SET', 'LOCK' and 'PREPARE' statements that DSQL refuses.
- DSQL^s errors for a node that has lost its lease or its storage. It answers with the simulator^s usual codes, such as 57P03 and 40003.
- That the catalogs show all other columns as included in the primary key.
- The collation C in comparisons of 'jsonb' values, and of texts that come from no column.

## Recordings that differ

The mode was compared with [recordings of a real cluster](../../../../docs/guides/dsql.md#how-it-differs-from-the-real-service). These probes differ:

| probes | DSQL | the simulator |
|---|---|---|
| three with 'LEFT JOIN LATERAL' and an outer column in the subquery^s select list | 42804, apparently a defect | the rows |
| 'EXPLAIN SELECT 1' | 'width=4' | 'width=32' |
| 'UNIQUE USING INDEX' right after 'CREATE UNIQUE INDEX ASYNC' | 55000, because the job still runs | success, unless jobs are held |

psql 15, Node^s 'pg' 8.23, postgres.js 3.4 and psycopg 3.2 were run unmodified against the mode, with verification of the certificate.
`

func document() string {
	var b strings.Builder
	b.WriteString(introduction)
	for _, group := range rules {
		fmt.Fprintf(&b, "\n## %s\n\n| refused | SQLSTATE | message | source | replacement |\n|---|---|---|---|---|\n", group.title)
		for _, r := range group.rules {
			fmt.Fprintf(&b, "| %s | %s | `%s` | %s | %s |\n", r.what, r.code, r.message, r.source, r.hint)
		}
	}
	b.WriteString("\n## Limits of a transaction\n\n| refused | SQLSTATE | message | source |\n|---|---|---|---|\n")
	for _, limit := range []struct {
		what      string
		violation Violation
		source    source
	}{
		{"a second DDL statement", SecondDDL, recorded},
		{"DDL and writes together", DDLWithWrites, recorded},
		{"`ANALYZE` in a transaction block", AnalyzeInBlock, documented},
		{fmt.Sprintf("more than %d changed rows", MaxTransactionRows), TooManyRows, recorded},
		{fmt.Sprintf("more than %d MiB of changes", MaxTransactionBytes>>20), TooManyBytes, documented},
		{fmt.Sprintf("an age of more than %.0f s", MaxTransactionAge.Seconds()), TooOld, documented},
		{fmt.Sprintf("a key of more than %d KiB", MaxKeyBytes>>10), KeyTooLarge, documented},
		{fmt.Sprintf("a value of more than %d MiB", MaxColumnBytes>>20), ColumnTooLarge, documented},
		{fmt.Sprintf("a `varchar` of more than %d bytes", maxVarcharBytes), VarcharTooLong, documented},
		{fmt.Sprintf("a `char` of more than %d bytes", maxCharBytes), CharTooLong, documented},
		{fmt.Sprintf("a row of more than %d MiB", MaxRowBytes>>20), RowTooLarge, documented},
	} {
		err := limit.violation.Err()
		fmt.Fprintf(&b, "| %s | %s | `%s` | %s |\n", limit.what, err.Code, err.Message, limit.source)
	}
	fmt.Fprintf(&b, "\n## What is accepted\n\n- **Parameters:** `%s`, any name with a dot, and `role` by `SET LOCAL` in a transaction.\n", strings.Join(parameters, "`, `"))
	fmt.Fprintf(&b, "- **Types of columns and keys:** %s, and domains over them.\n", typeList(keyTypes))
	fmt.Fprintf(&b, "- **Types of columns outside keys:** %s, and domains over them.\n", typeList(nonKeyTypes))
	fmt.Fprintf(&b, "- A column of plain `numeric` is `numeric(%d,%d)`.\n- Arrays and `inet` work in expressions.\n- `sys.current_session_id()` returns a text that identifies the connection.\n", numericPrecision, numericScale)
	b.WriteString(strings.NewReplacer("'", "`", "^", "'").Replace(choices)) // a raw string can't have backquotes
	return b.String()
}

func typeList(oids []types.OID) string {
	var names []string
	for _, oid := range oids {
		names = append(names, "`"+types.FormatType(oid, types.NoTypmod)+"`")
	}
	return strings.Join(names, ", ")
}
