package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/exchange"
	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/topology/role"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/word"
)

// EventListener is a set of optional callbacks. They may be called concurrently. The operation or
// the node monitor that calls one waits for it, and so does [Cluster.Close]. Callbacks must therefore
// return quickly and must not use the cluster. A panic in a callback is recovered, and logged the
// first time for each callback.
//
// A cluster with one address stops probing when it has been unused for 30 s. It keeps probing
// while a listener has StateChanged or RoleChanged, so that those callbacks miss no change.
type EventListener struct {
	// StateChanged is called when a node's state has changed.
	StateChanged func(node string, to health.State, reason health.Reason)
	// RoleChanged is called when a node's role has changed. If the node takes no writes, why gives
	// the reason.
	RoleChanged func(node string, to Role, why string)
	// NodesChanged is called when SetNodes or discovery has added or removed nodes. A node whose
	// user, password or other connection settings have changed is in both lists.
	NodesChanged func(added, removed []string)
	// Picked is called when an operation has acquired a connection to node.
	Picked func(node string)
	// Retried is called before a statement or transaction that failed on node is retried. kind names
	// the failure, for example "Conflict" or "Connection".
	Retried func(node, kind string)
	// Resolved is called when node's response to a commit was lost, and the commit fence has tried
	// to find out what happened. The outcome is Committed or DefinitelyAborted, or CommitSent if the
	// fence couldn't find out.
	Resolved func(node string, outcome Outcome, took time.Duration)
	// Warned is called when something about the configuration or the servers looks wrong.
	Warned func(message string)
	// Attempted is called when an attempt has ended. The attempt of a query ends when its last row
	// has been read. ctx is the operation's context, and may already be done. A rollback has no
	// context of its own, so it is reported with the context of Begin.
	Attempted func(ctx context.Context, attempt AttemptEvent)
	// Calling is called when an operation begins, for example to start a tracing span. It returns a
	// context, which must be derived from ctx. The driver runs the operation's attempts with that
	// context, and passes it to Attempted. The driver calls end once, when the operation has ended.
	// Both results may be nil.
	Calling func(ctx context.Context, call CallEvent) (_ context.Context, end func(CallEvent))
}

// watchNodes keeps the probes of t going until stop is called, if the listener wants their findings.
func (l *EventListener) watchNodes(t *topology.Topology) (stop func()) {
	if l.StateChanged == nil && l.RoleChanged == nil {
		return func() {}
	}
	return t.Idle().Watch()
}

// CallEvent describes a whole operation, including all its attempts. It never holds a statement's
// arguments. When the operation begins, only Command, SQL, Batch, Database and Start are set.
type CallEvent struct {
	// Command and SQL are as in AttemptEvent.
	Command, SQL string
	// Batch has the texts of a batch's statements, and must not be changed.
	Batch []string
	// Node, Engine and Database describe the successful attempt. If all attempts have failed, they
	// describe the last one.
	Node, Engine, Database string
	// Attempts is the number of attempts. The second request of a hedged read doesn't count.
	Attempts int
	// Start is when the operation began. Duration is how long it took, including the waits
	// between attempts.
	Start    time.Time
	Duration time.Duration
	// Outcome and Err are as in AttemptEvent, but for the whole operation.
	Outcome Outcome
	Err     error
}

