package causal

import (
	"errors"
	"fmt"
	"hash/fnv"
	"strings"
	"sync"
)

// Position is a point in a cluster's log. The zero value is before all other positions.
type Position struct {
	Timeline uint32 // Timeline grows with each promotion, after which LSNs may be used again.
	LSN      uint64
}

// Before reports whether p is earlier than q.
func (p Position) Before(q Position) bool {
	return p.Timeline < q.Timeline || p.Timeline == q.Timeline && p.LSN < q.LSN
}

// ClusterOf returns the number that stands for a cluster's identity; 0 if that is unknown.
func ClusterOf(identity string) uint64 {
	if identity == "" {
		return 0
	}
	h := fnv.New64a()
	_, _ = h.Write([]byte(identity)) // never fails
	return h.Sum64()
}

// State is what a Mark holds at one time.
type State struct {
	Cluster  uint64 // Cluster is the result of ClusterOf.
	Position Position
	// Unlocated is set if there was a write whose position isn't known. The next
	// check uses the end of the log as its position.
	Unlocated bool

	generation uint64 // generation counts the unlocated writes.
}

// Fits reports whether the state may belong to a cluster. An unknown cluster fits any other.
func (s State) Fits(cluster uint64) bool {
	return s.Cluster == 0 || cluster == 0 || s.Cluster == cluster
}

// String returns version 1 of the text form.
func (s State) String() string {
	text := fmt.Sprintf("v1.%x.%x.%x", s.Cluster, s.Position.Timeline, s.Position.LSN)
	if s.Unlocated {
		text += ".u"
	}
	return text
}

// Parse reads what String returns. The empty text is the zero State.
func Parse(text string) (State, error) {
	if text == "" {
		return State{}, nil
	}
	if !strings.HasPrefix(text, "v1.") {
		return State{}, errors.New(`it doesn't begin with "v1.", the only version that this driver reads`)
	}
	s := State{Unlocated: strings.HasSuffix(text, ".u")}
	_, err := fmt.Sscanf(text, "v1.%x.%x.%x", &s.Cluster, &s.Position.Timeline, &s.Position.LSN)
	if err != nil || s.String() != text {
		return State{}, errors.New("it isn't v1.CLUSTER.TIMELINE.LSN with three hexadecimal numbers")
	}
	return s, nil
}

// ErrForeign is the error for positions of two clusters, which can't be compared.
var ErrForeign = errors.New("the token belongs to another cluster")

// Mark is the latest position of a token's writes. The zero value has no writes, and it is safe
// for concurrent use.
type Mark struct {
	mu    sync.Mutex
	state State
}

// Load returns the current state.
func (m *Mark) Load() State {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.state
}

// Store replaces the state.
func (m *Mark) Store(s State) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s.generation = m.state.generation + 1
	m.state = s
}

// Add makes the mark cover the writes of another state too, or returns ErrForeign.
func (m *Mark) Add(s State) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.state.Fits(s.Cluster) {
		return ErrForeign
	}
	m.state.Cluster = max(m.state.Cluster, s.Cluster)
	m.advance(s.Position)
	if s.Unlocated {
		m.state.Unlocated = true
		m.state.generation++
	}
	return nil
}

// locate gives a position to the unlocated writes of a state that was loaded before a
// server reported the end of the log. Later ones stay unlocated.
func (m *Mark) locate(loaded State, end Position) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state.generation == loaded.generation {
		m.state.Unlocated = false
		m.advance(end)
	}
}

func (m *Mark) advance(to Position) {
	if m.state.Position.Before(to) {
		m.state.Position = to
	}
}
