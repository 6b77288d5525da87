package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/internal/commitfence"
	"github.com/anywriter/anywriter/cluster/internal/commitfence/xid"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// TxOptions are the properties of a transaction. The zero value is the
// server's default.
type TxOptions struct {
	Isolation pgx.TxIsoLevel
	ReadOnly  bool
	// Key is WithKey of the transaction.
	Key string
}

// beginSQL returns the statement that begins a transaction.
func beginSQL(o *pgx.TxOptions) string {
	if o.BeginQuery != "" {
		return o.BeginQuery
	}
	sql := "begin"
	if o.IsoLevel != "" {
		sql += " isolation level " + string(o.IsoLevel)
	}
	if o.AccessMode != "" {
		sql += " " + string(o.AccessMode)
	}
	if o.DeferrableMode != "" {
		sql += " " + string(o.DeferrableMode)
	}
	return sql
}

// InTx reports whether a transaction is open or pending.
func (s *Session) InTx() bool { return s.tx.active() }

// TxError returns the first error of the open transaction, or nil.
func (s *Session) TxError() error {
	if s.tx.err == nil && s.tx.active() && s.lost != nil {
		return s.unsentLostError()
	}
	return s.tx.err
}

// Begin opens a transaction. Nothing is sent: BEGIN is sent with the first
// statement, so an error of BEGIN is that statement's, and an empty
// transaction costs nothing. The context says to which RunTx or Retry the
// transaction belongs, if to any, and its WithNode and WithKey count for a first
// statement that has none of its own. Its end doesn't end the transaction, but
// does end the first statement's wait for a connection.
func (s *Session) Begin(ctx context.Context, opts TxOptions) error {
	modes := pgx.TxOptions{IsoLevel: opts.Isolation}
	if opts.ReadOnly {
		modes.AccessMode = pgx.ReadOnly
	}
	return s.begin(ctx, &modes, opts.Key)
}

// begin is Begin with pgx's options.
func (s *Session) begin(ctx context.Context, opts *pgx.TxOptions, key string) error {
	switch {
	case s.lost != nil:
		// Trying again helps only in another session.
		return &OpError{Outcome: NotSent, Attempts: 1, Err: s.lostError()}
	case s.tx.active():
		return errTxOpen
	case s.openOp != nil:
		return errBusy
	case s.inServerTx():
		// The server would take BEGIN for the transaction that is open already, and
		// the end of this one would be the end of that.
		return &OpError{Node: s.Node(), Outcome: NotSent, Attempts: 1, Err: errTxByHand}
	}
	access := opts.AccessMode
	if opts.BeginQuery != "" {
		access = "" // pgx ignores the other options then
	}
	s.observeRawTxEnd() // of an earlier transaction
	s.tx.begin(beginSQL(opts), access)
	s.use.AccessModeSet = s.use.AccessModeSet || opts.BeginQuery != ""
	h := hintsOf(ctx)
	s.route.node = h.node
	s.tokens.Begin(h.token)
	s.observers.begin(ctx, s.cluster)
	s.tx.retried = s.observers.loop != nil
	s.contention.BeginTx(ctx, cmp.Or(key, h.key), s.observers.loop.contentionWork())
	s.beginCtx = ctx
	return nil
}

// Commit ends the transaction. A nil error means that the server confirmed it,
// or that nothing had been sent. After any error the transaction is over; the
// error's outcome says what is known about it.
func (s *Session) Commit(ctx context.Context) error {
	s.observers.commitRequested()
	defer s.contention.Release()
	w := s.beforeTxEnd()
	if w == nil {
		return s.commit(ctx)
	}
	how, err := decision.EndUnseen, error(nil)
	defer func() { s.afterTxEnd(w, how, err) }()
	err = s.commit(ctx)
	if err == nil {
		how = decision.EndCommitted
	} else {
		how = decision.EndCommitFailed
	}
	return err
}

