package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/causal"
	"github.com/anywriter/anywriter/cluster/internal/sessionstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// CausalityStats counts the extra queries and the waits that [WithCausality] has caused since
// [Open].
type CausalityStats struct {
	// Writes counts the commits that the driver has recorded in a [Token]. Each costs a round trip.
	Writes int64
	// Checks counts how often the driver queried a node's replication position before an operation,
	// to see whether the node has a token's writes. Each check costs a round trip.
	Checks int64
	// Behind counts the operations for which the first chosen node didn't have the token's writes
	// yet. Such an operation waits or moves to another node.
	Behind int64
	// Failed counts the operations that failed with [ErrBehind], because no node got the token's
	// writes in time. Behind includes them.
	Failed int64
}

// causalOp connects an operation to package causal, and implements [causal.Session].
type causalOp struct {
	session *Session
	op      *operation // op is nil if the work isn't known yet.
}

// await returns when the session's node has the writes of the operation's token and of the
// transaction's. The session must hold a connection, and may hold another one afterwards.
func (c causalOp) await(ctx context.Context, h *hints) error {
	s := c.session
	request := causal.Request{Token: h.token, Affinity: causal.AnyNode, InTx: s.tx.started()}
	switch {
	case s.use.Level(s.hasOpenTx()) > sessionstate.HasRead:
		request.Affinity = causal.SameConn
	case s.route.pinned(ctx):
		request.Affinity = causal.SameNode
	}
	wait, err := s.tokens.Await(ctx, s.cluster.causality, c, request)
	if err != nil {
		return c.fail(err)
	}
	if wait.Checked {
		s.server.lease.Ready = s.cluster.clock.Nanos() // the check doesn't count as the statement's time
		c.explain(wait)
	}
	return nil
}

// fail updates the session after an error of Await, and returns the operation's error.
func (c causalOp) fail(err error) error {
	s := c.session
	if unsent, ok := errors.AsType[*causal.Error](err); ok {
		if s.server.connected() && s.server.conn.PG.IsClosed() {
			s.loseLease(unsent.Err)
		}
		err = &OpError{Node: unsent.Node, Outcome: NotSent, Attempts: 1, Err: unsent.Err}
	}
	if s.tx.pending() {
		s.tx.markLost(err)
	}
	return err
}

// explain records a wait for Explain. A later attempt that didn't wait keeps the record.
func (c causalOp) explain(wait causal.Wait) {
	switch o := c.op; {
	case o == nil:
	case wait.Behind != "":
		o.notes = &notes{causality: fmt.Sprintf("%s lacked the token's writes; a node had them after %v", wait.Behind, short(wait.Took))}
	case o.notes == nil:
		o.notes = &notes{causality: "the node already had the token's writes"}
	}
}

// needsWriteCheck reports whether the server should say if the statement has written. A batch
// or a COPY can't carry that query.
func (c causalOp) needsWriteCheck() bool {
	return c.op.Task == nil && c.session.tokens.NeedsWriteCheck(c.statement())
}

// advance adds what the operation may have committed to the session's tokens. It never fails
// the operation.
func (c causalOp) advance(ctx context.Context) {
	s, o := c.session, c.op
	statement := c.statement()
	err := s.tokens.Advance(ctx, s.cluster.causality, statement, causal.Result{
		Sent:           o.Result.Sent,
		MayWrite:       !s.tx.onlyReads(o) && statement.Info.Class != stmtclass.Session,
		ReadOnlyProven: o.Result.ReadOnlyProven,
		Failed:         o.Result.Err != nil,
		Aborted:        o.Result.Err != nil && OutcomeOf(o.Result.Err).SafeToRepeat(),
		Connected:      s.server.connected(),
	})
	if err != nil && s.server.conn.PG.IsClosed() {
		s.use.RecordRead()
		s.loseLease(err)
	}
}

func (c causalOp) statement() causal.Statement {
	tx, o := &c.session.tx, c.op
	if !o.Commit {
		o.Class() // fills o.Info
	}
	return causal.Statement{
		Server: &o.Conn.Causal, Info: o.Info, Commit: o.Commit, ReadOnlyHint: o.ReadOnly,
		InTx: o.Tx.Open(), TxReadOnly: tx.readOnly(), TxWrote: tx.wrote,
	}
}

func (c causalOp) Server() *causal.Server { return &c.session.server.conn.Causal }

func (c causalOp) Acquire(ctx context.Context) error {
	return c.session.leaseFor(ctx, c.op, hintsOf(ctx))
}

func (c causalOp) AcquireExcept(ctx context.Context, nodes balancer.Set, maxWait time.Duration) error {
	return c.session.leaseExcept(ctx, c.op, nodes, "it lacks the writes of the causality token", maxWait)
}

func (c causalOp) Release() { c.session.server.release(false) }

func (c causalOp) Writer() causal.Session {
	s := c.session.cluster.NewSession()
	s.route.needsWriter = s.cluster.settings.OnlyStandbys() // a standby must not answer in its place
	return causalOp{session: s}
}
