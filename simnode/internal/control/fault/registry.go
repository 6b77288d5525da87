package fault

import (
	"cmp"
	"slices"
	"sync"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
)

// Injection describes one fault. simnode.Injection documents all its fields except Nodes.
type Injection struct {
	ID     int
	Kind   string
	Node   int
	Part   int
	Text   string
	Hits   int
	Active bool
	// Nodes has the nodes that a fault between two groups is aimed at; see address.AimedAt.
	Nodes []int
}

// Config connects a Registry to its cluster.
type Config struct {
	// Seed drives the draws of Selector.Share.
	Seed uint64
	// Intercept adds hooks to every node until remove is called. Neither function may block.
	Intercept func(hook.Set) (remove func())
	// Log adds an event to the cluster's log.
	Log func(source, kind, text string, fields ...evlog.Field)
	// External is set if a PostgreSQL server stands for the storage.
	External bool
}

// historyLength bounds the memory of a cluster that runs under a schedule for days.
const historyLength = 1000

// Registry is the record of a cluster's faults. It is safe for concurrent use.
type Registry struct {
	cfg Config

	// mu is held by every node that evaluates the rules, which makes the counts exact.
	mu      sync.Mutex
	entries []*entry // oldest first
	lastID  int
	rules   ruleSet
	// removeStatementHooks and removeCommitHooks are nil while no rule needs those hooks.
	removeStatementHooks, removeCommitHooks func()
}

// entry is one fault in the Registry, whose mutex guards the fields.
type entry struct {
	Injection
	undo func()
	rule *rule // nil unless it is a fault of statements or commits
}

// NewRegistry returns an empty Registry.
func NewRegistry(cfg Config) *Registry { return &Registry{cfg: cfg, rules: newRuleSet(cfg.Seed)} }

// Add records a fault that has begun to act, and sets its ID, Hits and Active. The function that
// it returns calls undo once and marks the fault as over. With a nil undo the fault is over at once.
func (r *Registry) Add(f Injection, undo func()) func() {
	e := &entry{Injection: f}
	e.Hits, e.Active = 1, undo != nil
	e.undo = sync.OnceFunc(func() {
		if undo != nil {
			undo()
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		e.Active = false
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	r.appendLocked(e)
	return e.undo
}

// appendLocked gives an entry its ID, and from time to time drops old entries.
func (r *Registry) appendLocked(e *entry) {
	r.lastID++
	e.ID = r.lastID
	if r.lastID%historyLength == 0 {
		r.entries = slices.DeleteFunc(r.entries, func(old *entry) bool {
			return !old.Active && !old.unfired() && old.ID < e.ID-historyLength
		})
	}
	r.entries = append(r.entries, e)
}

// MarkEnded records that the faults of some kinds on one node or part have ended without their
// undo functions. For example, a lag ends when its node is killed.
func (r *Registry) MarkEnded(number int, kinds ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, e := range r.entries {
		if e.Active && cmp.Or(e.Node, e.Part) == number && slices.Contains(kinds, e.Kind) {
			e.Active = false
		}
	}
}

// Undo ends the fault with an ID, if it is active.
func (r *Registry) Undo(id int) { r.undoWhere(func(e *entry) bool { return e.ID == id }) }

// UndoAll ends all active faults, the newest first.
func (r *Registry) UndoAll() { r.undoWhere(func(*entry) bool { return true }) }

func (r *Registry) undoWhere(chosen func(*entry) bool) {
	var undos []func()
	r.mu.Lock()
	for _, e := range slices.Backward(r.entries) {
		if e.Active && chosen(e) {
			undos = append(undos, e.undo)
		}
	}
	r.mu.Unlock()
	for _, undo := range undos {
		undo()
	}
}

// List returns the faults, oldest first.
func (r *Registry) List() []Injection {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := make([]Injection, len(r.entries))
	for i, e := range r.entries {
		list[i] = e.Injection
	}
	return list
}

// Active returns the active faults, oldest first.
func (r *Registry) Active() []Injection {
	return slices.DeleteFunc(r.List(), func(f Injection) bool { return !f.Active })
}
