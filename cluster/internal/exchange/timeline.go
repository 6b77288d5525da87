package exchange

import (
	"context"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/wire/bundle"
)

// This file keeps work off an old primary with topology.TimelineCheck. The check runs in a
// transaction of its own before the work, so it takes no snapshot for the work, and commands such
// as VACUUM still run alone. No ReadyForQuery comes between the two, so a pooler can't change the
// server.

// checkTimeline checks the server of a transaction that the statement ends. For an autocommit
// statement it only sets x.Conn.timelineCheck, because Describe may still come first. A pending
// BEGIN is left to execBegin.
func (x *Exchange) checkTimeline(ctx context.Context) error {
	check := x.Conn.NextTimelineCheck(!x.Tx.Open() && !x.MayWrite())
	x.Conn.timelineCheck = topology.TimelineCheck{}
	switch {
	case !check.Due(), x.Tx.Begin != "":
	case x.Conn.PG.TxStatus() == 'I':
		x.Conn.timelineCheck = check
	case x.Conn.PG.TxStatus() == 'T' && (x.Commit || x.Tx.CommitAfter || x.Info.EndsTx):
		// The transaction has begun before the promotion was known.
		_, err := x.Conn.execSimple(ctx, check.SQL())
		return x.endTimelineCheck(check, err, false)
	}
	return nil
}

// execBegin runs the pending BEGIN, after the check if one is due.
func (x *Exchange) execBegin(ctx context.Context) error {
	check := x.Conn.NextTimelineCheck(false)
	if !check.Due() {
		_, err := x.Conn.execSimple(ctx, x.Tx.Begin)
		return err
	}
	_, err := x.Conn.execSimple(ctx, "begin; "+check.SQL()+"; commit; "+x.Tx.Begin)
	if err != nil && !topology.IsOldPrimary(err) {
		return err // BEGIN's own
	}
	return x.endTimelineCheck(check, err, true)
}

// timelineCommands returns the commands that precede an autocommit statement.
func (x *Exchange) timelineCommands() [3]string {
	return [...]string{"begin", x.Conn.timelineCheck.SQL(), "commit"}
}

// readTimelineCheck reads the results of timelineCommands. After an error the server has skipped
// the rest of the bundle.
func (x *Exchange) readTimelineCheck(b *bundle.Bundle) (err error) {
	for range x.timelineCommands() {
		if _, err = b.Tag(); err != nil {
			break
		}
	}
	return x.endTimelineCheck(x.Conn.timelineCheck, err, true)
}

// checkTimelineAhead checks the server for an autocommit statement that can't share a flush: a
// simple query or COPY. It ends with Flush instead of Sync, so a pooler keeps the session for
// whatever is sent next.
func (x *Exchange) checkTimelineAhead(ctx context.Context) error {
	if !x.Conn.timelineCheck.Due() {
		return nil
	}
	commands, frontend := x.timelineCommands(), x.Conn.PG.Frontend()
	for _, sql := range commands {
		frontend.SendParse(&pgproto3.Parse{Query: sql})
		frontend.SendBind(&pgproto3.Bind{})
		frontend.SendExecute(&pgproto3.Execute{})
	}
	frontend.Send(&pgproto3.Flush{})
	err := frontend.Flush()
	for left := len(commands); left > 0 && err == nil; {
		var msg pgproto3.BackendMessage
		msg, err = x.Conn.PG.ReceiveMessage(ctx)
		switch msg := msg.(type) {
		case *pgproto3.CommandComplete:
			left--
		case *pgproto3.ErrorResponse:
			err = pgconn.ErrorResponseToPgError(msg)
		}
	}
	return x.endTimelineCheck(x.Conn.timelineCheck, err, true)
}

// releasePoolerSession is called after a statement has failed. If it was never sent, a pooler
// still holds the session of checkTimelineAhead.
func (x *Exchange) releasePoolerSession(ctx context.Context) {
	if !x.Conn.timelineCheck.Due() || x.Result.sentFrom.Flushed() {
		return
	}
	if _, err := x.Conn.execSimple(ctx, ";"); err != nil {
		x.Conn.Destroy()
	}
}

// endTimelineCheck records the result of a check. Any error closes the connection, which is in the
// check's transaction. newTx is set if nothing of the application has run in that.
func (x *Exchange) endTimelineCheck(check topology.TimelineCheck, err error, newTx bool) error {
	switch {
	case err == nil:
		x.Conn.Passed(check)
	case topology.IsOldPrimary(err):
		x.Conn.LeaveOldPrimary(newTx)
		x.Result.Sent, x.Result.CommitSent, x.Result.Fenced = false, false, false
		return topology.ErrOldPrimary
	default:
		x.Conn.Destroy()
	}
	return err
}
