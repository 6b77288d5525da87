package causal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/balancer"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
)

var (
	// ErrBehind is the error of an operation for which no node had the token's writes in time.
	ErrBehind = errors.New("the node doesn't have the writes of the causality token yet")
	// ErrUnsupported is the error if the servers can't tell whether a node has a write.
	ErrUnsupported = errors.New("WithCausality isn't possible here")

	errReplicaOnly   = errors.New("a replica of Aurora doesn't tell which writes it has, and the operation can't go to the writer")
	errWriterRefuses = errors.New("the writer doesn't report its WAL position, so only the writer is known to have the token's writes")
	errQuorumStandby = errors.New("a standby of one node doesn't tell which writes of the other nodes it has")
	errOnlyReplicas  = errors.New("only a writer knows the position of the token's writes, and all listed nodes are replicas")
)

func unsupported(reason error) error { return fmt.Errorf("%w: %w", ErrUnsupported, reason) }

// Error says that an operation wasn't sent because of its token. Node was checked last.
type Error struct {
	Node string
	Err  error
}

// Error returns the text of Err.
func (e *Error) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *Error) Unwrap() error { return e.Err }

// Session holds at most one server connection on behalf of an operation.
type Session interface {
	// Server returns the server of the connection that the session holds.
	Server() *Server
	// Acquire gets a connection as the operation would without a token, unless the session has one.
	Acquire(ctx context.Context) error
	// AcquireExcept gets a connection to a node that isn't in a set. It returns topology.ErrBusy
	// after it has queued at a busy node for maxWait.
	AcquireExcept(ctx context.Context, nodes balancer.Set, maxWait time.Duration) error
	// Release returns the connection to its pool.
	Release()
	// Writer returns another session, which has no connection yet and prefers a writer.
	Writer() Session
}

// Affinity says how closely a session is tied to its connection.
type Affinity uint8

const (
	// SameConn is for a session with state or an open transaction on the server.
	SameConn Affinity = iota
	// SameNode is for a session whose node the application has chosen.
	SameNode
	// AnyNode is for a session that may move.
	AnyNode
)

// Stats has the fields of cluster.CausalityStats.
type Stats struct {
	Writes, Checks, Behind, Failed int64
}

// Config configures a Checker.
type Config struct {
	Topology *topology.Topology
	// Timeout limits the wait for a node that is behind.
	Timeout time.Duration
	// LimitQueueing applies Timeout to the wait for a busy node too. Otherwise only the
	// context limits that wait.
	LimitQueueing bool
}

// Checker finds a node of one cluster that has a token's writes. It is safe for concurrent use.
type Checker struct {
	config Config
	// writerRefuses is set if the last write for a token got ErrNoPosition. Unlocated writes
	// then stay unlocated, however long an operation waits.
	writerRefuses atomic.Bool

	writes, checks, behind, failed atomic.Int64
}

// NewChecker returns the Checker of a cluster.
func NewChecker(config Config) *Checker { return &Checker{config: config} }

// Stats returns the counters.
func (c *Checker) Stats() Stats {
	// Failed is read first, so that it never exceeds Behind.
	return Stats{Failed: c.failed.Load(), Behind: c.behind.Load(), Checks: c.checks.Load(), Writes: c.writes.Load()}
}

// Has reports whether a server has the writes of a token now. It doesn't wait.
func (c *Checker) Has(ctx context.Context, server *Server, token *Mark) bool {
	want := token.Load()
	ok, _ := c.check(ctx, server, token, &want)
	return ok
}

// check reports whether a server has the writes of want, which was loaded from token.
func (c *Checker) check(ctx context.Context, server *Server, token *Mark, want *State) (bool, error) {
	if err := server.detectPgpool(ctx, *want); err != nil {
		return false, err
	}
	profile, divided := server.conn.Node.Profile(), c.config.Topology.Divided()
	switch {
	case !profile.Causality.Valid:
		return false, fmt.Errorf("%w: the engine is %v, where %s", ErrUnsupported, profile, profile.Causality.Why)
	case profile.Quorum && c.config.Topology.StaleReads() != "":
		return false, fmt.Errorf("%w: %s", ErrUnsupported, c.config.Topology.StaleReads())
	case profile.Quorum && server.conn.Node.Role().Reason == role.ReasonRecovery:
		return false, unsupported(errQuorumStandby)
	case divided != nil:
		return false, unsupported(divided)
	case !want.Fits(server.Cluster()):
		return false, ErrForeign
	case !server.HasPositions(), server.Known(*want):
		return true, nil
	}
	c.checks.Add(1)
	return server.Has(ctx, token, want)
}

// Nodes that are behind are polled again after minPollInterval, which is about the lag of a
// standby on a local network, and then at doubling intervals up to maxPollInterval.
const (
	minPollInterval = time.Millisecond
	maxPollInterval = 32 * time.Millisecond
)

// search is one operation's search for a node that has a token's writes. It runs in rounds,
// each of which checks every node that the session may use.
type search struct {
	checker  *Checker
	session  Session
	affinity Affinity
	token    *Mark
	want     State // want is loaded once, so that later writes of other goroutines don't prolong the wait.
	began    time.Time

	firstBehind string         // firstBehind is the address of the first node if that lacked the writes.
	node        *topology.Node // node was checked last.
	lastErr     error          // lastErr is the error of the last check, or topology.ErrBusy.

	// noPosition is the last reason why a node couldn't be compared with the token.
	noPosition error
	// writerRefused is set if that has happened on a writer.
	writerRefused bool
	// sawLag is set if a node has reported a position before the token's.
	sawLag bool
}

