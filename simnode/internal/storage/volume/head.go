package volume

import (
	"cmp"
	"slices"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
)

// fetchRecords bounds one FetchReply: some 100 KiB of small transactions.
const fetchRecords = 256

// Head is the sequencer of one epoch: it decides in which order records stand and
// which transactions are refused (rule 8), has them stored (rule 18) and answers
// when everything an answer rests on is durable (rule 19). It is pure and not
// safe for concurrent use.
type Head struct {
	outbox
	cfg                  *Config
	epoch, round, volume message.Epoch
	log                  *Log
	state                *State
	adopted              txlog.LSN // earlier heads may have answered up to here
	nodes                []Party   // that have had a life, or are members

	quorum  quorum
	answers fifo[answer] // in the order of their LSNs
	asked   map[question]bool
	parked  []parked // one for each node

	health   health
	declined map[txlog.NodeID]txlog.TxID // the highest of each origin
	resendAt time.Duration
}

// parked is a Fetch that waits for the next durable record.
type parked struct {
	from  Party
	fetch message.Fetch
}

// NewHead makes the head of a new log, in epoch 1.
func NewHead(cfg Config) *Head {
	log := new(Log)
	log.use(cfg.withDefaults())
	return newHead(log, 1, 0)
}

func newHead(log *Log, epoch, volume message.Epoch) *Head {
	h := &Head{
		cfg: log.cfg, epoch: epoch, volume: volume, log: log, state: log.state(),
		quorum:   newQuorum(log.Settled(), log.cfg.Mutants),
		asked:    map[question]bool{},
		health:   health{reachable: allStorage, parties: allStorage.parties()},
		declined: map[txlog.NodeID]txlog.TxID{},
	}
	h.meet()
	return h
}

// Epoch is the head's own.
func (h *Head) Epoch() message.Epoch { return h.epoch }

// State is the fold of the whole log, also of what is not durable yet. Read it only.
func (h *Head) State() *State { return h.state }

// Log is the head's copy of the log. Read it only.
func (h *Head) Log() *Log { return h.log }

// Nodes lists the members and every node that has had a life. Read it only.
func (h *Head) Nodes() []Party { return h.nodes }

// VDL is the volume's durable LSN: everything up to it is on four storage nodes.
func (h *Head) VDL() txlog.LSN { return h.quorum.vdl }

// Step takes a message in and gives those to send. The slice is valid until the
// next call. Messages that a head has no use for are ignored.
func (h *Head) Step(now time.Duration, from Party, m message.Message) []Output {
	h.begin()
	h.log.compact()
	if from.Node != 0 {
		h.health.followed, h.health.shunned = true, 0
	}
	switch m := m.(type) {
	case message.Append:
		h.append(now, from, &m)
	case message.Resolve:
		h.resolve(now, from, m.TxID)
	case message.FenceRequest:
		h.fence(now, from, m)
	case message.Reconfigure:
		h.reconfigure(now, from, m)
	case message.Follow:
		h.mark(now, from.Node, m)
	case message.Fetch:
		h.fetch(now, from, m)
	case message.Fill:
		h.log.fill(&h.outbox, now, from, m.From)
	case message.Accepted:
		h.accepted(now, &m)
	case message.Standing:
		h.standing(now, m)
	}
	return h.out
}

// append is rule 8: unless it is declined, the transaction is decided in the log.
func (h *Head) append(now time.Duration, from Party, m *message.Append) {
	r := &m.Record
	if !decides(r.Kind) || r.Kind == message.RecordTombstone || r.TxID.IsZero() {
		return
	}
	if m.Epoch != 0 && m.Epoch != h.epoch {
		h.send(message.Reign{Epoch: h.epoch}, from)
		return
	}
	q := question{from: from, tx: r.TxID}
	if h.asked[q] {
		return
	}
	if o, known := h.outcome(r.TxID); known {
		h.answerOutcome(q, o)
		return
	}
	if h.answerForgotten(q) {
		return
	}
	if h.health.stalled() {
		h.decline(from, m)
		return
	}
	if why := h.refusal(r); why != "" {
		lsn := h.write(now, message.Record{Kind: message.RecordTombstone, TxID: r.TxID})
		h.answer(answer{ask: q, decided: message.Decided{
			TxID: r.TxID, LSN: lsn, Kind: message.RecordTombstone, AllHolders: true, Why: why,
		}})
		return
	}
	if r.Kind == message.RecordSequence {
		r.First, _ = h.state.block(r.Sequence, r.First, r.Count)
	}
	lsn := h.write(now, *r)
	h.answer(answer{ask: q, holdersOf: lsn, decided: message.Decided{TxID: r.TxID, LSN: lsn, Kind: r.Kind, First: r.First}})
}

