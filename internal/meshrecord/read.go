package meshrecord

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/sqlstate"
)

// Read returns the report of conn's server, with its record if the role may read that. It is for a tool
// that looks once; it takes up to three round trips. conn must not be in a transaction.
func Read(ctx context.Context, conn *pgconn.PgConn) (Report, error) {
	var q Request
	var refusal *pgconn.PgError
	row, err := queryRow(ctx, conn, "select system_identifier from pg_catalog.pg_control_system()")
	if len(row) == 1 {
		q.System = string(row[0])
	} else if err != nil && !(errors.As(err, &refusal) && refusal.Code == sqlstate.InsufficientPrivilege) {
		return Report{}, err
	}
	r, err := q.run(ctx, conn)
	if err != nil || !r.Access.CanRead() {
		return r, err
	}
	q.Record = true
	return q.run(ctx, conn)
}

func (q Request) run(ctx context.Context, conn *pgconn.PgConn) (Report, error) {
	row, err := queryRow(ctx, conn, q.SQL())
	if err != nil {
		return Report{}, err
	}
	return q.Parse(row)
}

// queryRow returns nil unless the query has exactly one row.
func queryRow(ctx context.Context, conn *pgconn.PgConn, query string) ([][]byte, error) {
	results, err := conn.Exec(ctx, query).ReadAll()
	if err != nil || len(results) != 1 || len(results[0].Rows) != 1 {
		return nil, err
	}
	return results[0].Rows[0], nil
}
