package volume

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
)

// Candidate is one of the processes that can be the head (rules 20 and 21). It stands by until
// the head is silent, asks the storage nodes whether they miss the head too, collects their
// promises, and leads until a later epoch begins. It is pure and not safe for concurrent use.
type Candidate struct {
	outbox
	cfg     *Config
	id      uint8
	used    *message.Epoch
	stopped StorageSet

	seen     message.Epoch // the latest that it knows of
	heardAt  time.Duration // of a head
	beats    int           // heard of the head of seen
	probeAt  time.Duration
	unled    StorageSet // unled has the storage nodes that have said that no head is at work
	failures int        // takeovers in a row that came to nothing

	bid  *bid
	head *Head
}

// bid is a takeover that collects promises.
type bid struct {
	gathering
	epoch, volume message.Epoch
	retryAt       time.Duration
}

// NewCandidate starts head id at the time now. used is all that the process keeps when it
// stops: the last epoch that it took, so that it takes none twice. The first start of head 0
// leads at once, in epoch 1.
func NewCandidate(cfg Config, id uint8, used *message.Epoch, now time.Duration) *Candidate {
	c := &Candidate{cfg: cfg.withDefaults(), id: id, used: used, seen: max(*used, 1), heardAt: now}
	if id == 0 && *used == 0 {
		*used, c.head = 1, NewHead(cfg)
	}
	return c
}

// Head returns the sequencer while the candidate leads, and nil otherwise.
func (c *Candidate) Head() *Head { return c.head }

// Bidding reports whether the candidate collects promises.
func (c *Candidate) Bidding() bool { return c.bid != nil }

// Step takes a message in and gives those to send. The slice is valid until the next call of
// any method.
func (c *Candidate) Step(now time.Duration, from Party, m message.Message) []Output {
	c.begin()
	if r, ok := m.(message.Reign); ok {
		c.reign(now, r.Epoch)
		return nil
	}
	switch {
	case c.head != nil:
		return c.head.Step(now, from, m)
	case c.bid != nil:
		return c.collect(now, from, m)
	}
	if s, ok := m.(message.Standing); ok {
		c.standing(now, s)
	}
	return c.out
}

// SetStopped takes in which storage nodes have no process, as their hosts report it. The head
// then need not wait for their silence. The result is as Step's.
func (c *Candidate) SetStopped(now time.Duration, stopped StorageSet) []Output {
	same := stopped == c.stopped
	if c.stopped = stopped; same || c.head == nil {
		return nil
	}
	return c.head.setStopped(now, stopped)
}

// Next returns the time at which Tick has something to do.
func (c *Candidate) Next() time.Duration {
	switch {
	case c.head != nil:
		return c.head.next()
	case c.bid != nil:
		return c.bid.retryAt
	default:
		return max(c.suspectAt(), c.probeAt)
	}
}

// Tick does what is due. The result is as Step's.
func (c *Candidate) Tick(now time.Duration) []Output {
	c.begin()
	if c.head != nil {
		return c.lead(now)
	}
	switch {
	case now < c.Next():
	case c.bid != nil:
		c.prepare(now)
	default:
		c.probeAt = now + beat/2
		c.send(message.Pulse{}, allStorage.parties()...)
	}
	return c.out
}

func (c *Candidate) lead(now time.Duration) []Output {
	h := c.head
	if h.health.deposed {
		c.standBy(now)
		return nil
	}
	if h.health.followed && h.VDL() > h.adopted {
		c.failures = 0
	}
	return h.tick(now)
}

// backoff doubles the timeouts from the second failure on: on links that are slower than the
// timers expect, candidates would otherwise interrupt each other for ever.
func (c *Candidate) backoff() int { return min(max(c.failures-1, 0), 5) }

// suspectAt is when the head counts as silent. The next in turn tries a beat before the other.
func (c *Candidate) suspectAt() time.Duration {
	turn := (c.id + message.Heads - 1 - c.seen.Head()) % message.Heads
	return c.heardAt + silence<<c.backoff() + time.Duration(turn)*beat
}

