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
	return ReadWith(func(sql string) ([][]byte, error) { return queryRow(ctx, conn, sql) })
}

// ReadWith is Read for a function that returns a query's only row in the text format.
func ReadWith(query func(sql string) ([][]byte, error)) (Report, error) {
	var q Request
	var refusal *pgconn.PgError
	row, err := query("select system_identifier from pg_catalog.pg_control_system()")
	if len(row) == 1 {
		q.System = string(row[0])
	} else if err != nil && !(errors.As(err, &refusal) && refusal.Code == sqlstate.InsufficientPrivilege) {
		return Report{}, err
	}
	r, err := q.run(query)
	if err != nil || !r.Access.CanRead() {
		return r, err
	}
	q.Record = true
	return q.run(query)
}

func (q Request) run(query func(sql string) ([][]byte, error)) (Report, error) {
	row, err := query(q.SQL())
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