func (s *Session) commit(ctx context.Context) error {
	if !s.tx.active() {
		return errNoTx
	}
	if s.openOp != nil {
		return errBusy
	}
	defer s.endTx()
	if s.tx.state == txEnded {
		return s.tx.result
	}
	pending, first, lost := s.tx.pending(), s.tx.err, s.lost
	if lost == nil && s.tx.state == txLost {
		lost = first
	}
	switch {
	case lost != nil:
		return s.tx.abortedError(lost)
	case pending || !s.lease.Held():
		return nil
	case s.tx.endedBy == stmtclass.ControlRollback && s.tx.wrote && s.conn.PG.TxStatus() == 'I':
		return s.tx.endedError(s.Node(), nil, errRolledBackAsText)
	}
	o := s.reuseOperation()
	o.CommitOn(s.conn)
	o.attempts, o.effects = 1, effectsOf(ctx)
	s.guard(o, hintsOf(ctx))
	if !s.verifyLease(ctx, o) {
		return s.reportUnsent(ctx, o, s.tx.abortedError(s.dropDeadLease(ctx)))
	}
	o.Result.Started = s.lease.Ready
	s.tokens.Include(hintsOf(ctx).token)
	ctx = o.TraceCommit(ctx)
	s.openOp = o
	withRow, err := s.cluster.fence.prepareCommit(ctx, &s.tx, o, sessionModes{set: s.maySetAccessMode(), bound: s.use.Wrote()})
	if err == nil && s.needsCounts(o) {
		err = s.countCommit(o)
	}
	if err == nil {
		err = o.SendCommit(ctx, withRow)
	}
	o.Result.Err = err
	if first != nil && errors.Is(o.Result.Err, ErrTxAborted) {
		o.Result.Err = fmt.Errorf("%w: %w", ErrTxAborted, first)
	}
	s.endAttempt(ctx, o)
	err = o.Result.Err
	*o = operation{}
	if err != nil && s.inServerTx() {
		_ = s.sendRollback() // the error that counts is COMMIT's
	}
	return err
}

// errRolledBackAsText is the error of Commit if a statement has already rolled the
// transaction back. The server would report success.
var errRolledBackAsText = errors.New("the transaction has been rolled back by a ROLLBACK sent as a statement: nothing is left to commit")

// rollbackAfterCommit returns the error of Rollback if COMMIT was sent with a statement
// and had the given result.
func rollbackAfterCommit(result error) error {
	switch {
	case result == nil:
		return committedError(OpError{Err: errCommitted})
	case OutcomeOf(result) == CommitSent:
		return result
	default:
		return nil
	}
}

// Rollback ends the transaction without effect. It takes no context: it must
// also work after the transaction's context has been cancelled, and saves the
// server connection then. A lost connection isn't an error, because the server
// rolls back by itself.
func (s *Session) Rollback() error {
	if !s.tx.active() {
		return errNoTx
	}
	defer s.contention.Release()
	if w := s.beforeTxEnd(); w != nil {
		how, err := s.tx.endAtRollback()
		defer s.afterTxEnd(w, how, err)
	}
	if s.tx.state == txEnded {
		defer s.endTx()
		return rollbackAfterCommit(s.tx.result)
	}
	if s.txEndedByDDL() {
		node := s.Node()
		s.endTx()
		return committedError(OpError{Node: node, Err: errCommittedBySchemaChange})
	}
	var partial error
	if s.tx.partlyCommitted && s.tx.err == nil { // otherwise a statement's error has said so
		partial = s.tx.endedError(s.Node(), nil, errPartlyCommitted)
	}
	pending := s.tx.pending() || s.tx.state == txLost
	s.endTx()
	if pending || !s.lease.Held() {
		return partial
	}
	return either(partial, s.sendRollback())
}

var errCommittedBySchemaChange = errors.New("the server commits a transaction when a schema change comes in it: " +
	"what ran before that stands, and what came after it ran by itself")

