package commitfence

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"github.com/cenkalti/backoff/v4"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/catalog"
	"github.com/anywriter/anywriter/cluster/internal/commitfence/xid"
	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
	"github.com/anywriter/anywriter/cluster/internal/wire/syncrep"
	"github.com/anywriter/anywriter/internal/outcome"
	"github.com/anywriter/anywriter/internal/retry"
)

const (
	// lockTimeout limits each wait of the resolver for a transaction that has inserted its row
	// but hasn't ended. A commit takes milliseconds. A longer one points to an unhealthy node,
	// so the resolver had better pick a node again.
	lockTimeout = 250 * time.Millisecond
	// initialQueryTimeout limits the first attempt on a node, and doubles after each timeout.
	// An unresponsive connection must not use up the time in which other nodes could respond.
	// The value allows for a dial plus lockTimeout.
	initialQueryTimeout = 300 * time.Millisecond
	// resolveBase and resolveCap bound the backoff between the resolver's attempts. They are
	// short because a conflict with the transaction's own proposal ends within a few round
	// trips, and a recovered node should be used at once.
	resolveBase = time.Millisecond
	resolveCap  = 25 * time.Millisecond
	// attemptRoundTrips is what one attempt may need: a login, the server's identity, the abort marker, the
	// row, and the lookup of foreign tables. The time for them is added to the timeouts, which suit a near node.
	attemptRoundTrips = topology.LoginRoundTrips + 4*topology.QueryRoundTrips
)

// errUndecided makes package backoff try again. It replaces the real error, which may wrap a
// backoff.Permanent from one of the application's hooks and so end the attempts.
var errUndecided = errors.New("no node has decided yet")

// ErrNoAuthority is wrapped by errors that mean that no single server decides a commit.
var ErrNoAuthority = errors.New("the commit fence can't decide")

// InDoubtTx is a transaction whose commit was sent, but whose outcome is unknown.
type InDoubtTx struct {
	// ID is the key of the transaction's fence row. It is ignored if Receipt is known.
	ID      ID
	Receipt *xid.Receipt
	// Node is the node that ran the transaction.
	Node *topology.Node
	// Identity is that of the server that ran it, as far as it is known.
	Identity nodestate.Identity
	// Caller is the sql.DB that has run the transaction, or nil.
	Caller topology.Caller
	// LostAt is when the client stopped waiting for the response.
	LostAt time.Time
	// SyncCommitOverridden is set if the commit may have waited for standbys although its
	// session doesn't by default.
	SyncCommitOverridden bool
}

// Resolution is the result of Resolve.
type Resolution struct {
	// Fence is FenceCommitted, FenceAborted or FenceUndecided.
	Fence decision.FenceAnswer
	// RemoteTables is set with FenceAborted on an engine that may have foreign tables. Resolve
	// looks it up because the node that has just responded is the most likely to respond
	// again.
	RemoteTables decision.Answer
	// Err says why the fence is undecided.
	Err error
}

// Resolve finds out whether a transaction was committed. If it hasn't been committed yet,
// Resolve aborts it.
func (f *Fence) Resolve(caller context.Context, t *topology.Topology, tx InDoubtTx) Resolution {
	began := time.Now()
	result, err := f.resolve(caller, t, tx)
	switch {
	case err == nil:
		return result
	case !errors.Is(err, xid.ErrUndecidable) && !errors.Is(err, ErrNoAuthority):
		err = fmt.Errorf("the commit fence gave no answer within %v: %w", max(f.timeout, time.Since(began).Truncate(time.Second)), err)
	}
	return Resolution{Fence: decision.FenceUndecided, Err: err}
}

