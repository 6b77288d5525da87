package syncrep

import (
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

// Warning is a server's warning that a commit may not have reached a standby.
type Warning struct {
	// At is when it came.
	At time.Time
	// Code is its SQLSTATE: 57P01 if the session ends with the wait, or else 01000.
	Code string
}

// The keys under which a connection keeps its last warning, and the result of Choose.
const (
	key       = "anywriter.syncrep"
	chosenKey = "anywriter.syncrep.chosen"
)

// Choose notes a text that has run on a connection. If it contains synchronous_commit,
// the application may have changed what its transactions wait for.
func Choose(conn *pgconn.PgConn, sql string) {
	if strings.Contains(strings.ToLower(sql), "synchronous_commit") {
		conn.CustomData()[chosenKey] = true
	}
}

// Chosen reports whether a transaction on the connection may wait for more than the
// session does by default. It stays true for the life of the connection: a wrong true
// costs only an unnecessary wait for a standby after a lost commit.
func Chosen(conn *pgconn.PgConn) bool { return conn.CustomData()[chosenKey] != nil }

// Listen returns an OnNotice handler that keeps such warnings and passes all notices on
// to then, which may be nil.
func Listen(then pgconn.NoticeHandler) pgconn.NoticeHandler {
	return func(conn *pgconn.PgConn, notice *pgconn.Notice) {
		if isWarning(notice) {
			conn.CustomData()[key] = &Warning{At: time.Now(), Code: notice.Code}
		}
		if then != nil {
			then(conn, notice)
		}
	}
}

// isWarning recognises the warning by the server function that sends it
// (src/backend/replication/syncrep.c), because the message may be translated and the
// code is that of any warning.
func isWarning(n *pgconn.Notice) bool {
	return n.Routine == "SyncRepWaitForLSN" && n.SeverityUnlocalized == "WARNING"
}

// Take returns the last warning that has come on a connection, or nil, and forgets
// it. The caller must have the connection for itself.
func Take(conn *pgconn.PgConn) *Warning {
	w, ok := conn.CustomData()[key].(*Warning)
	if ok {
		delete(conn.CustomData(), key)
	}
	return w
}