// AttemptEvent describes one attempt of an operation. It never holds a statement's arguments.
type AttemptEvent struct {
	// Command is "COMMIT", "ROLLBACK", "PREPARE" or "PING" for the methods of those
	// names, and empty for a statement. BEGIN is part of the first statement's attempt.
	Command string
	// SQL is the text that was run or prepared.
	SQL string
	// Batch is the number of statements if the operation is a batch, and otherwise 0. For a batch,
	// SQL may hold only one statement: the first write, or the first read if there is no write.
	Batch int
	// Node is the node's address and Engine its kind of server. Both are empty if no node
	// was found, and for a Ping of the whole cluster.
	Node, Engine string
	// Database is the name of the database.
	Database string
	// Number counts the attempts of the operation from 1. When RunTx runs a transaction again,
	// its statements are new operations, so their numbers start at 1 again.
	Number int
	// Hedge is set if this attempt is the copy of a hedged read that was sent to a second node. It
	// has the same Number as the original attempt. The slower of the two attempts may be reported
	// after the operation has returned.
	Hedge bool
	// Abandoned is set if the driver has cancelled this attempt of a hedged read because the other
	// attempt was faster. That is not a failure, so Err is nil.
	Abandoned bool
	// Start is when the attempt began, and Duration is how long it took. Waited is the part of
	// Duration that was spent waiting for a connection. If the response to a commit was lost,
	// Duration also includes the time that the commit fence took to find the outcome.
	Start            time.Time
	Duration, Waited time.Duration
	// Outcome is what is known about the attempt's effect. A successful statement inside a
	// transaction has the outcome Unknown, because it isn't committed yet. A rollback has the
	// outcome DefinitelyAborted.
	Outcome Outcome
	// Err is the attempt's error. If COMMIT was sent together with the statement, as with
	// [WithCommit], Err may be the error of that COMMIT.
	Err error
}

// Role says which operations a node may receive. The zero value is [RoleUnknown].
type Role uint8

const (
	// RoleUnknown is the role of a node that hasn't answered a probe yet.
	RoleUnknown Role = iota
	// RoleWriter is the role of a node that takes reads and writes.
	RoleWriter
	// RoleReadOnly is the role of a node that takes no writes, such as a standby.
	RoleReadOnly
	// RoleSuperseded is the role of an old primary that still accepts writes after another
	// node was promoted. It receives no operations.
	RoleSuperseded
)

// String returns the name of the role.
func (r Role) String() string { return role.Role(r).String() }

// MarshalText returns the same text as String.
func (r Role) MarshalText() ([]byte, error) { return []byte(r.String()), nil }

// UnmarshalText parses the result of MarshalText.
func (r *Role) UnmarshalText(text []byte) error { return word.Read(text, r) }

// events tells the listeners and the logger, and implements topology.Events.
// It is ready after init.
type events struct {
	log       atomic.Pointer[slog.Logger]
	hasLogger atomic.Bool // hasLogger is set once the application has chosen a logger, or none by SetLogger.
	panicked  sync.Map    // panicked has the names of the functions whose panic was logged.
	attempts  atomic.Bool // attempts is set if a listener has Attempted or Calling.
	calls     atomic.Bool // calls is set if a listener has Calling.

	mu        sync.Mutex                       // mu serialises changes of the list.
	listeners atomic.Pointer[[]*EventListener] // listeners is never nil; what it points to doesn't change.
}

func (e *events) init(to EventListener, log *slog.Logger) {
	e.publish([]*EventListener{&to})
	e.setLogger(log)
	e.hasLogger.Store(log != nil)
}

func (e *events) setLogger(log *slog.Logger) {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	e.log.Store(log)
	e.hasLogger.Store(true)
}

// updateListeners publishes another list.
func (e *events) updateListeners(edit func(old []*EventListener) []*EventListener) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.publish(edit(slices.Clone(*e.listeners.Load())))
}

func (e *events) publish(list []*EventListener) {
	e.listeners.Store(&list)
	e.calls.Store(slices.ContainsFunc(list, func(l *EventListener) bool { return l.Calling != nil }))
	e.attempts.Store(slices.ContainsFunc(list, func(l *EventListener) bool { return l.Attempted != nil || l.Calling != nil }))
}

// notify calls a callback of each listener. name is the callback's name, for the log.
func (e *events) notify(name string, call func(*EventListener)) {
	for _, l := range *e.listeners.Load() {
		e.callListener(name, l, call)
	}
}

// callListener recovers from a listener's panic, which would otherwise end an operation that
// holds a connection, or the goroutine that monitors the nodes.
func (e *events) callListener(name string, l *EventListener, call func(*EventListener)) {
	defer func() {
		r := recover()
		if r == nil {
			return
		}
		if _, known := e.panicked.LoadOrStore(name, true); !known {
			e.log.Load().Warn("anywriter: EventListener."+name+" has panicked; it won't be logged again",
				"panic", r, "stack", string(debug.Stack()))
		}
	}()
	call(l)
}