// sendRollback rolls the server's transaction back, or gives the connection
// up.
func (s *Session) sendRollback() error {
	timeout := rollbackTimeout + s.conn.Node.RoundTrips(topology.QueryRoundTrips)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(cmp.Or(s.beginCtx, context.Background())), timeout)
	defer cancel()
	conn, start := s.conn, s.cluster.attemptStart()
	err := conn.Rollback(ctx)
	s.endWrite()
	s.cluster.attempted(cmp.Or(s.beginCtx, ctx), start, conn.Node, AttemptEvent{Command: "ROLLBACK", Outcome: DefinitelyAborted, Err: err})
	if conn.PG.IsClosed() {
		s.loseLease(err)
		return nil
	}
	if err != nil {
		return s.tx.endedError(s.Node(), nil, err)
	}
	return nil
}

// rollbackTimeout bounds the ROLLBACK of a transaction whose own context may
// be over. A server answers ROLLBACK at once; one that doesn't within a second
// beyond its round trips is frozen, and closing the connection does the same.
const rollbackTimeout = time.Second

func (s *Session) endTx() {
	s.tx.close()
	s.tokens.End()
	s.contention.EndTx()
	s.observers.leaveLoop()
	s.route.node = ""
}

// busyAtCommit returns the error of a transaction that is rolled back because a result is
// still open at Commit. A COMMIT among its statements may have run already.
func (s *Session) busyAtCommit() error {
	if s.openOp != nil && s.openOp.Info.EndsTx || s.tx.endedBy == stmtclass.ControlCommit {
		return endedError(decision.AfterPartialCommit, nil, OpError{Node: s.Node(), Err: errBusy})
	}
	return s.tx.endedError(s.Node(), nil, errBusy)
}

// runOnce makes one attempt of RunTx.
func (s *Session) runOnce(ctx context.Context, opts TxOptions, movable bool, fn func(context.Context, *Session) error) error {
	txCtx, watch := watchTx(ctx)
	if !movable {
		watch.Pin()
	}
	if err := s.Begin(txCtx, opts); err != nil {
		return err
	}
	done := false
	end := func(commit bool) error {
		s.finishOpenOp() // an error is recorded in the transaction
		switch {
		case s.observers.watch != watch && s.tx.active(): // fn ended ours and began another
			return s.Rollback()
		case s.observers.watch != watch:
			return nil
		case commit:
			return s.Commit(ctx)
		default:
			return s.Rollback()
		}
	}
	defer func() {
		if !done { // fn panicked, or called runtime.Goexit
			_ = end(false) // the panic takes precedence
		}
	}()
	err := fn(ctx, s)
	done = true
	return watch.Verdict(ctx, err, end(err == nil))
}

// beforeTxEnd tells the watch, if there is one, what is known of the transaction
// before it ends.
func (s *Session) beforeTxEnd() *txWatch {
	s.recordUnseenEnd()
	w := s.observers.watch
	if w == nil {
		return nil
	}
	w.node, w.firstErr, w.endedBy = s.Node(), s.TxError(), s.tx.endedBy
	switch {
	case s.tx.partlyCommitted && w.endedBy == stmtclass.ControlRollback:
		w.endedBy = stmtclass.ControlCommit // the ROLLBACK hasn't undone the committed part
	case w.endedBy != stmtclass.ControlNone:
	case s.tx.partlyCommitted:
		w.partlyCommitted = true
	case s.txEndedOnServer():
		w.endedBy = stmtclass.ControlCommit // it may have been
	}
	return w
}

// recordUnseenEnd is called before a transaction ends. It notes a COMMIT that the application may
// have sent on the server connection itself.
func (s *Session) recordUnseenEnd() {
	s.observeRawTxEnd()
	if s.observers.effects != nil && s.tx.wrote && s.tx.endedBy == stmtclass.ControlNone && s.txEndedOnServer() {
		s.observers.effects.addCommits(1)
	}
}

// afterTxEnd tells the watch how the transaction ended. It does nothing while the transaction is
// still open. Every call of beforeTxEnd must be followed by one of afterTxEnd.
func (s *Session) afterTxEnd(w *txWatch, how decision.TxEnd, err error) {
	if w == nil || s.tx.active() || s.observers.watch != w {
		return
	}
	if s.lost != nil {
		w.sessionErr = s.lostError()
	}
	w.end, w.commitErr, s.observers.watch = how, err, nil
	close(w.done)
}