// outcome is State.Outcome, with the bugs of the mutants.
func (h *Head) outcome(id txlog.TxID) (message.Outcome, bool) {
	o, known := h.state.Outcome(id)
	if known && o.Kind == message.RecordTombstone && h.cfg.Mutants.Has(mutant.NoTombstoneCheck) ||
		o.Kind != message.RecordTombstone && h.cfg.Mutants.Has(mutant.DupAppend) {
		return o, false
	}
	return o, known
}

// refusal says why a new record may not enter the log; empty if it may.
func (h *Head) refusal(r *message.Record) string {
	if h.state.ended(r.TxID) && !h.cfg.Mutants.Has(mutant.NoLowWater) {
		return whyEnded(r.TxID)
	}
	if covers(h.declined[r.TxID.Origin], r.TxID) {
		return whyDeclined
	}
	if r.Kind == message.RecordSequence {
		if _, err := h.state.block(r.Sequence, r.First, r.Count); err != nil {
			return err.Error()
		}
		return ""
	}
	if r.Kind == message.RecordPart {
		if _, decided := h.state.Outcome(r.Of); decided || h.state.forgotten(r.Of) {
			return whyDecided
		}
		return ""
	}
	votes := h.state.countVotes(r.Votes, h.cfg.Mutants)
	if votes < h.state.majority() {
		return whyVotes(votes, len(r.Votes), h.state)
	}
	return ""
}

// resolve is rule 11: whatever is not in the log yet never will be.
func (h *Head) resolve(now time.Duration, from Party, id txlog.TxID) {
	q := question{from: from, tx: id}
	if id.IsZero() || h.asked[q] || h.answerForgotten(q) {
		return
	}
	o, known := h.state.Outcome(id)
	if !known && h.health.stalled() {
		return
	}
	if !known {
		lsn := h.write(now, message.Record{Kind: message.RecordTombstone, TxID: id})
		o = message.Outcome{TxID: id, LSN: lsn, Kind: message.RecordTombstone}
	}
	h.answerOutcome(q, o)
}

// fence is rules 15 and 16: compare and set. The same boot asking again gets the
// same answer; a late request of an earlier boot changes nothing.
func (h *Head) fence(now time.Duration, from Party, m message.FenceRequest) {
	q := question{from: from, bootID: m.BootID, expect: m.Expect}
	if m.Node == 0 || h.asked[q] || h.health.stalled() {
		return
	}
	if h.epoch > 1 { // a node that starts knows of no takeover
		h.send(message.Reign{Epoch: h.epoch}, from)
	}
	life := h.state.Life(m.Node)
	ours := life.Inc == m.Expect+1 && life.BootID == m.BootID
	if !ours && life.Inc == m.Expect {
		life = Life{Inc: m.Expect + 1, BootID: m.BootID}
		life.LSN = h.write(now, message.Record{
			Kind: message.RecordFence, Node: m.Node, Inc: life.Inc, BootID: life.BootID,
		})
		ours = true
		h.meet()
	}
	h.answer(answer{ask: q, msg: message.FenceReply{
		Node: m.Node, Inc: life.Inc, BootID: life.BootID, LSN: life.LSN, OK: ours,
	}})
}

// reconfigure is rule 17, a compare and set too: a late request must not undo a later change.
func (h *Head) reconfigure(now time.Duration, from Party, m message.Reconfigure) {
	q := question{from: from}
	if len(m.Members) == 0 || h.asked[q] || h.health.stalled() {
		return
	}
	if m.Expect == h.state.config {
		h.announce(now, message.Record{Kind: message.RecordConfig, ConfigEpoch: m.Expect + 1, Members: m.Members})
		h.meet()
	}
	h.answer(answer{ask: q, msg: message.Configured{Epoch: h.state.config, Members: h.state.Members()}})
}

// mark is rule 29: it forgets the outcomes that a node has learnt, half a segment at a time.
func (h *Head) mark(now time.Duration, node txlog.NodeID, m message.Follow) {
	if len(h.state.outcomes[node]) < h.cfg.Segment/2 || h.health.stalled() {
		return
	}
	if h.cfg.Mutants.Has(mutant.MarkUnheard) {
		m = message.Follow{Applied: h.state.length, Open: txlog.TxID{Origin: node, Inc: h.state.Life(node).Inc + 1}}
	}
	if id := h.state.learnt(node, m); !id.IsZero() {
		h.announce(now, message.Record{Kind: message.RecordMark, Node: node, Of: id})
	}
}

