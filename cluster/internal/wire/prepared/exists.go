package prepared

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
)

// Exists reports whether the server can describe a prepared statement. It doesn't query the catalog,
// because a pooler may give the statement another name. After an error the connection must be closed.
func Exists(ctx context.Context, conn *pgconn.PgConn, name string) (bool, error) {
	out := conn.Frontend()
	out.SendDescribe(&pgproto3.Describe{ObjectType: 'S', Name: name})
	out.SendSync(&pgproto3.Sync{})
	if err := out.Flush(); err != nil {
		return false, err
	}
	for exists := true; ; {
		message, err := conn.ReceiveMessage(ctx)
		if err != nil {
			return false, err
		}
		switch message.(type) {
		case *pgproto3.ErrorResponse:
			exists = false
		case *pgproto3.ReadyForQuery:
			return exists, nil
		}
	}
}
