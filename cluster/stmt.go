package cluster

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"
)

// This file has the functions of driverAPI for a sql.Stmt.

// ExecStmt is Session.Exec for a sql.Stmt.
func (driverAPI) ExecStmt(ctx context.Context, s *Session, sql string, args []any) (pgconn.CommandTag, error) {
	o := s.reuseOperation()
	o.SQL, o.Args, o.OfStmt = sql, args, true
	err := s.run(ctx, o, nil)
	tag := o.Result.Tag
	*o = operation{}
	return tag, err
}
