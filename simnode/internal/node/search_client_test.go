package node

import (
	"fmt"
	"strconv"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
	"github.com/anywriter/anywriter/simnode/internal/quorum/origin"
)

// modelTx is a transaction of a model client: what it touched when (the truth that
// the oracle certifies by, whatever the proposal says) and what it writes.
type modelTx struct {
	w      *world
	node   *modelNode
	life   int
	kind   int
	touch  []txlog.KeyRef // first touches
	writes []txlog.Write
	newest txlog.LSN // newest snapshot, for the mutant LastBase
	retry  func()
}

// client gives the loop of one model client: a transaction, a pause, another.
func (w *world) client(id int) func() {
	var next func()
	next = func() {
		if id > w.clients {
			return
		}
		again := func() { w.after(w.upTo(12*time.Millisecond), next) }
		n := w.nodes[w.rng.IntN(len(w.nodes))]
		if n.core == nil {
			again()
			return
		}
		tx := &modelTx{w: w, node: n, life: n.life, kind: w.rng.IntN(7), retry: again}
		tx.run()
	}
	return next
}

func (tx *modelTx) alive() bool { return tx.node.core != nil && tx.node.life == tx.life }

func (tx *modelTx) key(prefix string, n int) txlog.Key {
	return txlog.Key(fmt.Sprintf("%s/%d", prefix, tx.w.rng.IntN(n)))
}

// run plays the transaction's statements, then COMMIT.
func (tx *modelTx) run() {
	tx.statement(func(s txlog.LSN) {
		switch tx.kind {
		case 0: // read, add one, write
			tx.increment(tx.key("k", 3), s)
			tx.commit()
		case 1: // READ COMMITTED: the second statement has a newer snapshot
			first := tx.key("k", 3)
			tx.increment(first, s)
			tx.pause(func() {
				tx.statement(func(s2 txlog.LSN) {
					if second := tx.key("k", 3); second != first {
						tx.increment(second, s2)
					}
					tx.commit()
				})
			})
		case 2: // a child under a parent
			tx.ref(tx.key("parent", 2), txlog.ModeShared, s)
			tx.write(tx.key("child", 1000000), s, "c")
			tx.commit()
		case 3: // the parent changes
			tx.increment(tx.key("parent", 2), s)
			tx.commit()
		case 4: // FOR UPDATE of one row guards a write of another
			tx.ref(tx.key("lock", 2), txlog.ModeLocked, s)
			tx.write(tx.key("guarded", 1000000), s, "g")
			tx.pause(tx.commit)
		case 5: // a transfer, or a lone write, to one of many rows
			from, to := tx.key("k", 3), tx.key("cold", 8)
			if tx.w.rng.IntN(2) == 0 {
				tx.increment(from, s)
			}
			tx.increment(to, s)
			tx.pause(tx.commit)
		default: // read only
			tx.retry()
		}
	})
}

func (tx *modelTx) pause(then func()) {
	tx.w.after(tx.w.upTo(20*time.Millisecond), func() {
		if !tx.alive() {
			tx.retry()
			return
		}
		then()
	})
}

// statement takes a snapshot, runs, and goes on when the answer may be given.
func (tx *modelTx) statement(run func(s txlog.LSN)) {
	floor := tx.w.oracle.answered
	tx.snapshot(tx.w.now+250*time.Millisecond, func(s txlog.LSN) {
		tx.w.oracle.snapshot(tx.node.id, s, floor)
		tx.newest = s
		tx.node.waiters = append(tx.node.waiters, stableWaiter{lsn: s, done: func(ok bool) {
			if !ok || !tx.alive() {
				tx.retry()
				return
			}
			tx.w.oracle.answer(s)
			run(s)
		}})
		tx.node.step()
	})
}

