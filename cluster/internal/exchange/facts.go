package exchange

import (
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/internal/commitfence"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// RequestFacts describes what the attempt has sent, for package decision. It considers only
// the statement; the session adds whether the transaction has written or committed.
func (x *Exchange) RequestFacts() decision.Request {
	_, copies := x.Task.(*Copy)
	return decision.Request{
		Kind: x.kind(), Scope: x.Tx.Position.scope(), Commit: x.commitPoint(), Progress: x.progress(),
		ChangesSchema:  x.ChangesSchema(),
		SimpleProtocol: copies || x.multi != nil || x.Task == nil && x.Mode == pgx.QueryExecModeSimpleProtocol,
	}
}

func (p Position) scope() decision.Scope {
	return [...]decision.Scope{Autocommit: decision.Autocommit, FirstInTx: decision.FirstInTx, LaterInTx: decision.InTx}[p]
}

func (x *Exchange) kind() decision.Kind {
	_, batch := x.Task.(*Batch)
	switch info := &x.Info; {
	case x.Commit, info.DML, x.commitPoint() == decision.CommitOnly:
		return decision.Write
	case batch && info.Class == stmtclass.Write:
		return decision.Batch
	case info.Commands > 1:
		return decision.Script
	case info.Class != stmtclass.Write && !info.Declares && !x.Result.CommitSent:
		return decision.SessionCommand
	case info.Copy:
		return decision.Copy
	case info.InSteps:
		return decision.Maintenance
	default:
		return decision.Utility
	}
}

func (x *Exchange) commitPoint() decision.CommitPoint {
	control, inTx := x.Info.Control, x.Tx.Open()
	switch {
	case x.Commit, control == stmtclass.ControlCommit, control == stmtclass.ControlPrepare, control == stmtclass.ControlPrepared && !inTx:
		return decision.CommitOnly
	case x.CommitsEarly && x.Info.Commands == 1:
		return decision.CommitOnly
	case x.CommitsInside():
		return decision.CommitInside
	case x.unfinishedCopy(), inTx && !x.Result.CommitSent && !x.Info.EndsTx && !x.CommitsEarly:
		return decision.CommitLater
	default:
		return decision.CommitAtEnd
	}
}

func (x *Exchange) progress() decision.Progress {
	b, batch := x.Task.(*Batch)
	switch tagged := !batch && x.Result.Tag.String() != ""; {
	case !x.Result.Sent || !x.Result.sentFrom.Flushed():
		return decision.Unsent
	case batch && b.reachedCommit(), tagged && max(x.completed, 1) >= x.Info.Commands:
		return decision.Completed
	case tagged && x.simple != nil:
		return decision.MaybeCompleted
	default:
		return decision.Sent
	}
}

// ResponseFacts describes the error that has ended the attempt, and the connection after it.
func (x *Exchange) ResponseFacts(err error) decision.Response {
	r := decision.Response{Conn: x.Conn.state(), FenceRowOverLimit: x.fenceRowOverLimit}
	switch {
	case errors.Is(err, ErrTxAborted): // before the next case: it may wrap the earlier error
		r.Failure = decision.EarlierError
	case errors.Is(err, commitfence.ErrUnreplicated):
		r.Failure = decision.Unreplicated
	case errors.As(err, &r.Error):
		r.Failure = decision.ServerError
	case x.Conn.PG.IsClosed():
		r.Failure = decision.ConnectionLost
	case errors.Is(err, ErrResultTypeChanged):
		r.Failure = decision.UnreadableRows
	default:
		r.Failure = decision.ClientError
	}
	return r
}

func (sc *ServerConn) state() decision.ConnState {
	switch {
	case sc.PG.IsClosed(), sc.PG.IsBusy():
		return decision.ConnClosed
	case sc.PG.TxStatus() == 'I':
		return decision.ConnIdle
	case sc.PG.TxStatus() == 'E':
		return decision.ConnInFailedTx
	default:
		return decision.ConnInTx
	}
}