// resolve queries the nodes until one decides the outcome. If the time runs out, it returns
// the most informative error.
func (f *Fence) resolve(caller context.Context, t *topology.Topology, tx InDoubtTx) (Resolution, error) {
	limit := f.newLimit(caller, tx.Node.Profile().Reconfiguration, t.FarthestRoundTrips(attemptRoundTrips), t.OutageWait())
	ctx, cancel := f.resolveContext(caller, limit.latest)
	defer cancel()
	// Closing the topology ends the backoff, but lets a running query finish.
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	defer context.AfterFunc(t.Context(), stop)()
	policy := retry.Policy{Base: resolveBase, Cap: resolveCap, MaxAttempts: math.MaxInt}
	waits := backoff.WithContext(retry.NewBackOff(policy, t.NewSeed()), waiting)
	failed := balancer.Set{}.With(tx.Node.Index())
	last := topology.ErrNoNode
	queryTimeout := initialQueryTimeout
	result, err := backoff.RetryWithData(func() (Resolution, error) {
		if limit = limit.next(time.Now(), t.OutageTimeLeft(tx.Caller)); limit.expired() {
			return Resolution{}, backoff.Permanent(errUndecided)
		}
		n := t.PickWriter(&failed)
		if err := t.Divided(); err != nil { // after the pick: a node's identity is known before it can be picked
			return Resolution{}, backoff.Permanent(fmt.Errorf("%w: %w", ErrNoAuthority, err))
		}
		if n == nil {
			return Resolution{}, errUndecided
		}
		left, forDistance := time.Until(limit.end), n.RoundTrips(attemptRoundTrips)
		if len(t.Members()) > 1 {
			forDistance = min(forDistance, left/2) // a frozen node must leave time for another
		}
		timeout := min(queryTimeout+forDistance, left)
		result, err := f.resolveOnNode(ctx, n, timeout, tx)
		switch {
		case err == nil:
			return result, nil
		case isPermanent(err):
			return Resolution{}, backoff.Permanent(err)
		case pgerr.Code(err) == "":
			failed = failed.With(n.Index())
		}
		if errors.Is(err, context.DeadlineExceeded) {
			queryTimeout *= 2
		}
		// Keep errStandbyUnconfirmed over any later error, and ErrRunning over a timeout.
		inTime := ctx.Err() == nil && !limit.expired()
		if !errors.Is(last, errStandbyUnconfirmed) && (inTime || !errors.Is(last, xid.ErrRunning)) {
			last = fmt.Errorf("node %s: %w", n.Addr(), err)
		}
		return Resolution{}, errUndecided
	}, waits)
	switch {
	case err == nil, isPermanent(err):
		return result, err
	case ctx.Err() != nil, limit.expired():
		return Resolution{}, last
	default:
		return Resolution{}, topology.ErrClosed
	}
}

// resolveLimit says when the resolver gives up.
type resolveLimit struct {
	// end is that time. A failover moves it, but not beyond latest.
	end, latest time.Time
	// timeout is fence_resolve_timeout.
	timeout time.Duration
}

// newLimit returns a limit of fence_resolve_timeout. If the application hasn't set that key, a later
// deadline of the caller extends it, because a failover takes longer than the default. Without a
// deadline, the engine's reconfiguration does, and so do the time of an attempt's round trips, and an
// outage for up to outageWait.
func (f *Fence) newLimit(caller context.Context, reconfiguration, roundTrips, outageWait time.Duration) resolveLimit {
	now, usual, longest := time.Now(), f.timeout, f.timeout
	switch deadline, bounded := caller.Deadline(); {
	case !f.usesCallerDeadline:
	case bounded:
		usual = max(usual, deadline.Sub(now))
	default:
		usual, longest = max(usual+roundTrips, reconfiguration), outageWait
	}
	return resolveLimit{end: now.Add(usual), latest: now.Add(max(usual, longest)), timeout: f.timeout}
}

// next returns the limit before an attempt. While the pool waits for a failover, the end stays one
// timeout ahead, so that there is time to ask the new writer.
func (l resolveLimit) next(now time.Time, failoverLeft time.Duration) resolveLimit {
	if end := now.Add(min(failoverLeft, l.timeout, l.latest.Sub(now))); end.After(l.end) {
		l.end = end
	}
	return l
}

func (l resolveLimit) expired() bool { return !time.Now().Before(l.end) }

