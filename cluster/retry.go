package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// prepareRetry prepares the session for another attempt of a statement that has ended in err. It
// reports false, with the reason in o.stop, if the decision or a limit forbids one.
func (s *Session) prepareRetry(ctx context.Context, o *operation, err error, t *retryState) bool {
	d, ended := decisionOf(err), time.Now()
	began := ended.Add(-s.cluster.clock.Since(o.Result.Started))
	o.stop = t.allow(d, s.cluster)
	exhausted := o.lostRuns > 0 && loopOf(ctx).lostRunCount().record(o.lostRuns)
	if exhausted && o.stop == StopUnknown {
		o.stop = StopConnectionLost
		noteLostRuns(err)
	}
	if o.stop != StopUnknown {
		return false
	}
	if d.Retry == sqlstate.RetrySameSession {
		if !s.replan(ctx, o) {
			o.stop = StopFinal
			return false
		}
		o.recordRetry(err, began, ended, 0)
		return true
	}
	wait, stop := s.backOff(ctx, t, d.Advice, began, ended)
	if stop != StopUnknown {
		o.stop = stop
		return false
	}
	o.recordRetry(err, began, ended, wait)
	s.resetForRetry(d.Advice, o.Conn.Node)
	s.route.mustPing = o.lostRuns > 0
	if d.RecoveryConflict {
		s.route.leaveStandby(ctx, s.cluster.topology, o.Conn.Node, t.recoveryConflicts)
	}
	return true
}

// noteLostRuns adds errLostRuns to the error of an attempt.
func noteLostRuns(err error) {
	switch e := err.(type) {
	case *OpError:
		e.Err = fmt.Errorf("%w (%w)", e.Err, errLostRuns)
	case *OutcomeUnknownError:
		e.Err = fmt.Errorf("%w (%w)", e.Err, errLostRuns)
	}
}

// resetForRetry discards the state of a failed attempt, and directs the next one.
func (s *Session) resetForRetry(advice decision.Advice, node *topology.Node) {
	node.CountRetry()
	s.cluster.events.retry(node, advice.Kind)
	if s.used && advice.Retry == sqlstate.RetryAnyNode {
		return // the session stays on its connection
	}
	if s.lease.Held() {
		s.releaseLease(s.dirty)
	}
	s.dirty, s.accessModeSet, s.lost = false, false, nil
	s.tx.restart()
	s.route.follow(advice, node)
}

// replan prepares the session to repeat a statement whose cached description was outdated. If the
// statement has begun its transaction, that begins again.
func (s *Session) replan(ctx context.Context, o *operation) bool {
	if !o.Tx.Open() {
		return true
	}
	if s.conn.PG.TxStatus() == 'T' { // the server hasn't refused it; its result couldn't be read
		s.tx.recovered()
		return true
	}
	if err := s.conn.Rollback(ctx); err != nil {
		return false
	}
	s.tx.restart()
	return true
}

// countRetry counts the retry of a transaction that has ended in err.
func (c *Cluster) countRetry(err error) {
	var op *OpError
	if !errors.As(err, &op) {
		return
	}
	if n := c.topology.NodeByAddr(op.Node); n != nil {
		n.CountRetry()
		c.events.retry(n, op.decision.Kind)
	}
}

// recordRetry moves a failed attempt, and the list that its error holds, to o.earlier.
func (o *operation) recordRetry(err error, began, ended time.Time, wait time.Duration) {
	switch e := err.(type) {
	case *OpError:
		e.Earlier = nil
	case *OutcomeUnknownError:
		e.Earlier = nil
	}
	o.earlier = appendAttempt(o.earlier, describeAttempt(o.attempts, err, began, ended, wait))
}

// withEarlier adds the earlier attempts to an error that came without an exchange, such as a
// NoNodeError.
func (o *operation) withEarlier(err error) error {
	if len(o.earlier) == 0 {
		return err
	}
	switch e := err.(type) {
	case *NoNodeError:
		e.Attempts, e.Earlier, e.lostRuns = o.attempts, o.earlier, o.lostRuns
	case *OpError:
		e.Attempts, e.Earlier, e.lostRuns = o.attempts, o.earlier, o.lostRuns
	}
	return err
}

// withDoubt returns the final error of a statement. If an earlier attempt may have been committed,
// the error reports that attempt's decision, node and code, and wraps last.
func (o *operation) withDoubt(last error) error {
	doubt := o.doubt
	if doubt == nil || OutcomeOf(last) == CommitSent {
		return last
	}
	return &OutcomeUnknownError{
		Node: doubt.Node, SQLState: doubt.SQLState, Attempts: o.attempts, Earlier: o.earlier,
		Err:      fmt.Errorf("attempt %d got no final answer; the last one: %w", doubt.Attempts, last),
		decision: decision.Decision{Reason: doubt.decision.Reason},
	}
}
