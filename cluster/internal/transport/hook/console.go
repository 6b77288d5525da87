package hook

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

var errBouncerConsole = errors.New("the database pgbouncer is PgBouncer's admin console, which can't answer the driver's " +
	"health checks: use plain pgx for it, with default_query_exec_mode=simple_protocol")

// refuseBouncerConsole makes a login fail if it leads to PgBouncer's admin console. The console
// has no SQL, and ends a session that uses the extended protocol. PostgreSQL may have a database
// of the same name, so the reported version decides, as in "1.18.0/bouncer".
func refuseBouncerConsole(config *pgconn.Config) {
	if cmp.Or(config.Database, config.User) != "pgbouncer" {
		return
	}
	validate := config.ValidateConnect
	config.ValidateConnect = func(ctx context.Context, conn *pgconn.PgConn) error {
		switch {
		case strings.HasSuffix(conn.ParameterStatus("server_version"), "/bouncer"):
			return errBouncerConsole
		case validate == nil:
			return nil
		default:
			return validate(ctx, conn)
		}
	}
}
