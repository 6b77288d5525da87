package topology

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/anywriter/anywriter/internal/sqlstate"
)

var (
	// ErrClosed is returned by everything after Close.
	ErrClosed = errors.New("anywriter: the cluster is closed")
	// ErrNoNode is what errors.Is finds in an *UnavailableError.
	ErrNoNode = errors.New("anywriter: no node available")
	// ErrBusy is the error of a Request with SpareWait whose turn didn't come in time.
	ErrBusy = errors.New("all connections of another node were in use")

	errNodeDown         = errors.New("node is declared down")
	errNodeRemoved      = errors.New("the node has been taken out of the cluster")
	errNoLongerSuitable = errors.New("its role has changed since it was picked")
	errConnOutdated     = errors.New("its connections have been replaced since it was picked")
	errBreakerOpen      = errors.New("its breaker is open after repeated failures")
	// errSessionEnded says that a server or a pooler has accepted a login and then ended the session.
	errSessionEnded = fmt.Errorf("the session on a new connection has ended before it was used: %w", net.ErrClosed)
	// errPoolerHasNoServer says that an operation hasn't dialed, because another one has just got errSessionEnded.
	errPoolerHasNoServer = errors.New("its pooler has ended the last new session before it was used")
	// errInUse is among the causes of an *UnavailableError if nodes were available, but busy.
	errInUse = errors.New("all connections are in use")
	// errNoSpare ends the search for a Request with Spare. It doesn't count as an operation
	// without a node, because the operation has one.
	errNoSpare = errors.New("no other node has a free connection")
)

// NodeReason says why one node wasn't available.
type NodeReason struct{ Addr, Reason string }

// UnavailableError says that no node gave a connection in time. cluster.NoNodeError presents it
// to the application, and describes the fields.
type UnavailableError struct {
	Nodes    []NodeReason
	Waited   time.Duration
	Cause    error
	Writes   bool
	Queue    int
	Expected time.Duration
	// Causes has the errors of the nodes.
	Causes []error
	// Denied is why a node refuses this client, or nil.
	Denied error
}

// Error returns the text of ErrNoNode.
func (e *UnavailableError) Error() string { return ErrNoNode.Error() }

// Unwrap returns ErrNoNode and the errors of the nodes.
func (e *UnavailableError) Unwrap() []error { return append([]error{ErrNoNode}, e.Causes...) }

// earlierError is why a node was down before an operation looked for one. errors.Is doesn't find
// a context's error in it, because that is a probe's and not the operation's.
type earlierError struct{ error }

// As implements errors.As.
func (e earlierError) As(target any) bool { return errors.As(e.error, target) }

// Is implements errors.Is.
func (e earlierError) Is(target error) bool {
	return target != context.Canceled && target != context.DeadlineExceeded && errors.Is(e.error, target)
}

// RefusedError says that waiting wouldn't help a request: the nodes refuse this client, or the
// node that the request names doesn't exist.
type RefusedError struct {
	// Node is the first node that has refused, or "".
	Node string
	Err  error
}

// Error returns the text of the cause.
func (e *RefusedError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *RefusedError) Unwrap() error { return e.Err }

func errNoSuchNode(addr string) error {
	return &RefusedError{Err: fmt.Errorf("WithNode: no node has the address %q", addr)}
}

// MismatchError wraps the error that Config.Mismatch has returned.
type MismatchError struct {
	Mismatch
	Err error
}

// Error returns the text of Err.
func (e *MismatchError) Error() string { return e.Err.Error() }

// Unwrap returns Err.
func (e *MismatchError) Unwrap() error { return e.Err }

func (t *Topology) mismatchError(m Mismatch) error {
	return &MismatchError{Mismatch: m, Err: t.config.Mismatch(m)}
}

// divertedError refuses a new connection that leads to another cluster than the prober's.
func (t *Topology) divertedError(m Mismatch) error {
	return &rewordedError{
		text: fmt.Sprintf("new connections to %s lead to cluster %s, the open ones to cluster %s; "+
			"if that is meant, stop the old server or call Cluster.Reset", m.NodeA, m.ClusterB, m.ClusterA),
		cause: t.mismatchError(m),
	}
}

// rewordedError has another text than its cause.
type rewordedError struct {
	text  string
	cause error
}

// Error returns the text.
func (e *rewordedError) Error() string { return e.text }

// Unwrap returns the cause.
func (e *rewordedError) Unwrap() error { return e.cause }

// skippedProbeError is the result of a probe that had no connection, and whose login wasn't due.
type skippedProbeError struct{}

// Error says why there was no probe.
func (skippedProbeError) Error() string { return "the next login isn't due yet" }

// SQLState returns the code of a full server, for which the monitor leaves the node's state alone.
func (skippedProbeError) SQLState() string { return sqlstate.TooManyConnections }

var errProbeSkipped error = skippedProbeError{}
