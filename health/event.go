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

// Kind is the type of an Event. The zero value is EventNone.
type Kind uint8

const (
	// EventNone changes nothing.
	EventNone Kind = iota
	// EventProbeOK reports a successful probe.
	EventProbeOK
	// EventProbeFailed reports a probe error that no other kind describes.
	EventProbeFailed
	// EventProbeTimeout reports a probe that was aborted without a response.
	EventProbeTimeout
	// EventLate reports a probe that takes longer than expected.
	EventLate
	// EventFrozen reports a silence so long that the node must be cut off.
	EventFrozen
	// EventRefused reports a refused dial of a probe or an operation.
	EventRefused
	// EventReset reports a broken connection (RST, EOF) of a probe or an operation.
	EventReset
	// EventDialTimeout reports that an operation's dial timed out.
	EventDialTimeout
	// EventNotReady reports SQLSTATE 57P03.
	EventNotReady
	// EventDrain reports SQLSTATE 57P01 or 57P02.
	EventDrain
	// EventFull reports SQLSTATE 53300. The node is healthy but should be dialed less often.
	EventFull
	// EventBreakerOpen reports that the circuit breaker opened.
	EventBreakerOpen
	// EventBreakerClosed reports that the circuit breaker is half-open or closed again.
	EventBreakerClosed
	// EventRampEnd reports the end of slow start.
	EventRampEnd
	// EventRole reports that the node's role may have changed. It only triggers a probe.
	EventRole
	// EventBusy reports that a probe is late although a liveness check succeeded.
	EventBusy
	// EventNoServer reports SQLSTATE 08P01, which a pooler sends if it has no server connection.
	EventNoServer
	// EventAnswered reports an answer to the data path that contradicts the last probe. The node
	// is probed at once, also if it is down.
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

// KindOf classifies the error of a probe or a dial; nil is EventProbeOK. An error
// with a method SQLState() string is classified by that code.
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

// Event is one input of Step.
type Event struct {
	// Kind says what happened.
	Kind Kind
	// RoundTrip is the probe's round-trip time, for EventProbeOK.
	RoundTrip time.Duration
	// Alive is true if the node sent data on any socket after the reported failure began.
	Alive bool
	// Intact is true if the node has open connections that appear to work. A refused
	// dial does not cut them.
	Intact bool
	// Probe is true if the event is the result of a probe and not of an operation.
	Probe bool
	// Short is true if fewer than half of all nodes are serving. A node that responds
	// again then skips the rest of its ejection time.
	Short bool
	// Alone is true if no other node is serving. One successful probe then restores the node.
	Alone bool
}

// Action is a side effect that the caller of Step must perform. The zero value is ActionNone.
type Action uint8

const (
	// ActionNone does nothing.
	ActionNone Action = iota
	// ActionCut refuses new dials to the node and then closes its sockets.
	ActionCut
	// ActionAllow permits dials again and opens the idle connections.
	ActionAllow
	// ActionProbe probes the node as soon as possible.
	ActionProbe
	// ActionForget discards the node's latency figures.
	ActionForget
)

// String returns the name of a.
func (a Action) String() string { return enumName(a, "None", "Cut", "Allow", "Probe", "Forget") }

// MarshalText returns the name of a.
func (a Action) MarshalText() ([]byte, error) { return []byte(a.String()), nil }

// UnmarshalText parses a result of MarshalText.
func (a *Action) UnmarshalText(text []byte) error { return word.Read(text, a) }
