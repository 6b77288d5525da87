package system

import (
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Admin is the role that every cluster begins with.
const Admin = "admin"

// System is the jobs and roles of one cluster. It is safe for concurrent use.
type System struct{}

// Prepare makes the program of a statement. It passes PostgreSQL's statements on to sql.
func (*System) Prepare(env *session.Env, tx *mvcc.Txn, stmt ast.Statement, params []types.OID, sql session.Engine) (session.Program, error) {
	return sql.Prepare(env, tx, stmt, params)
}

// Settings gives a node's settings DSQL's values, and returns them.
func Settings(c setting.Catalogue) setting.Catalogue { return c }