// txEndedOnServer reports whether the server is in no transaction although the session has
// begun one: the application has ended it on the connection itself.
func (s *Session) txEndedOnServer() bool {
	return s.lease.Held() && !s.tx.pending() && s.tx.err == nil && s.tx.state != txEnded && s.openOp == nil &&
		!s.conn.PG.IsClosed() && s.conn.PG.TxStatus() == 'I'
}

// txEndedByDDL reports whether the server has committed the transaction because of a
// schema change in it, and no statement has failed since. It returns false after Raw or
// PREPARE, whose effects aren't known.
func (s *Session) txEndedByDDL() bool {
	return s.tx.active() && s.lease.Held() && s.conn.Node.Profile().CommitsBeforeSchemaChange && s.txEndedOnServer() && !s.conn.Prepared
}

// notePartialCommit records that the server may have committed a part of the open transaction.
func (s *Session) notePartialCommit() {
	s.tx.partlyCommitted = true
	s.observers.effects.addCommits(1)
	s.observers.commitRequested()
}

// txState is where a session stands with the transaction of its Begin. A transaction
// that the application begins by a statement is known only to the server.
type txState uint8

const (
	txNone    txState = iota // no transaction
	txPending                // BEGIN will be sent with the first statement
	txOpen                   // the server has begun it
	txFailed                 // a statement has failed; ROLLBACK TO may recover it
	txLost                   // it has failed, and no server holds it: statements are refused
	txEnded                  // COMMIT was sent with a statement; Commit reports the result
)

// String names the state.
func (s txState) String() string {
	return [...]string{"none", "pending", "open", "failed", "lost", "ended"}[s]
}

// txEvent is something that happens to a transaction.
type txEvent uint8

const (
	onBegin      txEvent = iota // the application calls Begin
	onBeginSent                 // BEGIN has gone to the server
	onError                     // a statement fails
	onLoss                      // a statement fails, and no server holds the transaction
	onRecovery                  // the server accepts statements again
	onRestart                   // the first statement is about to be tried again
	onCommitSent                // COMMIT was sent with a statement, and may have run
	onClose                     // the application calls Commit, Rollback or Release
)

// step returns the state after an event. An event that doesn't apply changes nothing.
func (s txState) step(e txEvent) txState {
	switch {
	case e == onClose:
		return txNone
	case s == txNone && e == onBegin:
		return txPending
	case s == txNone, s == txEnded:
		return s
	case s == txPending && e == onBeginSent, s == txFailed && e == onRecovery:
		return txOpen
	case s == txOpen && e == onError:
		return txFailed
	case e == onLoss:
		return txLost
	case e == onRestart:
		return txPending
	case e == onCommitSent:
		return txEnded
	default:
		return s
	}
}

// transaction is a session's transaction. The zero value is none.
type transaction struct {
	state txState
	// beginSQL begins it. access is its mode, or "" for the session's default.
	beginSQL string
	access   pgx.TxAccessMode
	// retried is set if it was begun with the context of a RunTx or Retry, which runs it again
	// after a conflict or a lost connection. Any other transaction is a plain one.
	retried bool
	// wrote is set once a statement may have changed something.
	wrote bool
	// guarded is set if the driver has begun it as read-only; see decision.Guard.
	guarded bool
	// queried is set once a statement without WithReadOnly has run a query.
	queried bool
	// calls has the built-in names that its statements have called.
	calls stmtclass.Names
	// endedBy is the command by which a statement has ended it. It is ControlRollback only if
	// nothing is left that a commit could make durable.
	endedBy stmtclass.Control
	// committedByStatement is set once a statement may have committed a write.
	committedByStatement bool
	// receipt has its ID, if the commit fence has queried that.
	receipt xid.Receipt
	// content is kept for the commit fence, on engines that may refuse its row.
	content commitfence.Content
	// err is its first error.
	err error
	// result is the result of its COMMIT, in the state txEnded.
	result error
	// partlyCommitted is set if the server may have committed a part of the transaction without
	// a COMMIT that the session has seen.
	partlyCommitted bool
}

