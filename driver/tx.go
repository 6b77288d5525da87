package driver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"fmt"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster"
)

// tx is an explicit transaction of a handle's session.
type tx struct {
	conn *conn
	ctx  context.Context // ctx is the context of BeginTx.
}

var _ driver.Tx = (*tx)(nil)

// isolation translates database/sql's level.
func isolation(level sql.IsolationLevel) (pgx.TxIsoLevel, error) {
	switch level {
	case sql.LevelDefault:
		return "", nil
	case sql.LevelReadUncommitted:
		return pgx.ReadUncommitted, nil
	case sql.LevelReadCommitted:
		return pgx.ReadCommitted, nil
	case sql.LevelRepeatableRead, sql.LevelSnapshot:
		return pgx.RepeatableRead, nil
	case sql.LevelSerializable:
		return pgx.Serializable, nil
	default:
		return "", &cluster.OpError{Outcome: cluster.NotSent, Attempts: 1, Err: fmt.Errorf("isolation level %v isn't supported; "+
			"PostgreSQL knows read uncommitted, read committed, repeatable read (or snapshot) and serializable", level)}
	}
}

// Commit ends the transaction. A nil error means that the server confirmed the
// commit, or that nothing had been sent.
func (t *tx) Commit() (err error) {
	defer t.conn.finishCall("committing", &err)
	if t.conn.wrapper != nil {
		defer t.conn.wrapper.yieldConn()
	}
	return t.conn.session.Commit(t.ctx)
}

// Rollback ends the transaction without effect, also after its context has
// been cancelled.
func (t *tx) Rollback() error {
	if t.conn.wrapper != nil {
		defer t.conn.wrapper.yieldConn()
	}
	return t.conn.session.Rollback()
}