// resolveContext returns the context of Resolve, which lasts until deadline. Cancelling the caller's
// context ends it, but not before fence_resolve_timeout has passed.
func (f *Fence) resolveContext(caller context.Context, deadline time.Time) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithDeadline(context.Background(), deadline)
	if time.Until(deadline) <= f.timeout {
		return ctx, cancel
	}
	earliestEnd := time.Now().Add(f.timeout)
	stop := context.AfterFunc(caller, func() { // ends with ctx at the latest
		select {
		case <-time.After(time.Until(earliestEnd)):
			if errors.Is(caller.Err(), context.Canceled) {
				cancel()
			}
		case <-ctx.Done():
		}
	})
	return ctx, func() {
		stop()
		cancel()
	}
}

// resolveOnNode makes one attempt to resolve the transaction on n, within timeout.
func (f *Fence) resolveOnNode(ctx context.Context, n *topology.Node, timeout time.Duration, tx InDoubtTx) (Resolution, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, release, err := n.Borrow(ctx)
	if err != nil {
		return Resolution{}, err
	}
	defer release()
	var out outcome.Outcome
	if tx.Receipt.Known() {
		out, err = resolveByID(ctx, conn, tx, n == tx.Node)
	} else {
		out, err = f.resolveByRow(ctx, n, conn, tx)
	}
	switch {
	case err != nil:
		return Resolution{}, err
	case out == outcome.Committed:
		return Resolution{Fence: decision.FenceCommitted}, nil
	case out != outcome.DefinitelyAborted:
		return Resolution{}, errUndecided
	case !n.Profile().ForeignTables:
		return Resolution{Fence: decision.FenceAborted}, nil
	}
	remote, err := catalog.QueryRemoteTables(ctx, conn)
	return Resolution{Fence: decision.FenceAborted, RemoteTables: remote}, err
}

// resolveByRow inserts the abort marker on one node and reads the outcome. The read is a
// separate transaction that begins after the insert has committed, so it sees either the
// marker or the transaction's own row.
func (f *Fence) resolveByRow(ctx context.Context, n *topology.Node, conn *pgconn.PgConn, tx InDoubtTx) (outcome.Outcome, error) {
	switch foreign, err := n.IsForeign(ctx, conn, tx.Identity); {
	case err != nil:
		return outcome.CommitSent, err
	case foreign: // a logical replica may have the transaction's changes without the fence's row
		return outcome.CommitSent, fmt.Errorf("%w: node %s now leads to another cluster", ErrNoAuthority, n.Addr())
	}
	if err := f.markAborted(ctx, n, conn, &tx.ID); err != nil {
		return outcome.CommitSent, err
	}
	rows, err := f.readRow(ctx, n, conn, &tx.ID)
	switch {
	case err != nil:
		return outcome.CommitSent, err
	case len(rows) != 1 || len(rows[0]) == 0:
		return outcome.CommitSent, errRowGone
	case string(rows[0][0]) == "t":
		return outcome.DefinitelyAborted, nil
	case len(rows[0]) < 3 || string(rows[0][1]) != "t":
		return outcome.Committed, nil
	case string(rows[0][2]) == "t":
		return f.awaitStandby(ctx, n, conn)
	default:
		return tx.awaitIfSynchronous(ctx, conn, func() (outcome.Outcome, error) {
			return f.awaitStandby(ctx, n, conn, "set local synchronous_commit = on")
		})
	}
}

// readRow reads a transaction's row. It checks the timeline again, because a pooler may give it
// another server session than markAborted had.
func (f *Fence) readRow(ctx context.Context, n *topology.Node, conn *pgconn.PgConn, id *ID) ([][][]byte, error) {
	sql, p := f.Table.SelectAborted(), id.param()
	if hasStandbys(n) {
		sql = f.Table.SelectAbortedWithStandbys()
	}
	check := n.TimelineCheck()
	if check == "" {
		return queryLatest(ctx, n, conn, sql, p)
	}
	var batch pgconn.Batch
	batch.ExecParams(check, nil, nil, nil, nil)
	batch.ExecParams(sql, p.values[:], p.oids[:], p.formats[:], nil)
	results, err := conn.ExecBatch(ctx, &batch).ReadAll()
	switch {
	case topology.IsOldPrimary(err):
		return nil, topology.ErrOldPrimary
	case err != nil || len(results) == 0:
		return nil, err
	}
	return results[len(results)-1].Rows, nil
}