// active reports whether Begin was called, and neither Commit nor Rollback since.
func (t *transaction) active() bool { return t.state != txNone }

// readOnly reports whether the transaction was begun as read-only.
func (t *transaction) readOnly() bool { return t.access == pgx.ReadOnly }

// beginModes returns an Info with the modes that the transaction's BEGIN sets.
func (t *transaction) beginModes() stmtclass.Info {
	if t.beginSQL == "begin" { // the usual case, which sets no mode
		return stmtclass.Info{}
	}
	return stmtclass.Classify(t.beginSQL)
}

// pending reports whether BEGIN is still to be sent.
func (t *transaction) pending() bool { return t.state == txPending }

// started reports whether the transaction is active and no longer pending.
func (t *transaction) started() bool { return t.active() && !t.pending() }

// unsentBegin returns the BEGIN that must precede the next statement, or "".
func (t *transaction) unsentBegin() string {
	if t.pending() {
		return t.beginSQL
	}
	return ""
}

func (t *transaction) begin(sql string, access pgx.TxAccessMode) {
	state := t.state.step(onBegin)
	*t = transaction{}
	t.state, t.beginSQL, t.access = state, sql, access
}

func (t *transaction) beginSent() { t.state = t.state.step(onBeginSent) }

// fail notes a statement's error. lost says that the server has left the transaction.
func (t *transaction) fail(err error, lost bool) {
	if !t.active() {
		return
	}
	if t.err == nil {
		t.err = err
	}
	event := onError
	if lost {
		event = onLoss
	}
	t.state = t.state.step(event)
}

// markLost notes why no server has taken the transaction. Later statements mustn't be
// committed without the one that failed.
func (t *transaction) markLost(err error) {
	t.err = nil
	t.fail(err, true)
}

func (t *transaction) recovered() { t.state, t.err = t.state.step(onRecovery), nil }

func (t *transaction) restart() {
	t.state, t.err, t.receipt, t.content = t.state.step(onRestart), nil, xid.Receipt{}, commitfence.Content{}
}

func (t *transaction) commitSent(result error) {
	t.state, t.result = t.state.step(onCommitSent), result
}

func (t *transaction) close() { *t = transaction{state: t.state.step(onClose)} }

// onlyReads reports whether an attempt can't have committed anything: it is a read, an empty
// text, BEGIN or ROLLBACK, or it ends a transaction that had only such statements.
// WithReadOnly speaks of one text, and a COMMIT decides about others.
func (t *transaction) onlyReads(o *operation) bool {
	if o.Commit || o.Result.CommitSent || o.CommitsEarly {
		return !t.wrote
	}
	switch o.Info.Class {
	case stmtclass.Read, stmtclass.Empty:
		return true
	case stmtclass.Transaction:
		return o.Info.Control == stmtclass.ControlBegin || o.Info.Control == stmtclass.ControlRollback
	default:
		return o.ReadOnly && !o.Info.EndsTx
	}
}

// readsByText reports whether an attempt's work has queries that may hide a write. Those that the
// caller has declared read-only, and those that the server checks, don't count.
func (t *transaction) readsByText(o *operation) bool {
	switch {
	case o.Tx.Guard != decision.Unguarded:
		return false
	case o.Tx.Open():
		return t.queried && !t.readOnly()
	default:
		return o.Info.DML && !o.ReadOnly
	}
}

// builtinCalls returns the built-in names that the queries of readsByText have called.
func (t *transaction) builtinCalls(o *operation) stmtclass.Names {
	switch {
	case !t.readsByText(o):
		return 0
	case o.Tx.Open():
		return t.calls
	default:
		return o.Info.Calls
	}
}

