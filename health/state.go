package health

import "github.com/anywriter/anywriter/internal/word"

// State is a node's health. The zero value is Unknown.
type State uint8

const (
	// Unknown means that no probe has finished yet.
	Unknown State = iota
	// Up means that probes succeed in time.
	Up
	// Suspect means that a probe is late or has failed, or that the breaker is open.
	// The node gets work only if there is no better one.
	Suspect
	// Down means that the node has failed. If the node is frozen or gone, the monitor has also had
	// its connections closed.
	Down
	// Recovering means that the node responds again after it was Down. Its share of the work grows
	// during [RampDuration], and it then becomes Up.
	Recovering
	// Draining means that the node announced a shutdown (SQLSTATE 57P01 or 57P02). It gets no new
	// work.
	Draining
)

// String returns the name of s.
func (s State) String() string {
	return enumName(s, "Unknown", "Up", "Suspect", "Down", "Recovering", "Draining")
}

// Serving reports whether s is Up or Recovering, the states in which a node normally gets work.
func (s State) Serving() bool { return s == Up || s == Recovering }

// MarshalText returns the name of s.
func (s State) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText parses a result of MarshalText.
func (s *State) UnmarshalText(text []byte) error { return word.Read(text, s) }

// Reason says why a node is in its state. The zero value is ReasonNone.
type Reason uint8

const (
	// ReasonNone means that the state needs no reason: the node is Unknown or Up.
	ReasonNone Reason = iota
	// ReasonLate means that a probe is taking much longer than the node's recent probes did, or
	// that a probe or a dial has timed out.
	ReasonLate
	// ReasonFrozen means that the node didn't respond for so long that its connections were closed.
	ReasonFrozen
	// ReasonRefused means that the node's address refuses connections.
	ReasonRefused
	// ReasonReset means that connections to the node broke.
	ReasonReset
	// ReasonProbeFailed means that probes return errors.
	ReasonProbeFailed
	// ReasonNotReady means that the server cannot accept connections now (57P03).
	ReasonNotReady
	// ReasonDraining means that the server announced a shutdown (57P01, 57P02).
	ReasonDraining
	// ReasonBreaker means that the node's circuit breaker is open.
	ReasonBreaker
	// ReasonRecovered means that the node responds again.
	ReasonRecovered
	// ReasonBusy means that the node is alive, because it responds to new connections, but probes
	// wait in a queue there. An example is a pooler whose server connections are all in use.
	ReasonBusy
	// ReasonHangsUp means that the node accepts logins and then closes the sessions.
	ReasonHangsUp
	// ReasonNoServer means that the node is a pooler with no server connection for a probe.
	ReasonNoServer
)

// String describes the reason in a few words, for use in a message.
func (r Reason) String() string {
	return enumName(r, "none", "probe late", "frozen", "connection refused", "connection reset",
		"probe failed", "not ready", "draining", "breaker open", "recovered",
		"busy, probes queue there", "ends new sessions", "a pooler without a server")
}

// MarshalText returns the name of r.
func (r Reason) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText parses a result of MarshalText.
func (r *Reason) UnmarshalText(text []byte) error { return word.Read(text, r) }

// enumName returns names[v], or the name of the zero value if v is out of range.
func enumName[T ~uint8](v T, names ...string) string {
	if int(v) < len(names) {
		return names[v]
	}
	return names[0]
}
