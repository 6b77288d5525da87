package syncrep

import (
	"context"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Warning is a server's warning that a commit may not have reached a standby.
type Warning struct {
	// At is when the warning arrived.
	At time.Time
	// Code is its SQLSTATE: 57P01 if the session ends with the wait, or else 01000.
	Code string
}

// These are the keys of a connection's last warning and of its MayBeOverridden flag in
// CustomData.
const (
	warningKey  = "anywriter.syncrep"
	overrideKey = "anywriter.syncrep.chosen"
)

// RecordStatement sets the connection's MayBeOverridden flag if a statement that has run on it
// may have changed synchronous_commit. That is the case if the text names the setting, doesn't
// show which setting it changes, or runs the application's code.
func RecordStatement(conn *pgconn.PgConn, sql string, info *stmtclass.Info) {
	opaque := info.ConfiguresAny || info.Dirt&stmtclass.DirtUnknownCall != 0
	mayConfigure := info.Configures || info.Utility
	if opaque || mayConfigure && stmtclass.Mentions(sql, "synchronous_commit") {
		conn.CustomData()[overrideKey] = true
	}
}

// HasImplicitCalls reports whether a statement can run the application's code without naming
// it: the database has a trigger, view, default, constraint or policy that calls a
// user-defined function.
func HasImplicitCalls(ctx context.Context, conn *pgconn.PgConn) (bool, error) {
	result := conn.ExecParams(ctx, "select from pg_catalog.pg_depend "+
		"where refclassid = 'pg_catalog.pg_proc'::pg_catalog.regclass and refobjid >= 16384 and classid = any("+
		"'{pg_catalog.pg_trigger,pg_catalog.pg_rewrite,pg_catalog.pg_attrdef,pg_catalog.pg_constraint,pg_catalog.pg_policy}'"+
		"::pg_catalog.regclass[]::pg_catalog.oid[]) limit 1", nil, nil, nil, nil).Read()
	return result.CommandTag.RowsAffected() > 0, result.Err
}

// MayBeOverridden reports whether a transaction on the connection may use a stricter
// synchronous_commit than the session's default. It stays true for the life of the connection:
// a false positive costs only an unnecessary wait for a standby after a lost commit.
func MayBeOverridden(conn *pgconn.PgConn) bool { return conn.CustomData()[overrideKey] != nil }

// Listen returns an OnNotice handler that records each Warning and passes all notices on to
// next, which may be nil.
func Listen(next pgconn.NoticeHandler) pgconn.NoticeHandler {
	return func(conn *pgconn.PgConn, notice *pgconn.Notice) {
		if isWarning(notice) {
			conn.CustomData()[warningKey] = &Warning{At: time.Now(), Code: notice.Code}
			conn.CustomData()[overrideKey] = true
		}
		if next != nil {
			next(conn, notice)
		}
	}
}

// isWarning recognises the warning by the server function that sends it
// (src/backend/replication/syncrep.c), because the message may be translated and the
// code is that of any warning.
func isWarning(n *pgconn.Notice) bool {
	return n.Routine == "SyncRepWaitForLSN" && n.SeverityUnlocalized == "WARNING"
}

// Take returns and clears the connection's last warning. It returns nil if there is none. The
// caller must have exclusive use of the connection.
func Take(conn *pgconn.PgConn) *Warning {
	w, ok := conn.CustomData()[warningKey].(*Warning)
	if ok {
		delete(conn.CustomData(), warningKey)
	}
	return w
}