// fetch answers at once: up to the VDL nothing can change any more.
func (h *Head) fetch(now time.Duration, from Party, m message.Fetch) {
	hasOnlyBase := m.From == h.log.cfg.Base.LSN() // as after a restart, for which the checkpoint costs less than the records
	if m.From < h.log.cut || hasOnlyBase && h.log.checkpoint.LSN() > m.From {
		h.log.sendCheckpoint(&h.outbox, now, from)
		return
	}
	if m.Wait && m.From >= h.VDL() {
		h.parked = append(slices.DeleteFunc(h.parked, func(p parked) bool { return p.from == from }), parked{from, m})
		return
	}
	limit := int(min(cmp.Or(m.Limit, fetchRecords), fetchRecords))
	reply := message.FetchReply{From: m.From, VDL: h.VDL()}
	for lsn, size := m.From, 0; lsn < reply.VDL && len(reply.Records) < limit && size < fetchBytes; lsn++ {
		s := h.log.slot(lsn + 1)
		reply.Records, size = append(reply.Records, s.record()), size+s.accept.Size()
	}
	h.send(reply, from)
}

func (h *Head) accepted(now time.Duration, m *message.Accepted) {
	if m.Epoch != h.epoch || Only(m.Storage) == 0 {
		return
	}
	h.heard(now, m.Storage, m.Volume)
	stale := m.Round != h.round && !h.cfg.Mutants.Has(mutant.RoundKeepsAnswers) ||
		m.Volume != h.volume && !h.cfg.Mutants.Has(mutant.NoVolumeEpoch)
	if stale {
		return
	}
	before := h.VDL()
	h.quorum.accepted(m)
	h.log.settle(h.epoch, h.quorum.vdl)
	h.release()
	h.quorum.trim()
	if waiting := h.parked; h.VDL() > before {
		h.parked = nil
		for _, p := range waiting {
			h.fetch(now, p.from, p.fetch)
		}
	}
}

// write puts r at the end of the log and on its way to the storage nodes.
func (h *Head) write(now time.Duration, r message.Record) txlog.LSN {
	r.OrigEpoch, r.PrevOrigEpoch = h.epoch, h.state.epoch
	h.state.Apply(&r)
	h.replicate(now, &r)
	if h.state.length%txlog.LSN(h.cfg.Segment) == 0 {
		h.send(message.Reign{Epoch: h.epoch}, h.nodes...) // their answers allow marks, however little time passes
	}
	return h.state.length
}

// replicate sends the next record. The tail is the present one, which after a takeover is
// beyond the record: a grant that follows must name every record that may be durable.
func (h *Head) replicate(now time.Duration, r *message.Record) {
	h.quorum.tallies.push(tally{due: now + Retry})
	a := h.accept(h.quorum.length(), r)
	m := message.Message(a)
	encoded := encode(m)
	h.log.put(&a, encoded)
	h.sendEncoded(m, encoded, h.health.parties...)
}

func (h *Head) accept(lsn txlog.LSN, r *message.Record) message.Accept {
	return message.Accept{
		Epoch: h.epoch, Round: h.round, Volume: h.volume, LSN: lsn, Tail: h.state.length, VDL: h.VDL(), Record: *r,
	}
}

// Resend sends again what storage nodes have not answered. The slice is valid until the next call.
func (h *Head) Resend(now time.Duration) []Output {
	h.begin()
	h.resend(now)
	return h.out
}

func (h *Head) resend(now time.Duration) {
	h.resendAt = now + Retry/3 // so that an Accept is late by at most that
	if h.health.stalled() {
		return
	}
	for lsn := h.VDL() + 1; lsn <= h.quorum.length(); lsn++ {
		t := h.quorum.tally(lsn)
		if h.quorum.stored(lsn) || now < t.due {
			continue
		}
		t.due = now + Retry
		s := h.log.open[lsn]
		a := s.decode()
		if a.Round != h.round || a.Volume != h.volume {
			a = h.accept(lsn, &a.Record)
			s.accept = encode(a)
			h.log.open[lsn] = s
		}
		h.sendEncoded(a, s.accept, (h.health.reachable &^ t.accepted).parties()...)
	}
}

// meet brings the list of nodes up to date.
func (h *Head) meet() {
	h.nodes = nil
	for _, id := range h.state.Nodes() {
		h.nodes = append(h.nodes, NodeParty(id))
	}
}
