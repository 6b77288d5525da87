package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/commitfence"
	"github.com/anywriter/anywriter/cluster/internal/commitfence/xid"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/wire/syncrep"
	"github.com/anywriter/anywriter/internal/dsn"
)

// TagResolved is the command tag of a statement that was committed while its
// own tag was lost with the connection: the number of its rows isn't known.
const TagResolved = "RESOLVED"

// commitFence decides which commits of a cluster are fenced, and how, and resolves those whose
// response is lost. It is safe for concurrent use; a transaction's part of the state is in
// the transaction.
type commitFence struct {
	commitfence.Fence
	topology *topology.Topology
	events   *events
	clock    topology.Clock
	// mode is the value of commit_fence.
	mode string
	// hasAfterConnect is set if the application may configure sessions unseen.
	hasAfterConnect bool
}

// errorOn returns the error for a node on which the fence can't be used.
func (f *commitFence) errorOn(n *topology.Node, why error) *FenceError {
	if f.mode == dsn.FenceByXID {
		return &FenceError{Node: n.Addr(), Err: why}
	}
	return &FenceError{Node: n.Addr(), Table: f.Table.String(), Err: why}
}

// refuseOrWarn handles a cluster in which the fence would decide nothing. It returns an error
// if the configuration demands a fence. With commit_fence=auto the work goes on without one.
func (f *commitFence) refuseOrWarn(n *topology.Node, why error) error {
	if f.mode != dsn.FenceAuto {
		return f.errorOn(n, why)
	}
	if f.ShouldWarn() {
		f.events.Warn(fmt.Sprintf("commit_fence=auto fences nothing: %v", why))
	}
	return nil
}

// sessionModes says what a session may have done to the access mode of its transactions.
type sessionModes struct {
	// set is true if a statement has named the mode.
	set bool
	// bound is true if the session has run a statement that may have changed any state.
	bound bool
}

// plan chooses how the commit of an attempt is fenced. It returns an error if the attempt may
// commit a write that can't be fenced.
func (f *commitFence) plan(tx *transaction, o *operation, modes sessionModes) error {
	conn := o.Conn
	var means commitfence.Methods
	if why := f.topology.Divided(); why == nil {
		means = f.Methods(conn.Node)
	} else if err := f.refuseOrWarn(conn.Node, why); err != nil && tx.mayCommitWrite(o) {
		return err
	}
	profile := conn.Node.Profile()
	o.Fence = commitfence.Plan{Rows: means.Rows && !o.omitFenceRow, Limited: profile.ExclusiveDDL || profile.RowLimit > 0}
	if conn.Prepared || !o.Tx.Open() {
		// An application that has the connection itself can begin another transaction at any time.
		tx.receipt = xid.Receipt{}
	}
	if means.IDs != nil && tx.active() && o.Tx.Open() && !tx.readOnly() {
		o.Fence.IDs, o.Fence.Receipt = means.IDs, &tx.receipt
	}
	if means.Rows && !o.Fence.Receipt.Known() {
		o.Fence.Access = accessMode(tx, o, modes)
	}
	return nil
}

// accessMode says whether a statement's transaction would accept the fence's row.
//
// PostgreSQL 14 and later report the session's default mode and whether the server is a standby.
// Inside a transaction, statements may have overridden both, so the server has to be asked.
// Outside, the default decides, but only if it is the session's own or its role's: the server's
// configuration may have changed, and the report of that comes with the next response.
func accessMode(tx *transaction, o *operation, modes sessionModes) commitfence.Access {
	conn := o.Conn
	byDefault := conn.PG.ParameterStatus("default_transaction_read_only")
	ownDefault := modes.set || modes.bound || conn.Node.Role().ClientReadOnly
	switch {
	case o.Tx.Open() && tx.readOnly(), !o.Tx.Open() && (ownDefault && byDefault == "on" || modes.set && byDefault == ""):
		return commitfence.ReadOnly
	case modes.set || byDefault == "on" || conn.PG.ParameterStatus("in_hot_standby") == "on":
		return commitfence.MaybeReadOnly
	default:
		return commitfence.ReadWrite
	}
}

// observe records what the resolver of a lost commit has to know of a statement, and can't ask
// the lost session: it may have changed synchronous_commit, or begun a transaction with another
// ID, as COMMIT AND CHAIN does.
func (f *commitFence) observe(tx *transaction, o *operation) {
	syncrep.RecordStatement(o.Conn.PG, o.SQL, &o.Info)
	if r := &o.Result; r.Err == nil && r.Sent && tx.receipt.Known() {
		tx.receipt.RecordResponse(f.clock.Time(r.Started), time.Duration(o.Conn.AnsweredAt(r.Started)-r.Started))
	}
	tx.wrote = tx.wrote || tx.receipt.Known() // whatever the texts have shown
	if o.Fence.Limited && o.Result.Sent && o.Tx.Open() {
		tx.content.AddStatement(&o.Info)
		tx.content.ChangedRows += o.ChangedRows()
	}
	if !o.Result.Fenced && (o.Info.EndsTx || o.Info.Malformed) {
		tx.receipt = xid.Receipt{}
	}
}

// prepareCommit is plan for a COMMIT that is sent by itself. It reports whether the fence's row
// must be sent with it. That may cost a round trip: for the transaction's ID if there is no
// fence table or the receipt is old, and for the access mode if that is in doubt.
func (f *commitFence) prepareCommit(ctx context.Context, tx *transaction, o *operation, modes sessionModes) (withRow bool, err error) {
	conn := o.Conn.PG
	if !f.On || !tx.wrote || tx.readOnly() || conn.TxStatus() == 'I' {
		return false, nil
	}
	if err := f.plan(tx, o, modes); err != nil {
		return false, err
	}
	switch plan := &o.Fence; {
	case conn.TxStatus() != 'T':
		return false, nil // COMMIT rolls a failed transaction back
	case plan.Receipt.Stale():
		return false, o.FetchReceipt(ctx)
	case plan.Receipt.Known(), !plan.Rows && plan.IDs == nil:
		return false, nil
	case !plan.Rows:
		return false, o.FetchReceipt(ctx)
	case !tx.content.AcceptsRow(o.Conn.Node.Profile()):
		return false, nil // if the response is lost, the outcome stays unknown
	case plan.Access == commitfence.ReadWrite:
		return true, nil
	}
	result := conn.ExecParams(ctx, "show transaction_read_only", nil, nil, nil, nil).Read()
	if result.Err != nil {
		return false, fmt.Errorf("asking whether the transaction takes the commit fence's row: %w", result.Err)
	}
	return len(result.Rows) == 1 && string(result.Rows[0][0]) == "off", nil
}

// resolve asks the fence about the commit of an attempt with the given facts. ctx can only
// prolong that: a caller that has cancelled it needs the outcome as well.
func (f *commitFence) resolve(ctx context.Context, o *operation, facts decision.Facts) commitfence.Resolution {
	conn, began := o.Conn, time.Now()
	tx := commitfence.InDoubtTx{ID: o.Result.FenceID, Receipt: o.Fence.Receipt, Node: conn.Node, LostAt: began}
	// The session doesn't see what the application does on the connection itself.
	tx.SyncCommitOverridden = syncrep.MayBeOverridden(conn.PG) || conn.Prepared || f.hasAfterConnect
	answer := f.Resolve(ctx, f.topology, tx)
	facts.Lookups.Fence, facts.Lookups.RemoteTables = answer.Fence, answer.RemoteTables
	out := decision.Decide(&facts).Outcome()
	conn.Node.CountResolved(out)
	f.events.resolved(conn.Node, Outcome(out), time.Since(began))
	return answer
}
