package cluster

import (
	"context"
	"strings"

	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/topology/nodestate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// workload says what a statement needs of a node. It implements [topology.Work].
type workload struct {
	cluster *Cluster
	route   *route
	tx      *transaction
	// op is nil if the application uses the server connection directly.
	op    *operation
	hints *hints
	// txContext is the context of Begin, if that bounds the transaction.
	txContext context.Context
}

// Access says what the work needs of a server.
func (w *workload) Access() nodestate.Access {
	o := w.op
	switch {
	case w.MayRead():
		return nodestate.Read
	case w.route.needsWriter:
		return nodestate.Write
	case w.route.reserving, w.tx.active() && hasWords(w.tx.beginSQL, "read write"):
		return nodestate.ReadWrite // after Acquire, the first statement may still move the session
	case o == nil:
		return nodestate.MayWrite
	}
	switch info := o.Class(); {
	case info.SetsReadOnly, !info.DML && hasWords(o.SQL, "read write"):
		return nodestate.ReadWrite
	case info.DML && info.Changes, info.Commands == 1 && (info.CopyIn || info.Schema && !hasWords(o.SQL, "alter system")):
		return nodestate.Write
	case w.tx.active(), info.ControlsTx:
		return nodestate.MayWrite
	default:
		return nodestate.ReadWrite // if the server refuses it, the next attempt waits for a writer
	}
}

// hasWords reports whether a text has some lower-case words, whatever its case and spacing.
func hasWords(sql, words string) bool {
	return strings.Contains(strings.Join(strings.Fields(strings.ToLower(sql)), " "), words)
}

// MayRead reports whether a statement may run on a node that takes no writes.
func (w *workload) MayRead() bool {
	o := w.op
	switch {
	case w.route.needsWriter:
		return false
	case w.tx.active():
		return w.tx.readOnly() || w.tx.access == "" && w.cluster.config.readsOnly()
	case o == nil:
		return false
	case o.Class().NeedsPrimary && w.cluster.topology.Writable():
		return false
	case w.hints.readOnly:
		return true
	}
	class := o.Class().Class
	return class == stmtclass.Read || class == stmtclass.Empty
}

// Movable is MayRead, but leaves the classification of a text for later.
func (w *workload) Movable() topology.Movable {
	if w.op == nil || w.op.Info.Class != stmtclass.Unknown || w.route.needsWriter || w.tx.active() || w.hints.readOnly {
		return topology.Movable{Always: w.MayRead()}
	}
	return topology.Movable{If: isPlainRead, Text: w.op.SQL}
}

func isPlainRead(sql string) bool {
	info := stmtclass.Classify(sql)
	return !info.NeedsPrimary && (info.Class == stmtclass.Read || info.Class == stmtclass.Empty)
}

// writesOnSubscriber reports whether the statement may write on a one-way subscriber that the
// program hasn't named. A standby would refuse such a statement, but a subscriber commits it.
func (w *workload) writesOnSubscriber(n *topology.Node) bool {
	if w.op == nil || !n.Subscriber() || w.route.nodeNamed() || w.hints.node != "" {
		return false
	}
	return w.op.Class().Class == stmtclass.Write && !w.MayRead()
}

// Bound returns the context of Begin, if it bounds the search for the transaction's node.
func (w *workload) Bound() context.Context {
	if !w.tx.pending() {
		return nil
	}
	return w.txContext
}