func (c *Candidate) standBy(now time.Duration) {
	c.head, c.bid, c.heardAt, c.unled = nil, nil, now, 0
}

func (c *Candidate) reign(now time.Duration, epoch message.Epoch) {
	if epoch < c.seen || epoch.Head() == c.id {
		return
	}
	if epoch > c.seen {
		c.seen, c.beats = epoch, 0
	}
	if c.beats++; c.beats > stallAfter {
		c.failures = 0 // a head that can't work falls silent sooner
	}
	c.standBy(now)
}

// standing begins a takeover when a write quorum misses the head. So a standby that is cut off
// deposes no one, and neither is a head deposed that no other could replace.
func (c *Candidate) standing(now time.Duration, m message.Standing) {
	if now < c.suspectAt() {
		return
	}
	c.seen = max(c.seen, m.Promised)
	if c.unled |= Only(m.Storage); m.Led {
		c.unled &^= Only(m.Storage)
	}
	if c.unled.len() < WriteQuorum {
		return
	}
	for c.seen++; c.seen.Head() != c.id; {
		c.seen++
	}
	*c.used = c.seen
	c.failures++
	c.bid = &bid{log: new(Log), epoch: c.seen, volume: m.Volume}
	c.bid.log.use(c.cfg)
	c.prepare(now)
}

func (c *Candidate) prepare(now time.Duration) {
	c.bid.retryAt, c.bid.fetching = now+Retry, false
	c.send(message.Prepare{Epoch: c.bid.epoch, Volume: c.bid.volume}, allStorage.parties()...)
}

// collect is rule 20. It takes four promises, not three: a storage node that is replaced
// learns its promise from three others, and one of them must have it (hole 23).
func (c *Candidate) collect(now time.Duration, from Party, m message.Message) []Output {
	b := c.bid
	p, promise := m.(message.Promise)
	anyVolume := c.cfg.Mutants.Has(mutant.NoVolumeEpoch)
	switch {
	case !promise:
		b.filled(&c.outbox, from.Storage, m)
	case p.Promised > b.epoch:
		c.seen = p.Promised
		c.standBy(now)
		return nil
	case p.Volume > b.volume && !anyVolume:
		b.volume, b.promised = p.Volume, 0
		c.prepare(now)
	case p.Promised == b.epoch && (p.Volume == b.volume || anyVolume):
		b.promise(&c.outbox, &p)
	}
	need := WriteQuorum
	switch {
	case c.cfg.Mutants.Has(mutant.TwoPromises):
		need = 2
	case c.cfg.Mutants.Has(mutant.ThreePromises):
		need = 3
	}
	if b.read() < need {
		return c.out
	}
	c.bid, c.head = nil, newHead(b.log, b.epoch, b.volume)
	c.head.health.stopped = c.stopped
	return c.head.adopt(now)
}

// adopt is rule 21: it writes again the records that may be durable, and a barrier behind them.
// Every answer waits for the barrier.
func (h *Head) adopt(now time.Duration) []Output {
	var records []message.Record
	for {
		r, ok := h.log.Record(h.state.length + 1)
		if !ok || r.PrevOrigEpoch != h.state.epoch && !h.cfg.Mutants.Has(mutant.NoPredecessor) {
			break
		}
		h.state.Apply(&r)
		records = append(records, r)
	}
	h.adopted = h.state.length
	if h.cfg.Mutants.Has(mutant.NoRewrite) {
		h.log.settle(1, h.adopted)
		h.quorum, records = newQuorum(h.adopted, 0), nil
	}
	clear(h.log.open)
	for i := range records {
		h.replicate(now, &records[i])
	}
	h.meet()
	h.announce(now, message.Record{Kind: message.RecordBarrier})
	h.beat(now)
	return h.out
}