func (tx *modelTx) snapshot(deadline time.Duration, then func(s txlog.LSN)) {
	if !tx.alive() || tx.w.now > deadline {
		tx.retry()
		return
	}
	if tx.node.frozenUntil > tx.w.now {
		tx.w.after(tx.node.frozenUntil-tx.w.now, func() { tx.snapshot(deadline, then) })
		return
	}
	early := tx.node.core.member.Applied()
	if tx.w.mutants.Has(mutant.SnapshotThenLease) && tx.w.rng.IntN(3) == 0 {
		tx.w.after(tx.w.upTo(40*time.Millisecond), func() {
			if tx.alive() && tx.node.clock() < tx.node.core.leaseUntil() {
				then(early)
				return
			}
			tx.retry()
		})
		return
	}
	s, ok := tx.node.core.snapshot(tx.node.clock())
	if !ok {
		tx.w.after(5*time.Millisecond, func() { tx.snapshot(deadline, then) })
		return
	}
	then(s)
}

// ref notes a touch of a key; only the first counts.
func (tx *modelTx) ref(key txlog.Key, mode txlog.Mode, s txlog.LSN) {
	tx.touch = append(tx.touch, txlog.KeyRef{Key: key, Mode: mode, Base: s})
}

func (tx *modelTx) write(key txlog.Key, s txlog.LSN, value string) {
	tx.ref(key, txlog.ModeWritten, s)
	tx.writes = append(tx.writes, txlog.Write{Table: 1, Key: key, Row: []byte(value)})
}

// increment writes one more than what the snapshot shows.
func (tx *modelTx) increment(key txlog.Key, s txlog.LSN) {
	n, _ := strconv.Atoi(tx.node.store.read(key, s))
	tx.write(key, s, strconv.Itoa(n+1))
}

func (tx *modelTx) commit() {
	if tx.node.frozenUntil > tx.w.now {
		tx.w.after(tx.node.frozenUntil-tx.w.now, func() {
			if !tx.alive() {
				tx.retry()
				return
			}
			tx.commit()
		})
		return
	}
	keys := append([]txlog.KeyRef(nil), tx.touch...)
	if tx.w.mutants.Has(mutant.LastBase) {
		for i := range keys {
			keys[i].Base = tx.newest
		}
	}
	if tx.w.rng.IntN(20) == 0 {
		tx.allocate()
	}
	if tx.w.rng.IntN(4) == 0 {
		tx.commitInParts(keys)
		return
	}
	id := tx.node.core.commit(keys, tx.writes, time.Time{}, tx.node.clock())
	tx.w.oracle.began(id, tx)
	tx.await(id)
	tx.node.step()
}

// await tells the oracle what the client hears, and goes on.
func (tx *modelTx) await(id txlog.TxID) {
	tx.node.commits[id] = func(e event) {
		tx.w.oracle.told(id, e.result)
		tx.w.after(0, tx.retry)
	}
}

// commitInParts sends one key after the other ahead, then proposes what is left.
func (tx *modelTx) commitInParts(keys []txlog.KeyRef) {
	id := tx.node.core.origin.NextTxID()
	tx.w.oracle.began(id, tx)
	writes := tx.writes
	var after txlog.LSN
	var next func()
	next = func() {
		if len(keys) == 0 {
			tx.await(id)
			tx.node.core.begin(origin.Request{TxID: id, Writes: writes, After: after}, tx.node.clock())
			return
		}
		n := min(1, len(writes)*tx.w.rng.IntN(2)) // the last write may go with the commit
		part := tx.node.core.part(id, keys[:1], message.Pack(writes[:n]), tx.node.clock())
		keys, writes = keys[1:], writes[n:]
		tx.node.commits[part] = func(e event) {
			if e.result.Outcome != origin.Committed || !tx.alive() {
				if tx.alive() {
					tx.node.core.abandon(id)
				}
				tx.w.oracle.told(id, origin.Result{Outcome: origin.Cancelled})
				tx.w.after(0, tx.retry)
				return
			}
			after = e.result.LSN
			tx.pause(next)
		}
	}
	next()
	tx.node.step()
}

// allocate takes a sequence block beside the transaction.
func (tx *modelTx) allocate() {
	id := tx.node.core.allocate(77, 100, 8, tx.node.clock())
	tx.node.commits[id] = func(e event) {
		if e.result.Outcome == origin.Allocated {
			tx.w.oracle.block(e.result.First, 8)
		}
	}
}
