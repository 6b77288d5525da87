package session

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/seam"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dump"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// tracer tells the cluster's seam what a session does. The log is on only while a set is
// hook.Set.Detailed.
type tracer struct {
	tap  *seam.Tap  // may be nil
	call *seam.Call // call is that of the present message. It is nil while the seam has no set.
	log  access.Log
	asOf txlog.LSN // asOf is hook.Action.AsOf of the statement, or of the BEGIN of its block.
}

// switchLog turns the log on or off, as the seam now wants it.
func (tr *tracer) switchLog() { tr.log.Switch(tr.tap.Detailed()) }

// noteStatement notes the statement that the present message is about, and its parameters.
func (tr *tracer) noteStatement(p *prepared, params []types.Datum) {
	if tr.call == nil {
		return
	}
	st := &tr.call.Statement
	if st.SQL = p.source; p.fromSQL {
		st.SQL = p.stmt.Text
	}
	if oids := p.params; len(params) > 0 {
		st.Args = func() []hook.Value { return textsOf(oids, params) }
	}
}

// textsOf writes parameters as hook.Value has them.
func textsOf(oids []types.OID, params []types.Datum) []hook.Value {
	style := Style{Location: time.UTC, FloatDigits: 1}
	values := make([]hook.Value, len(params))
	for i, d := range params {
		if values[i].Null = d == nil; d != nil {
			text, _ := style.AppendText(nil, oids[i], d) // what was decoded can be written
			values[i].Text = string(text)
		}
	}
	return values
}

// noteOtherSessions notes that the statement looks at other sessions, or acts on them.
func (tr *tracer) noteOtherSessions() { tr.log.Note(access.Everything, hook.Write) }

// describeCommit returns what a transaction will publish, before it is proposed.
func (tr *tracer) describeCommit(ctx context.Context, txn *mvcc.Txn, roles []catalog.Role) (c hook.Commit, err error) {
	if !tr.log.On() {
		return c, nil
	}
	if c.Schema = txn.ChangesSchema(); c.Schema {
		c.Accesses = []hook.Access{{Key: access.Everything, Mode: hook.Write}}
		return c, nil
	}
	c.Accesses = txn.Published()
	c.Changes, err = dump.Changes(ctx, txn, roles)
	return c, err
}

// outcome completes the description of a commit that has ended. After an error it has changed nothing,
// unless the outcome is unknown.
func (tr *tracer) outcome(c hook.Commit, lsn txlog.LSN, err error) hook.Commit {
	if err != nil && !unknownOutcome(err) {
		c = hook.Commit{}
	}
	c.LSN, c.Accesses = uint64(lsn), append(c.Accesses, tr.endAccesses()...)
	return c
}

// endAccesses returns what the deferred checks of a commit have used, and what its transaction has held.
func (tr *tracer) endAccesses() []hook.Access {
	tr.log.End()
	return tr.log.Take()
}