func (e *events) StateChanged(node string, r health.Report) {
	level := slog.LevelInfo
	if r.State == health.Down {
		level = slog.LevelWarn
	}
	e.log.Load().Log(context.Background(), level, "anywriter: node state", "node", node, "state", r.State.String(), "reason", r.Reason.String())
	e.notify("StateChanged", func(l *EventListener) {
		if l.StateChanged != nil {
			l.StateChanged(node, r.State, r.Reason)
		}
	})
}

func (e *events) RoleChanged(node string, to role.Role, why string) {
	level := slog.LevelInfo
	if to == role.Superseded {
		level = slog.LevelWarn
	}
	e.log.Load().Log(context.Background(), level, "anywriter: node role", "node", node, "role", to.String(), "why", why)
	e.notify("RoleChanged", func(l *EventListener) {
		if l.RoleChanged != nil {
			l.RoleChanged(node, Role(to), why)
		}
	})
}

func (e *events) DrainChanged(node string, draining bool) {
	message := "anywriter: node is no longer draining"
	if draining {
		message = "anywriter: node is draining"
	}
	e.log.Load().Info(message, "node", node)
}

func (e *events) WriterChanged(node, why string) {
	e.log.Load().Info("anywriter: new writer", "node", node, "why", why)
}

func (e *events) NodesChanged(in, out []string) {
	e.log.Load().Info("anywriter: nodes changed", "added", in, "removed", out)
	e.notify("NodesChanged", func(l *EventListener) {
		if l.NodesChanged != nil {
			l.NodesChanged(slices.Clone(in), slices.Clone(out))
		}
	})
}

func (e *events) Picked(node string) (notified bool) {
	for _, l := range *e.listeners.Load() {
		if l.Picked != nil { // checked first, because this is the hot path
			notified = true
			e.callListener("Picked", l, func(l *EventListener) { l.Picked(node) })
		}
	}
	return notified
}

func (e *events) retry(n *topology.Node, kind sqlstate.Kind) {
	e.notify("Retried", func(l *EventListener) {
		if l.Retried != nil {
			l.Retried(n.Addr(), kind.String())
		}
	})
}

func (e *events) resolved(n *topology.Node, out Outcome, took time.Duration) {
	if out == CommitSent {
		e.log.Load().Warn("anywriter: the outcome of a lost commit is unknown", "node", n.Addr(), "took", took)
	} else {
		e.log.Load().Info("anywriter: lost commit resolved", "node", n.Addr(), "outcome", out.String(), "took", took)
	}
	e.notify("Resolved", func(l *EventListener) {
		if l.Resolved != nil {
			l.Resolved(n.Addr(), out, took)
		}
	})
}

func (e *events) Warn(message string) {
	message = strings.ReplaceAll(message, pgerr.Prefix, "")
	e.log.Load().Warn(pgerr.Prefix + message)
	e.notify("Warned", func(l *EventListener) {
		if l.Warned != nil {
			l.Warned(message)
		}
	})
}

// WarnByDefault is Warn for a problem that no error shows. If the application
// receives no warnings, the message goes to slog's default logger.
func (e *events) WarnByDefault(message string) {
	hasListener := slices.ContainsFunc(*e.listeners.Load(), func(l *EventListener) bool { return l.Warned != nil })
	if !hasListener && !e.hasLogger.Load() {
		slog.Warn(pgerr.Prefix + message)
	}
	e.Warn(message)
}

// beginCall tells the listeners that a call begins, and returns the context for its attempts.
func (e *events) beginCall(ctx context.Context, event CallEvent) (context.Context, *call) {
	c := &call{events: e, command: event.Command, event: event}
	e.notify("Calling", func(l *EventListener) {
		if l.Calling == nil {
			return
		}
		derived, end := l.Calling(ctx, event)
		if derived != nil {
			ctx = derived
		}
		if end != nil {
			c.ends = append(c.ends, end)
		}
	})
	return context.WithValue(ctx, callKey{}, c), c
}

