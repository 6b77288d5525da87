package relay

import (
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// selectDatabase asks which database a session has reached. A pooler can give any database any name.
const selectDatabase = "select pg_catalog.current_database()"

// loginRefusal is refusalOf for an error that ends the session.
func loginRefusal(err error) *sqlerr.Error {
	refusal := *refusalOf(err)
	refusal.Severity = "FATAL"
	return &refusal
}

// checkLogin asks the server for the session's database, and tells the client if that is outside the
// Scope. The goroutine that answers calls it at the first ReadyForQuery, while the other one sends nothing.
func (r *relayed) checkLogin() (admitted bool) {
	if _, err := r.server.Write(encode(&pgproto3.Query{String: selectDatabase})); err != nil {
		return false
	}
	var database string
	var failure error
	for {
		m, err := r.down.next()
		if err == nil {
			err = r.down.complete(&m)
		}
		switch {
		case err != nil && failure == nil:
			return false
		case err != nil, m.kind == 'Z':
			if failure == nil {
				failure = r.cfg.Server.scope.CheckReached(r.ctx, database)
			}
			if failure != nil {
				_ = r.reply(errorResponse(loginRefusal(failure))) // the client may have gone
			}
			return failure == nil
		case m.kind == 'D' && len(m.raw) > 11:
			database = string(m.raw[11:])
		case m.kind == 'E':
			failure = errorOf(m.raw)
		case m.kind == 'S' || m.kind == 'N':
			if r.answer(&m) != nil {
				return false
			}
		}
	}
}

// awaitLogin holds back a message that a client has sent ahead, until the login is checked.
func (r *relayed) awaitLogin() error {
	_ = r.to.Flush() // if it fails, the answers end too
	r.client.Watch()
	select {
	case <-r.answered:
		return nil
	case <-r.over:
		return errServerGone
	}
}
