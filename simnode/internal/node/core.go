package node

import (
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/certify"
	"github.com/anywriter/anywriter/simnode/internal/quorum/member"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
	"github.com/anywriter/anywriter/simnode/internal/quorum/origin"
	"github.com/anywriter/anywriter/simnode/internal/quorum/replica"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// phase is how far a node's start has come (rule 16).
type phase uint8

const (
	fencing   phase = iota + 1 // asking for an incarnation
	following                  // fetching the log up to the own fence
	serving                    // votes, takes leases, commits
)

func (p phase) String() string {
	switch p {
	case fencing:
		return "asking for its incarnation"
	case following:
		return "following the log"
	case serving:
		return "serving"
	default:
		return "unknown"
	}
}

// store is the node's cache, as far as the core needs it. Apply is called once
// for every LSN, in order, and doesn't keep the pointer.
type store interface {
	Apply(lsn txlog.LSN, record *message.Record) error
}

// coreConfig is what a core is made of.
type coreConfig struct {
	self     txlog.NodeID
	members  []txlog.NodeID
	epoch    message.Epoch // config epoch
	storage  []message.StorageID
	bootID   uint64
	eventual bool
	store    store
	// patience is how long a session waits for its commit before it is told that
	// the outcome is in doubt; 0 means 1 s.
	patience time.Duration

	certify certify.Config
	origin  origin.Config
	member  member.Config
	replica replica.Config
	mutants mutant.Set                           // for tests only
	ended   func(txlog.NodeID) txlog.Incarnation // see Config.Ended
}

// defaultPatience is many times what the storage needs, and short enough for a
// client to ask elsewhere what became of its transaction.
const defaultPatience = time.Second

// fenceRetry is how often an unanswered request for an incarnation is repeated.
const fenceRetry = 50 * time.Millisecond

// core is everything a node decides: the pure machines wired together. It is a
// function of the messages and times that it is given, so the search runs it
// unchanged. It does no I/O; what it wants done gathers in out and events until
// the shell takes it. Not safe for concurrent use.
type core struct {
	tally Tally

	cfg     coreConfig
	certify *certify.Certifier
	origin  *origin.Machine
	member  *member.Tracker
	replica *replica.Replica

	phase   phase
	inc     txlog.Incarnation // while fencing: the newest one that the storage told of
	life    txlog.Incarnation // the last one that was this process's own; 0: none yet
	bootID  uint64
	fence   txlog.LSN     // of the own FenceRecord
	fenceAt time.Duration // next request, while fencing

	pending  map[txlog.TxID]*pending
	early    []message.Propose // of peers; see answerEarly
	aborts   recentAborts      // of peers
	holds    int               // see Node.Hold
	held     []origin.Request
	awaiting []*pending // decided in our favour, client not told; in LSN order
	told     txlog.LSN
	forgotAt txlog.LSN     // see forget
	applying replica.Entry // drain's; a variable there would be allocated for every message
	failed   error         // the cache refused a record: the node can serve no more

	reign  reign
	peers  []fabric.Addr
	out    []envelope
	events []event
}

// envelope is a message and where it goes.
type envelope struct {
	to  []fabric.Addr
	msg message.Message
}

func nodeAddr(id txlog.NodeID) fabric.Addr {
	return fabric.Addr{Kind: fabric.KindNode, ID: uint16(id)}
}

func storageAddr(id message.StorageID) fabric.Addr {
	return fabric.Addr{Kind: fabric.KindStorage, ID: uint16(id)}
}

// headAddr stands for whichever head leads: see toHead.
func headAddr() fabric.Addr { return fabric.Addr{Kind: fabric.KindHead} }

// newCore gives a core at the empty database that begins to start at now.
func newCore(cfg coreConfig, now time.Duration) *core {
	if cfg.patience == 0 {
		cfg.patience = defaultPatience
	}
	cfg.origin.Patience = cfg.patience
	cfg.origin.Self, cfg.origin.Members = cfg.self, cfg.members
	cfg.member.Self, cfg.member.Members = cfg.self, cfg.members
	cfg.member.Storage, cfg.member.Epoch = cfg.storage, cfg.epoch
	cfg.certify.Mutants, cfg.origin.Mutants, cfg.member.Mutants = cfg.mutants, cfg.mutants, cfg.mutants
	members := member.New(cfg.member)
	cfg.origin.Answers = members.Answers
	// Leases end when the storage has not answered for a while.
	cfg.origin.CutOff = func(now time.Duration) bool { return now >= members.LeaseUntil() }
	c := &core{
		cfg:     cfg,
		certify: certify.New(cfg.certify),
		origin:  origin.New(cfg.origin),
		member:  members,
		replica: replica.New(cfg.replica),
		phase:   fencing,
		bootID:  cfg.bootID,
		fenceAt: now,
		pending: make(map[txlog.TxID]*pending),
	}
	for _, id := range cfg.members {
		c.met(id)
	}
	return c
}

func (c *core) send(m message.Message, to ...fabric.Addr) {
	if len(to) == 1 && to[0] == headAddr() {
		m, to = c.toHead(m)
	}
	if len(to) > 0 {
		c.out = append(c.out, envelope{to: to, msg: m})
	}
}

// receive takes a message in. The caller calls settle before it waits for more.
func (c *core) receive(from fabric.Addr, m message.Message, now time.Duration) {
	switch from.Kind {
	case fabric.KindNode:
		c.fromPeer(txlog.NodeID(from.ID), m, now)
	case fabric.KindHead:
		c.fromHead(m, now)
	case fabric.KindStorage:
		c.fromStorage(message.StorageID(from.ID), m, now)
	default: // clients have nothing to say to a core, supervisors only what follows
	}
	if r, ok := m.(message.Release); ok {
		c.released(from, r)
	}
	c.drain(now)
}

// released takes in that a life of a peer has ended. That is a fact only from the
// one who saw the process end: a node that merely does not answer may live, and
// read, whatever others think of it (hole 8).
func (c *core) released(from fabric.Addr, r message.Release) {
	supervisor := fabric.Addr{Kind: fabric.KindSupervisor, ID: uint16(r.Node)}
	if from == supervisor || c.cfg.mutants.Has(mutant.ReleaseFromAnybody) {
		c.member.Released(r.Node, r.Inc)
	}
}

// askSupervisors makes up for the Releases that came before this life, or were lost.
func (c *core) askSupervisors() {
	if c.cfg.ended == nil {
		return
	}
	for _, peer := range c.peers {
		c.member.Released(txlog.NodeID(peer.ID), c.cfg.ended(txlog.NodeID(peer.ID)))
	}
}

func (c *core) fromPeer(from txlog.NodeID, m message.Message, now time.Duration) {
	c.member.Heard(from, now)
	switch m := m.(type) {
	case message.Propose:
		if m.TxID.Origin == from && !c.aborts.has(m.TxID) {
			c.answer(m, now)
		}
	case message.Vote:
		if m.Voter == from {
			c.carryOut(c.origin.Vote(m, now), now)
		}
	case message.Abort:
		if m.TxID.Origin == from { // only the origin's own word frees keys
			c.certify.Abort(m.TxID)
			c.forgetEarly(m.TxID)
			c.aborts.add(m.TxID)
		}
	case message.Committed:
		c.offer(m.LSN, m.Record, m.Holders, m.AllHolders, now)
	case message.Applied:
		if m.Node == from {
			c.member.PeerApplied(m)
			c.replica.Reach(m.LSN, now)
		}
	default: // not for a node to hear from another
	}
}

func (c *core) fromStorage(from message.StorageID, m message.Message, now time.Duration) {
	switch m := m.(type) {
	case message.LeaseGrant:
		if m.Storage == from {
			c.member.Grant(m, now)
			c.replica.Reach(c.member.Tail(), now)
		}
	case message.Forward:
		c.member.Forwarded(m, now)
		if m.Applied.LSN > c.replica.Target() { // the record itself won't come from that peer
			c.replica.Follow(m.Applied.LSN, now)
		}
	default: // not for a node to hear from a storage node
	}
}

// detour sends this node's Applied by way of the storage to the peers that need it.
func (c *core) detour(now time.Duration, probe bool) {
	if c.member.Bypassed(now) { // the head answers as soon as there is a record
		next := c.replica.Poll()
		next.Wait = true
		c.send(next, headAddr())
	}
	for _, f := range c.member.Detours(now, probe) {
		for _, id := range c.cfg.storage {
			c.send(f, storageAddr(id))
		}
	}
}

func (c *core) fromHead(m message.Message, now time.Duration) {
	c.reign.heardAt = now
	switch m := m.(type) {
	case message.Decided:
		c.certify.Decided(m)
		c.carryOut(c.origin.Decided(m), now)
		c.replica.Reach(m.LSN, now)
	case message.FenceReply:
		c.fenced(m, now)
	case message.FetchReply:
		c.replica.Fetched(m, now)
	case message.Checkpoint:
		c.checkpointed(m, now)
	default:
		c.notice(m, now)
	}
}

// answer votes on a peer's proposal. A node that has not followed the log to its
// own fence knows too little to vote, and keeps silent (rule 4). So does one whose
// cache has failed: it would keep every reservation for ever.
func (c *core) answer(p message.Propose, now time.Duration) {
	if c.failed != nil || !c.isMember() {
		return
	}
	if c.phase != serving && !c.cfg.mutants.Has(mutant.VoteBeforeRebuilt) {
		return
	}
	if p.After > c.member.Applied() && !c.cfg.mutants.Has(mutant.VoteBeforeParts) {
		return // it will be asked again
	}
	v := c.vote(p, now)
	if v.Reason == message.RejectReserved && c.lagsBehind(p, v.Key) {
		// The holder may have committed before the transaction began.
		c.forgetEarly(p.TxID)
		c.early = append(c.early, p)
		return
	}
	c.send(v, nodeAddr(p.TxID.Origin))
}

// answerEarly votes on the proposals that came before the records which they had seen.
func (c *core) answerEarly(now time.Duration) {
	early := c.early
	c.early = nil
	for _, p := range early {
		c.answer(p, now)
	}
}

func (c *core) forgetEarly(txid txlog.TxID) {
	c.early = slices.DeleteFunc(c.early, func(p message.Propose) bool { return p.TxID == txid })
}

// lagsBehind reports whether a transaction has seen a later state of a key than this node has.
func (c *core) lagsBehind(p message.Propose, key txlog.Key) bool {
	return slices.ContainsFunc(p.Keys, func(k txlog.KeyRef) bool { return k.Base > c.member.Applied() && k.Key == key })
}

func (c *core) vote(p message.Propose, now time.Duration) message.Vote {
	v := c.certify.Propose(p, now)
	if v.Accept {
		c.tally.VotesFor++
	} else {
		c.tally.VotesAgainst++
	}
	return message.Vote{
		TxID: p.TxID, Voter: c.cfg.self, Inc: c.inc, ConfigEpoch: c.cfg.epoch,
		Accept: v.Accept, Reason: v.Reason, Key: v.Key, Winner: v.Winner, WinnerLSN: v.WinnerLSN,
	}
}

// snapshot gives the LSN that a statement arriving at now may read at (rule 1):
// first the lease is checked against the clock, then the applied LSN is read.
func (c *core) snapshot(now time.Duration) (txlog.LSN, bool) {
	if !c.cfg.eventual && now >= c.leaseUntil() {
		return 0, false
	}
	return c.member.Applied(), c.phase == serving && c.failed == nil
}

// leaseUntil is when the right to take snapshots ends.
func (c *core) leaseUntil() time.Duration {
	if c.phase != serving || c.failed != nil {
		return 0
	}
	return c.member.LeaseUntil()
}
