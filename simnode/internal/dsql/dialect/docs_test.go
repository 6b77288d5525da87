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

var update = flag.Bool("update", false, "write docs/reference/dsql-rules.md")

func TestReferencePageHasTheRules(t *testing.T) {
	const page = "../../../../docs/reference/dsql-rules.md"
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

The rules are modelled on Aurora DSQL as of November 2026. The simulator sends a rule's replacement as the error's hint; DSQL doesn't. A refusal fails an open transaction like any other error.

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
	fmt.Fprintf(&b, "- A column of plain `numeric` is `numeric(%d,%d)`.\n- Arrays and `inet` work in expressions.\n", numericPrecision, numericScale)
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
