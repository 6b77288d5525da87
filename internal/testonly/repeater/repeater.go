package repeater

import (
	"context"
	"database/sql"
	"database/sql/driver"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
)

// Open opens a DB that runs a write again if its answer is lost, so that a test
// can show that a checker finds that.
func Open(dsn string) (*sql.DB, error) {
	config, err := pgx.ParseConfig(dsn)
	if err != nil {
		return nil, err
	}
	return sql.OpenDB(connector{stdlib.GetConnector(*config)}), nil
}

// connector is pgx with a defect: it has database/sql run each failed Exec again.
type connector struct{ driver.Connector }

// Connect implements driver.Connector.
func (r connector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := r.Connector.Connect(ctx)
	if err != nil {
		return nil, err
	}
	return repeatingConn{conn.(*stdlib.Conn)}, nil
}

type repeatingConn struct{ *stdlib.Conn }

// ExecContext implements driver.ExecerContext.
func (c repeatingConn) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	result, err := c.Conn.ExecContext(ctx, query, args)
	if err != nil {
		return nil, driver.ErrBadConn
	}
	return result, nil
}
