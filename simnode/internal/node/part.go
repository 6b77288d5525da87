package node

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/origin"
)

// A transaction with many rows or bytes goes to the log in parts before it is proposed (rule 25),
// so that nobody's commit waits for longer than one part takes.

const (
	// partSize is how many writes make a part. Applying them takes about half a
	// millisecond, and many times that on a busy machine.
	partSize = 500
	// partKeys is how many keys make a part, of a transaction that locks more than it writes.
	partKeys = 4 * partSize
	// partsOnWay is how many parts may be unanswered: the storage works at one while the
	// nodes apply the other.
	partsOnWay = 2
)

// part appends some writes of transaction of. It answers like commit, when they are
// applied wherever statements may be answered from.
func (c *core) part(of txlog.TxID, keys []txlog.KeyRef, writes message.Packed, now time.Duration) txlog.TxID {
	if c.phase != serving || c.failed != nil {
		id := c.origin.NextTxID()
		c.pending[id] = &pending{txid: id}
		c.result(origin.Result{TxID: id, Outcome: origin.NoMajority, Why: whyNotVoting}, now)
		return id
	}
	id, out := c.origin.Part(of, keys, writes, now)
	c.pending[id] = &pending{txid: id, deadline: now + origin.PartPatience*c.cfg.patience}
	c.carryOut(out, now)
	return id
}

// abandon has the storage end a transaction whose parts are in the log. If the request is
// lost, those who hold its keys will ask.
func (c *core) abandon(txid txlog.TxID) { c.send(message.Resolve{TxID: txid}, headAddr()) }

// partSender takes a large transaction to the log. Nothing can be decided before the last part
// is in, so that every failure until then is an abort.
type partSender struct {
	*Node
	of    txlog.TxID // the loop's own; named with the first part
	sent  []*ticket  // not answered yet
	after txlog.LSN  // of the newest answered part
}

// send has one part logged.
func (p *partSender) send(ctx context.Context, keys []txlog.KeyRef, writes []txlog.Write) error {
	t, packed := &ticket{reply: make(chan answer, 1)}, message.Pack(writes)
	if err := p.wait(ctx, partsOnWay-1); err != nil {
		return err
	}
	p.sent = append(p.sent, t)
	p.inbox.put(item{run: func(now time.Duration) {
		if p.of == (txlog.TxID{}) {
			p.of = p.core.origin.NextTxID()
		}
		t.txid = p.core.part(p.of, keys, packed, now)
		p.tickets[t.txid] = t
	}})
	return nil
}

// wait returns when at most so many parts are unanswered.
func (p *partSender) wait(ctx context.Context, unanswered int) error {
	for ; len(p.sent) > unanswered; p.sent = p.sent[1:] {
		var r answer
		select {
		case r = <-p.sent[0].reply:
		case <-ctx.Done():
			r.Outcome = origin.Cancelled
		case <-p.done:
			return errGone()
		}
		if r.Outcome == origin.InDoubt {
			r.Outcome, r.Why = origin.NoMajority, whyPartUnanswered // nothing was proposed: it is an abort
		}
		if r.Outcome != origin.Committed {
			_, err := p.outcome(&r)
			return err
		}
		p.after = max(p.after, r.LSN)
	}
	return nil
}

// giveUp ends the transaction after an error of send or wait. A nil sender has sent nothing.
func (p *partSender) giveUp(ctx context.Context) {
	if p == nil {
		return
	}
	p.inbox.put(item{run: func(time.Duration) { p.core.abandon(p.of) }})
	if ctx.Err() != nil { // otherwise the storage doesn't answer
		p.awaitTombstone(ctx)
	}
}

// awaitTombstone keeps the client's next write from conflicting with the abandoned transaction,
// whose keys only the tombstone frees. An empty commit follows that into the log, and returns
// when the nodes have applied both.
func (p *partSender) awaitTombstone(ctx context.Context) {
	ctx, cancel := p.WithTimeout(context.WithoutCancel(ctx), briefWait, nil)
	defer cancel()
	_ = p.Vote(ctx) // the transaction is aborted either way
}

// commit sends the last part and proposes the transaction.
func (p *partSender) commit(ctx context.Context, tx *mvcc.Txn, keys []txlog.KeyRef, writes []txlog.Write) (txlog.LSN, error) {
	var err error
	if len(keys)+len(writes) > 0 {
		err = p.send(ctx, keys, writes)
	}
	if err == nil {
		err = p.wait(ctx, 0)
	}
	if err != nil {
		p.giveUp(ctx)
		return 0, err
	}
	t := &ticket{tx: tx, large: true, reply: make(chan answer, 1)}
	p.inbox.put(item{run: func(now time.Duration) {
		t.txid, p.tickets[p.of] = p.of, t
		p.cfg.Ledger.Propose(tx, p.of)
		p.core.begin(origin.Request{TxID: p.of, Committed: time.Now().UTC(), After: p.after}, now)
	}})
	r, err := p.await(ctx, t)
	if err != nil {
		return 0, err
	}
	if r.Outcome == origin.Rejected || r.Outcome == origin.Cancelled {
		p.awaitTombstone(ctx)
	}
	return p.outcome(&r)
}