// run returns nil when the session holds a connection to a node that has the writes. Its
// error is an *Error, or that of Session.Acquire.
func (s *search) run(ctx context.Context) error {
	for interval := minPollInterval; ; interval = min(2*interval, maxPollInterval) {
		found, err := s.round(ctx)
		if found {
			return nil
		}
		if err == nil {
			err = s.pause(ctx, interval)
		}
		if err != nil {
			return &Error{Node: s.node.Addr(), Err: err}
		}
		if err := s.session.Acquire(ctx); err != nil {
			return err
		}
	}
}

// round checks the session's node and, with AnyNode, the others. It returns an error if
// another round wouldn't help.
func (s *search) round(ctx context.Context) (found bool, err error) {
	var checked balancer.Set
	for {
		if found, err := s.checkNode(ctx); found || err != nil {
			return found, err
		}
		if s.affinity != SameConn {
			s.session.Release()
		}
		if s.affinity != AnyNode {
			s.locate(ctx)
			break
		}
		checked = checked.With(s.node.Index())
		if err := s.session.AcquireExcept(ctx, checked, s.maxQueueTime()); err != nil {
			if errors.Is(err, topology.ErrBusy) {
				s.lastErr = err
			}
			break
		}
	}
	nodes := s.checker.config.Topology
	switch {
	case !s.want.Unlocated, s.noPosition != nil:
	case s.checker.writerRefuses.Load():
		s.noPosition = errWriterRefuses
	case onlyReplicas(nodes):
		s.noPosition = errOnlyReplicas
	}
	if s.needsWriter() && (s.writerRefused || !nodes.Writable()) {
		return false, unsupported(s.noPosition)
	}
	return false, nil
}

// checkNode checks the session's node. It returns an error if the search can't go on.
func (s *search) checkNode(ctx context.Context) (found bool, err error) {
	server := s.session.Server()
	s.node = server.conn.Node
	found, err = s.checker.check(ctx, server, s.token, &s.want)
	switch {
	case found:
		return true, nil
	case errors.Is(err, ErrNoPosition) && s.affinity == AnyNode:
		s.noPosition, s.writerRefused = err, s.writerRefused || s.node.TakesWrites()
	case errors.Is(err, ErrNoPosition):
		return false, unsupported(err)
	case errors.Is(err, ErrUnsupported), errors.Is(err, ErrForeign), err != nil && s.affinity == SameConn:
		return false, err
	case err != nil: // the connection or the node has failed, so the next check uses another one
	case server.NeedsWriter() && (s.affinity != AnyNode || !s.checker.config.Topology.HadWriter()):
		return false, unsupported(errReplicaOnly)
	case !s.want.Unlocated:
		s.sawLag = true
	}
	s.lastErr = err
	if s.firstBehind == "" {
		s.firstBehind = s.node.Addr()
		s.checker.behind.Add(1)
	}
	return false, nil
}

// locate gets the position of unlocated writes from a writer, because a standby doesn't know
// the end of the log. After an error the writes stay unlocated.
func (s *search) locate(ctx context.Context) {
	if !s.want.Unlocated {
		return
	}
	writer := s.session.Writer()
	if writer.AcquireExcept(ctx, balancer.Set{}, s.maxQueueTime()) != nil {
		return
	}
	defer writer.Release()
	s.checker.checks.Add(1)
	if err := writer.Server().Locate(ctx, s.token, &s.want); errors.Is(err, ErrNoPosition) {
		s.noPosition, s.writerRefused = err, true
	}
}

// needsWriter reports whether no replica is known that could catch up.
func (s *search) needsWriter() bool { return s.noPosition != nil && !s.sawLag }

// maxQueueTime returns how long the operation may queue at a busy node before it checks the
// others again. The limit grows with the time spent, so the operation gets through any queue.
func (s *search) maxQueueTime() time.Duration {
	waited := time.Since(s.began)
	limit := minPollInterval + 2*waited
	if config := &s.checker.config; config.LimitQueueing {
		return min(limit, config.Timeout-waited)
	}
	return limit
}

// pause waits between two rounds. It returns an error if the time is up.
func (s *search) pause(ctx context.Context, interval time.Duration) error {
	config := &s.checker.config
	left := config.Timeout - time.Since(s.began)
	if errors.Is(s.lastErr, topology.ErrBusy) && !config.LimitQueueing {
		left = minPollInterval
	}
	if left > 0 {
		select {
		case <-time.After(min(interval, left)):
		case <-ctx.Done():
		}
		if ctx.Err() == nil {
			return nil
		}
	}
	var err error
	if s.needsWriter() {
		err = fmt.Errorf("%w, and the writer had no connection to spare", unsupported(s.noPosition))
	} else {
		s.checker.failed.Add(1)
		advice := ""
		if ctx.Err() == nil { // a longer deadline wouldn't have helped
			advice = "; raise acquire_timeout to wait longer"
		}
		err = fmt.Errorf("%w (waited %v%s)", ErrBehind, time.Since(s.began).Round(time.Millisecond), advice)
	}
	if cause := cmp.Or(ctx.Err(), s.lastErr); cause != nil {
		return fmt.Errorf("%w: %w", err, cause)
	}
	return err
}

// onlyReplicas reports whether all nodes are known to take no writes, and none ever did.
func onlyReplicas(nodes *topology.Topology) bool {
	return !nodes.HadWriter() && !slices.ContainsFunc(nodes.Members(), (*topology.Node).TakesWrites)
}