// attempted tells the listeners of an attempt of o, which may be nil. A commit, a rollback
// and a ping of the cluster have one attempt, so their calls begin and end here.
func (e *events) attempted(ctx context.Context, o *operation, a AttemptEvent) {
	c, _ := ctx.Value(callKey{}).(*call)
	if e.calls.Load() && (c == nil || c.command != a.Command) {
		ctx, c = e.beginCall(ctx, CallEvent{Command: a.Command, SQL: a.SQL, Database: a.Database, Start: a.Start})
		defer c.finish(nil, nil)
	}
	e.notify("Attempted", func(l *EventListener) {
		if l.Attempted != nil {
			l.Attempted(ctx, a)
		}
	})
	if c != nil {
		c.recordAttempt(o, a)
	}
}

// call is one call of the application that EventListener.Calling has announced. The contexts of
// its attempts hold it.
type call struct {
	events  *events
	command string
	ends    []func(CallEvent)

	// mu is needed because the attempts of a hedged read end on their own goroutines.
	mu    sync.Mutex
	event CallEvent
	// succeeded is true once an attempt has succeeded.
	succeeded bool
	// openRows is the operation whose rows the caller is still reading, or nil.
	openRows *operation
}

type callKey struct{}

// recordAttempt records an attempt, and ends the call if the caller was reading that attempt's
// rows. Otherwise the call reports the first successful attempt, or else the last attempt.
func (c *call) recordAttempt(o *operation, a AttemptEvent) {
	c.mu.Lock()
	last := o != nil && c.openRows == o
	c.event.Attempts = max(c.event.Attempts, a.Number)
	if e := &c.event; last || !c.succeeded && !a.Abandoned {
		e.SQL, e.Node, e.Engine, e.Database = a.SQL, a.Node, cmp.Or(a.Engine, e.Engine), a.Database
		e.Outcome, e.Err, c.succeeded = a.Outcome, a.Err, a.Err == nil
	}
	c.mu.Unlock()
	if last {
		c.finish(nil, nil)
	}
}

// finish ends the call with err, or else with the result of its attempts. If open isn't nil, the
// call ends later, when the rows of that operation are closed.
func (c *call) finish(err error, open *operation) {
	c.mu.Lock()
	if err != nil {
		c.event.Outcome, c.event.Err, open = OutcomeOf(err), err, nil
	}
	c.openRows = open
	event := c.event
	c.mu.Unlock()
	if open != nil {
		return
	}
	event.Duration = time.Since(event.Start)
	for _, end := range c.ends {
		c.events.callListener("Calling", nil, func(*EventListener) { end(event) })
	}
}

// pingSQL is an empty statement.
const pingSQL = "-- ping"

// attemptStart returns the time by the cluster's clock, or 0 if no listener wants attempts.
func (c *Cluster) attemptStart() int64 {
	if !c.events.attempts.Load() {
		return 0
	}
	return max(c.clock.Nanos(), 1)
}

// beginCall tells the listeners that an operation begins, and returns the context for its
// attempts. The caller must call finish.
func (c *Cluster) beginCall(ctx context.Context, o *operation) (context.Context, *call) {
	a := o.event()
	event := CallEvent{Command: a.Command, SQL: a.SQL, Database: database(c.config.Nodes[0]), Start: time.Now()}
	if b, ok := o.Task.(*exchange.Batch); ok {
		for i := range b.Len() {
			event.Batch = append(event.Batch, b.SQL(i))
		}
	}
	return c.events.beginCall(ctx, event)
}

// attempted completes an event and tells the listeners, unless start is 0. n may be nil.
func (c *Cluster) attempted(ctx context.Context, start int64, n *topology.Node, a AttemptEvent) {
	if start != 0 {
		c.events.attempted(ctx, nil, c.completeEvent(start, n, a))
	}
}

// completeEvent adds the time and the node to the event of an attempt that has just ended.
func (c *Cluster) completeEvent(start int64, n *topology.Node, a AttemptEvent) AttemptEvent {
	a.Number, a.Duration = max(a.Number, 1), max(c.clock.Since(start), 0)
	a.Start = time.Now().Add(-a.Duration)
	if n != nil {
		a.Node, a.Engine = n.Addr(), n.Profile().Name
		a.Database = database(NodeConfig{Conn: n.ConnConfig()})
	} else {
		a.Database = database(c.config.Nodes[0])
	}
	if a.Err != nil && a.Outcome == Unknown {
		a.Outcome = OutcomeOf(a.Err)
	}
	return a
}
