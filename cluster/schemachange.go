package cluster

import (
	"slices"
	"sync/atomic"

	"github.com/anywriter/anywriter/cluster/internal/topology"
	"github.com/anywriter/anywriter/cluster/internal/wire/prepared"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// schemaTracker remembers the pool's latest schema change on an engine with a SchemaDelay, so that
// work can go to a node that knows it. It is safe for concurrent use.
type schemaTracker struct {
	// latest is nil once a search has found it expired.
	latest atomic.Pointer[schemaChange]
	// temporary has the names of the temporary relations that the pool has created. The text of a
	// DROP TABLE doesn't show that its table is one. A program that drops one in each request
	// would otherwise use a single node for ever.
	temporary *prepared.Texts
}

// schemaChange is immutable.
type schemaChange struct {
	node *topology.Node
	// knownAt is when all nodes know the change, by the cluster's clock.
	knownAt int64
}

// nodeOf returns the node of the latest change, or nil if that has expired.
func (t *schemaTracker) nodeOf(latest *schemaChange, now int64) *topology.Node {
	if now < latest.knownAt {
		return latest.node
	}
	t.latest.CompareAndSwap(latest, nil)
	return nil
}

// mayDefineRelation reports whether a text may be DDL, even that of a temporary relation.
func mayDefineRelation(info *stmtclass.Info) bool {
	return info.Utility || info.Dirt&stmtclass.DirtTemp != 0
}

// observe is called when an attempt has its result. open says that its transaction has changed the
// schema before, and the result is open for the next attempt. A change counts at once and again at the
// end of its transaction, because the server's configuration decides when it is committed.
func (t *schemaTracker) observe(o *operation, open bool, now int64) bool {
	node := o.Conn.Node
	delay := node.Profile().SchemaDelay
	if delay == 0 || o.Conn.PG.IsClosed() {
		return false
	}
	mayHaveRun := o.Result.Err == nil || !OutcomeOf(o.Result.Err).SafeToRepeat()
	changes := false
	if mayHaveRun && mayDefineRelation(&o.Info) {
		t.addTemporary(o.SQL)
		changes = o.Info.Schema && t.changesSharedSchema(o.SQL)
	}
	inTx := o.Conn.PG.TxStatus() != 'I'
	if changes || open && !inTx {
		t.latest.Store(&schemaChange{node: node, knownAt: now + int64(delay)})
	}
	return (changes || open) && inTx
}

// addTemporary records the temporary relations that a text creates.
func (t *schemaTracker) addTemporary(sql string) {
	for command := range stmtclass.Commands(sql) {
		if name := stmtclass.TempRelation(command); name != "" {
			t.temporary.Add(name)
		}
	}
}

// changesSharedSchema reports whether a text has DDL for anything but temporary relations.
func (t *schemaTracker) changesSharedSchema(sql string) bool {
	isShared := func(name string) bool { return !t.temporary.Has(name) }
	for command := range stmtclass.Commands(sql) {
		names := stmtclass.ChangedRelations(command)
		if stmtclass.Classify(command).Schema && (names == nil || slices.ContainsFunc(names, isShared)) {
			return true
		}
	}
	return false
}
