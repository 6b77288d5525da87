package hook

import (
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/sqlstate"
)

// inDoubtKey is the key in a connection's custom data that is set from the warning 08007 until TakeInDoubt.
const inDoubtKey = "anywriter.indoubt"

// recordInDoubt returns an OnNotice that records the warning 08007, and passes all notices to next.
func recordInDoubt(next pgconn.NoticeHandler) pgconn.NoticeHandler {
	return func(conn *pgconn.PgConn, notice *pgconn.Notice) {
		if notice.Code == sqlstate.TransactionResolutionUnknown {
			conn.CustomData()[inDoubtKey] = true
		}
		next(conn, notice)
	}
}

// TakeInDoubt reports whether the server has warned, since the last call, that the outcome of a
// transaction is unknown.
func TakeInDoubt(conn *pgconn.PgConn) bool {
	_, warned := conn.CustomData()[inDoubtKey]
	if warned {
		delete(conn.CustomData(), inDoubtKey)
	}
	return warned
}