// awaitIfSynchronous returns the outcome of a transaction that is committed on a server whose
// sessions don't wait for its synchronous standbys by default. It calls await if the
// transaction may have raised synchronous_commit, and otherwise returns Committed.
func (tx InDoubtTx) awaitIfSynchronous(ctx context.Context, conn *pgconn.PgConn, await func() (outcome.Outcome, error)) (outcome.Outcome, error) {
	if !tx.SyncCommitOverridden {
		if hidden, err := syncrep.HasImplicitCalls(ctx, conn); err != nil {
			return outcome.CommitSent, err
		} else if !hidden {
			return outcome.Committed, nil
		}
	}
	return await()
}

// hasStandbys reports whether a standby that lacks some commits may replace the node.
func hasStandbys(n *topology.Node) bool { return n.Profile().Timeline != "" }

// awaitStandby returns Committed when the synchronous standbys have everything that this
// server has committed so far. If a cancel request or a lost connection interrupts a commit's
// wait for them, the transaction is visible on the primary, but a failover would lose it. To
// wait again, awaitStandby commits an abort marker for an unused ID. When the server responds,
// the standbys have that commit and all earlier ones.
//
// After a promotion the new primary decides, so a commit that only the old primary has counts as aborted.
func (f *Fence) awaitStandby(ctx context.Context, n *topology.Node, conn *pgconn.PgConn, settings ...string) (outcome.Outcome, error) {
	dummyID := newID()
	return confirmReplicated(conn, func() error {
		return f.markAborted(ctx, n, conn, &dummyID, append(settings, "set local client_min_messages = warning")...)
	})
}

// errStandbyUnconfirmed means that the primary has the commit, but no standby has confirmed
// it.
var errStandbyUnconfirmed = errors.New("it is committed there, but no standby is known to have it")

// markAborted inserts the abort marker, unless the transaction's row exists. settings are SET
// commands that run before the insert.
func (f *Fence) markAborted(ctx context.Context, n *topology.Node, conn *pgconn.PgConn, id *ID, settings ...string) error {
	p := id.param()
	topology.BeginCommit(conn)
	pipe := conn.StartPipeline(ctx)
	pipe.SendQueryParams("begin read write", nil, nil, nil, nil)
	if check := n.TimelineCheck(); check != "" { // an old primary would take a marker for any later commit
		pipe.SendQueryParams(check, nil, nil, nil, nil)
	}
	if n.Profile().LockTimeout {
		pipe.SendQueryParams(fmt.Sprintf("set local lock_timeout = %d", lockTimeout.Milliseconds()), nil, nil, nil, nil)
	}
	for _, set := range settings {
		pipe.SendQueryParams(set, nil, nil, nil, nil)
	}
	pipe.SendQueryParams(f.Table.MarkAborted(), p.values[:], p.oids[:], p.formats[:], nil)
	pipe.SendQueryParams("commit", nil, nil, nil, nil)
	if err := pipe.Sync(); err != nil {
		return prepared.Abandon(pipe, err)
	}
	err := pipe.Close()
	if topology.IsOldPrimary(err) {
		_ = conn.Close(ctx) // inside the transaction, so that a pooler closes its session too
		return topology.ErrOldPrimary
	}
	if err != nil && !conn.IsClosed() && conn.TxStatus() != 'I' {
		_, _ = conn.ExecParams(ctx, "rollback", nil, nil, nil, nil).Close() // report the first error
	}
	return err
}

// ErrUnreplicated is the error of a commit that didn't wait for its standby.
var ErrUnreplicated = errors.New("the server has committed it, but its wait for a standby was cancelled, and a failover would lose it")
