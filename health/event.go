package health

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"github.com/anywriter/anywriter/internal/errno"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/word"
)

// Kind is the type of an event. The zero value is EventNone.
type Kind uint8

const (
	// EventNone is the zero value. It has no effect on a node's state.
	EventNone Kind = iota
	// EventProbeOK reports a successful probe.
	EventProbeOK
	// EventProbeFailed reports a probe error that no other kind describes.
	EventProbeFailed
	// EventProbeTimeout reports a probe that was aborted without a response.
	EventProbeTimeout
	// eventLate reports a probe that takes longer than expected.
	eventLate
	// eventFrozen reports that the node hasn't responded for so long that it must be cut off.
	eventFrozen
	// EventRefused reports that the node refused a new connection for a probe or an operation.
	EventRefused
	// EventReset reports a broken connection (RST, EOF) of a probe or an operation.
	EventReset
	// EventDialTimeout reports that an operation's dial timed out.
	EventDialTimeout
	// EventNotReady reports that the server can't accept connections now, for example because it is
	// starting (SQLSTATE 57P03).
	EventNotReady
	// EventDrain reports that the server ended a session, as it does when it shuts down (SQLSTATE
	// 57P01 or 57P02).
	EventDrain
	// EventFull reports that the server has too many connections (SQLSTATE 53300), or limits the
	// rate of logins (53400). The node is healthy, but the client should open new connections less
	// often.
	EventFull
	// eventBreakerOpen reports that the circuit breaker opened.
	eventBreakerOpen
	// eventBreakerClosed reports that the circuit breaker is half-open or closed again.
	eventBreakerClosed
	// eventRampEnd reports that the slow start of a Recovering node is over, so that the node
	// becomes Up.
	eventRampEnd
	// EventRole reports that the node's role may have changed. It only triggers a probe.
	EventRole
	// eventBusy reports that a probe is late although a liveness check succeeded. So the node is
	// alive, but its work is queued.
	eventBusy
	// EventNoServer reports SQLSTATE 08P01, which a pooler sends if it has no server connection.
	EventNoServer
	// EventAnswered reports that the node's response to an operation contradicts the result of its
	// last probe. The monitor then probes the node at once, even if the node is Down.
	EventAnswered
)

// String returns the name of k.
func (k Kind) String() string {
	return enumName(k, "None", "ProbeOK", "ProbeFailed", "ProbeTimeout", "Late", "Frozen", "Refused", "Reset",
		"DialTimeout", "NotReady", "Drain", "Full", "BreakerOpen", "BreakerClosed", "RampEnd", "Role", "Busy", "NoServer", "Answered")
}

// MarshalText returns the name of k.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText parses a result of MarshalText.
func (k *Kind) UnmarshalText(text []byte) error { return word.Read(text, k) }

// KindOf returns the kind of event for the error of a probe or a dial. It returns EventProbeOK for
// nil. If the error has a method SQLState() string, that code decides the kind.
func KindOf(err error) Kind {
	var server interface{ SQLState() string }
	var netErr net.Error
	switch {
	case err == nil:
		return EventProbeOK
	case errors.As(err, &server):
		return kindOfState(server.SQLState())
	case errno.Is(err, syscall.ECONNREFUSED), errors.Is(err, os.ErrNotExist):
		return EventRefused // ErrNotExist means that the Unix socket is gone.
	case errno.Is(err, syscall.ECONNRESET), errno.Is(err, syscall.EPIPE),
		errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, net.ErrClosed):
		return EventReset
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled),
		errno.Is(err, syscall.ETIMEDOUT), errors.As(err, &netErr) && netErr.Timeout():
		return EventProbeTimeout
	default:
		return EventProbeFailed
	}
}

func kindOfState(code string) Kind {
	switch code {
	case sqlstate.AdminShutdown, sqlstate.CrashShutdown:
		return EventDrain
	case sqlstate.CannotConnectNow:
		return EventNotReady
	case sqlstate.TooManyConnections, sqlstate.ConfigurationLimitExceeded: // The second is a limit on the login rate.
		return EventFull
	case sqlstate.ProtocolViolation:
		return EventNoServer
	default:
		return EventProbeFailed
	}
}

// nodeEvent describes something that happened to a node. transition computes the node's next state from it.
type nodeEvent struct {
	// Kind says what happened.
	Kind Kind
	// RoundTrip is the probe's round-trip time, for EventProbeOK.
	RoundTrip time.Duration
	// Alive is true if the node sent data on any socket after the reported failure began.
	Alive bool
	// Intact is true if the node has open connections that appear to work. transition then doesn't close
	// those connections merely because the node refuses a new connection.
	Intact bool
	// Probe is true if the event is the result of a probe and not of an operation.
	Probe bool
	// Short is true if the cluster is short of nodes: fewer than half of all nodes are serving. A
	// node that has gone Down repeatedly must normally pass its probes for up to 4 s before it gets
	// work again. If Short is true, transition skips that wait.
	Short bool
	// Alone is true if no other node is serving. A single successful probe then lets the node get
	// work again.
	Alone bool
}

// sideEffect is a side effect that the caller of transition must perform. The zero value is none.
type sideEffect uint8

const (
	// actionCut refuses new dials to the node and then closes its sockets.
	actionCut sideEffect = iota + 1
	// actionAllow permits new connections to the node again, so that the caller can refill its
	// pool.
	actionAllow
	// actionProbe probes the node as soon as possible.
	actionProbe
	// actionForget discards the node's latency figures.
	actionForget
)

// String returns the name of a.
func (a sideEffect) String() string { return enumName(a, "None", "Cut", "Allow", "Probe", "Forget") }
