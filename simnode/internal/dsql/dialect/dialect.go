package dialect

import (
	"slices"
	"strings"

	pgquery "github.com/pganalyze/pg_query_go/v6"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/syntax/parse"
)

// Parse is parse.Parse for DSQL. A statement that a rule refuses comes back as *ast.Unsupported.
func Parse(text string) ([]ast.Statement, error) {
	m, err := mask(text)
	if err != nil {
		return nil, err
	}
	stmts, err := parse.Screened(m.text, func(n *pgquery.Node, begin, end int) *sqlerr.Error {
		s := screen{sql: text[begin:end], query: text, form: m.form(begin, end)}
		s.walk(n.ProtoReflect())
		return s.refusal
	})
	if len(m.forms) > 0 {
		for i := range stmts {
			m.restore(&stmts[i])
		}
	}
	return stmts, err
}

// WithCatalogRules applies the rules that need the catalog to a statement's program.
func WithCatalogRules(stmt ast.Statement, program dml.Statement) dml.Statement {
	switch stmt.Node.(type) {
	case *ast.CreateTable, *ast.AlterTable, *ast.CreateIndex, *ast.CreateView, *ast.CreateSequence, *ast.CreateSchema:
		return &checked{Statement: program, stmt: stmt}
	}
	return program
}

// CheckSetting refuses a change of a setting. local is true for SET LOCAL in a transaction block.
func CheckSetting(name string, local bool) error {
	var v verdict
	v.setting(name, local)
	return v.err()
}

func (v *verdict) setting(name string, local bool) {
	switch lower := strings.ToLower(name); {
	case lower == "role" && !local:
		v.use("role", 0, name)
	case lower != "role" && !slices.Contains(parameters, lower) && !strings.Contains(name, "."):
		v.use("parameter", 0, name)
	}
}