// mayCommitWrite reports whether a statement may write, or sends the COMMIT of a write.
func (t *transaction) mayCommitWrite(o *operation) bool {
	if o.Commit {
		return t.wrote
	}
	info := o.Class()
	return !t.readOnly() && (o.MayWrite() || info.Changes || o.Tx.CommitAfter && t.wrote)
}

// mayBePartlyCommitted reports whether some of the transaction's work may be committed already.
func (t *transaction) mayBePartlyCommitted() bool { return t.partlyCommitted || t.committedByStatement }

// committedBefore is mayBePartlyCommitted as of the beginning of an attempt, which shows whether
// the application has ended the transaction on the connection itself.
func (t *transaction) committedBefore(o *operation) bool {
	endedUnseen := t.started() && !o.Tx.Open() && t.endedBy == stmtclass.ControlNone
	return (t.active() || o.Tx.Open()) && (t.mayBePartlyCommitted() || endedUnseen)
}

// endedError reports a transaction that has ended without its COMMIT. cause is the earlier
// error that has ended it, or nil.
func (t *transaction) endedError(node string, cause, err error) error {
	scope := decision.InTx
	if t.mayBePartlyCommitted() || cause != nil && OutcomeOf(cause) == CommitSent {
		scope = decision.AfterPartialCommit
	}
	return endedError(scope, cause, OpError{Node: node, Err: err})
}

// unsentError reports a statement that has failed with err before any attempt. If a part of the
// transaction may be committed, the work isn't safe to repeat, although this statement did nothing.
func (t *transaction) unsentError(node string, err error) error {
	if t.active() && t.mayBePartlyCommitted() && OutcomeOf(err).SafeToRepeat() {
		return t.endedError(node, err, err)
	}
	return err
}

// abortedError is endedError after the transaction's first error, or else the loss of its connection.
func (t *transaction) abortedError(lost error) error {
	cause := either(t.err, lost)
	return t.endedError("", cause, fmt.Errorf("%w: %w", ErrTxAborted, cause))
}

// observeEnd records whether an attempt has ended the transaction. It reports whether the
// attempt may have done so.
func (t *transaction) observeEnd(o *operation) bool {
	if !t.active() || !o.Result.Sent {
		return false
	}
	if t.endedBy == stmtclass.ControlRollback && o.MayWrite() {
		t.endedBy = stmtclass.ControlCommit // the write is committed by itself, or in another transaction
	}
	if o.Result.CommitSent {
		return true
	}
	mayHaveRun := o.Result.Err == nil || o.Info.Commands > 1
	if t.wrote && mayCommit(o, mayHaveRun) {
		t.committedByStatement = true
	}
	if !o.Info.EndsTx {
		return false
	}
	if mayHaveRun && (t.endedBy == stmtclass.ControlNone || t.endedBy == stmtclass.ControlRollback) { // nothing takes a commit back
		t.endedBy = cmp.Or(o.Info.Control, stmtclass.ControlCommit)
	}
	return true
}

// mayCommit reports whether a statement that the application sends between Begin and Commit may
// have committed: by a COMMIT of its own, or by a write outside a transaction block.
func mayCommit(o *operation, mayHaveRun bool) bool {
	switch {
	case o.Info.Commits:
		return mayHaveRun
	case !o.MayWrite():
		return false
	case !o.Tx.Open():
		return true
	default:
		// A write after a ROLLBACK in the same text is committed at the end of the text, unless a
		// new transaction block is open then.
		return o.Info.EndsTx && (o.Result.Err != nil || o.Conn.PG.TxStatus() != 'T')
	}
}

var errRolledBack = errors.New("it rolled back without returning an error, so nothing was committed")

// endAtRollback returns how a txWatch sees the transaction after a Rollback.
func (t *transaction) endAtRollback() (decision.TxEnd, error) {
	switch {
	case t.state != txEnded:
		return decision.EndRolledBack, nil
	case t.result == nil:
		return decision.EndCommitted, nil
	default:
		return decision.EndCommitFailed, t.result
	}
}
