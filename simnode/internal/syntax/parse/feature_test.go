package parse_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
)

func TestRefusalsNameTheFeature(t *testing.T) {
	for sql, feature := range map[string]string{
		"alter extension x add table t":                         "ALTER EXTENSION … ADD or DROP",
		"alter foreign table t add a int":                       "ALTER FOREIGN TABLE",
		"alter foreign table t rename to u":                     "ALTER FOREIGN TABLE … RENAME",
		"alter foreign table t set schema s":                    "ALTER FOREIGN TABLE",
		"alter function f() depends on extension x":             "ALTER … DEPENDS ON EXTENSION",
		"alter table all in tablespace a set tablespace b":      "ALTER … ALL IN TABLESPACE",
		"alter table t not of":                                  "ALTER TABLE … NOT OF",
		"alter tablespace a rename to b":                        "ALTER TABLESPACE … RENAME",
		"comment on large object 1 is 'x'":                      "COMMENT ON LARGE OBJECT",
		"commit prepared 'x'":                                   "PREPARE TRANSACTION (two-phase commit)",
		"create access method m type index handler h":           "CREATE ACCESS METHOD",
		"create domain d as text collate \"C\"":                 "CREATE DOMAIN … COLLATE",
		"create foreign data wrapper w":                         "CREATE FOREIGN DATA WRAPPER",
		"create language l handler h":                           "CREATE LANGUAGE",
		"create operator family f using btree":                  "CREATE OPERATOR FAMILY",
		"create publication p for table t where (a > 0)":        "WHERE in a publication",
		"create server s foreign data wrapper w":                "CREATE SERVER",
		"create type shell":                                     "CREATE TYPE of a base type or a shell type",
		"drop operator class c using btree":                     "DROP OPERATOR CLASS",
		"grant set on parameter work_mem to r":                  "GRANT or REVOKE ON PARAMETER",
		"select * from t tablesample system (1) repeatable (2)": "TABLESAMPLE … REPEATABLE",
		"select * from xmltable('/a' passing x columns a int)":  "XMLTABLE",
		"select xmlparse(document x)":                           "XMLPARSE",
		"select x is document":                                  "IS DOCUMENT",
	} {
		stmts, err := parse.Parse(sql)
		require.NoError(t, err, sql)
		require.IsType(t, &ast.Unsupported{}, stmts[0].Node, sql)
		assert.Equal(t, sqlerr.Unsupported(feature), stmts[0].Node.(*ast.Unsupported).Err, sql)
	}
}
