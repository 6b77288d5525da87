package cluster

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/stmtlife"
)

// This file has the functions of driverAPI for a sql.Stmt.

// Stmts returns the registry of a cluster's sql.Stmts.
func (driverAPI) Stmts(c *Cluster) *stmtlife.Registry { return &c.stmts }

// stmtKey is the context's key for the sql.Stmt that Session.Prepare checks.
type stmtKey struct{}

// stmtOf returns the lifetime that PrepareStmt has added to a context, or nil.
func stmtOf(ctx context.Context) *stmtlife.Lifetime {
	stmt, _ := ctx.Value(stmtKey{}).(*stmtlife.Lifetime)
	return stmt
}

// PrepareStmt is Session.Prepare for a sql.Stmt.
func (driverAPI) PrepareStmt(ctx context.Context, s *Session, stmt *stmtlife.Lifetime, sql string) error {
	return s.Prepare(context.WithValue(ctx, stmtKey{}, stmt), sql)
}

// ExecStmt is Session.Exec for a sql.Stmt.
func (driverAPI) ExecStmt(ctx context.Context, s *Session, stmt *stmtlife.Lifetime, sql string, args []any) (pgconn.CommandTag, error) {
	o := s.reuseOperation()
	o.SQL, o.Args, o.Stmt = sql, args, stmt
	err := s.run(ctx, o, nil)
	tag := o.Result.Tag
	*o = operation{}
	return tag, err
}

// QueryStmt is Session.queryInto for a sql.Stmt.
func (driverAPI) QueryStmt(ctx context.Context, s *Session, stmt *stmtlife.Lifetime, r *Rows, sql string, args []any) error {
	r.reset(s)
	r.op.SQL, r.op.Args, r.op.WantsRows, r.op.Stmt = sql, args, true, stmt
	return s.run(ctx, &r.op, r)
}
