package dialect

import (
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
)

// Parse is parse.Parse for DSQL's syntax.
func Parse(text string) ([]ast.Statement, error) {
	m, err := mask(text)
	if err != nil {
		return nil, err
	}
	stmts, err := parse.Parse(m.text)
	if len(m.forms) > 0 {
		for i := range stmts {
			m.restore(&stmts[i])
		}
	}
	return stmts, err
}

// Prepare applies the rules that need the catalog to the program that prepare makes.
func Prepare(_ *dml.Env, _ *mvcc.Txn, stmt ast.Statement, prepare func(ast.Statement) (dml.Statement, error)) (dml.Statement, error) {
	return prepare(stmt)
}

// CheckSetting refuses a change of a setting. local is true for SET LOCAL in a transaction block.
func CheckSetting(string, bool) error { return nil }
