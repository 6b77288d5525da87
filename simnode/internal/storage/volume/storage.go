package volume

import (
	"cmp"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/quorum/mutant"
)

// Durable is what a storage node keeps when it stops. The zero value is a storage
// node of a new volume. It belongs to the StorageNode made with it until that one
// is thrown away.
type Durable struct {
	Log
	Boots    uint32
	Promised message.Epoch
	Volume   message.Epoch

	// TailEpoch and Round say which head told Tail, the end of the log, and when. Were Tail
	// lost, three restarted storage nodes could grant a lease below a durable record.
	TailEpoch, Round message.Epoch
	Tail             txlog.LSN

	// Ended is the newest incarnation of each node that was released.
	Ended map[txlog.NodeID]txlog.Incarnation
	// Refilling says that it takes the place of one whose data is lost (rule 24).
	Refilling bool
}

// Replacement returns the empty disk that takes the place of d. volume must be higher than that
// of every replacement before, of any storage node.
func (d *Durable) Replacement(volume message.Epoch) Durable {
	return Durable{Boots: d.Boots, Volume: volume, Refilling: true}
}

// StorageNode keeps one of six copies of the log and grants read leases (rules
// 12, 13 and 18). It has no timer: the heads' heartbeats make it repeat its requests.
// It is pure and not safe for concurrent use. Stopping one means throwing it away and
// making a new one of its Durable.
type StorageNode struct {
	outbox
	id      message.StorageID
	mutants mutant.Set
	durable *Durable
	leases  leaseTable
	refill  gathering

	ledAt, askedAt time.Duration // see message.Standing
	vdl            txlog.LSN     // of the last Pulse
	turn           int           // of the peer that is asked for a gap
}

// NewStorageNode starts storage node id at the time now. If it ran before, its
// leases are lost: until the last of them has ended it names every node a holder.
func NewStorageNode(cfg Config, id message.StorageID, d *Durable, now time.Duration) *StorageNode {
	d.Boots++
	d.use(cfg.withDefaults())
	if d.Ended == nil {
		d.Ended = map[txlog.NodeID]txlog.Incarnation{}
	}
	d.Refilling = d.Refilling && !cfg.Mutants.Has(mutant.NoRefill)
	s := &StorageNode{
		id: id, mutants: cfg.Mutants, durable: d, leases: newLeaseTable(d.Boots), refill: gathering{log: &d.Log},
		ledAt: now, askedAt: now - silence,
	}
	s.leases.newestOnly = s.mutants.Has(mutant.NewestGrant)
	if d.Boots > 1 && !s.mutants.Has(mutant.RestartForgets) {
		s.leases.unknownUntil = now + LeaseWait
	}
	return s
}

// Step takes a message in and gives those to send. The slice is valid until the
// next call. Messages that a storage node has no use for are ignored.
func (s *StorageNode) Step(now time.Duration, from Party, m message.Message) []Output {
	s.begin()
	if s.durable.Refilling {
		s.refilling(now, from, m)
		return s.out
	}
	switch m := m.(type) {
	case message.Accept:
		s.accept(now, from, &m, encode(m))
	case message.Pulse:
		s.pulse(now, from, m)
	case message.Prepare:
		s.prepare(now, from, m)
	case message.Fill:
		s.durable.fill(&s.outbox, now, from, m.From)
	case message.Filled, message.Checkpoint:
		s.filled(from, m)
	case message.LeaseRequest:
		s.lease(now, from, &m)
	case message.Release:
		s.end(m)
	case message.Forward:
		if m.To != 0 && from == NodeParty(m.Applied.Node) {
			s.send(m, NodeParty(m.To))
		}
	}
	return s.out
}

// StepAccept is Step for an Accept of which the caller has the bytes, so that its outline will do.
// The storage node keeps encoded, which must not be changed.
func (s *StorageNode) StepAccept(now time.Duration, from Party, m *message.Accept, encoded message.Slot) []Output {
	s.begin()
	if !s.durable.Refilling {
		s.accept(now, from, m, encoded)
	}
	return s.out
}

// accept is rules 13 and 18. A head below the promise gets no answer.
func (s *StorageNode) accept(now time.Duration, from Party, m *message.Accept, encoded message.Slot) {
	d := s.durable
	if m.LSN == 0 || m.Tail < m.LSN || !s.obey(m.Epoch, m.Round, m.Volume, m.Tail) {
		return
	}
	d.put(m, encoded)
	d.settle(m.Epoch, m.VDL)
	d.compact()
	holders, all := s.leases.holders(now, m.LSN)
	s.send(message.Accepted{
		Storage: s.id, Epoch: m.Epoch, Round: m.Round, Volume: d.Volume, LSN: m.LSN, Holders: holders, AllHolders: all,
	}, from)
}

// obey takes in what a head says of itself, unless a later head or round has spoken.
func (s *StorageNode) obey(epoch, round, volume message.Epoch, tail txlog.LSN) bool {
	d := s.durable
	if epoch == 0 || epoch < d.Promised && !s.mutants.Has(mutant.NoPromise) || epoch == d.TailEpoch && round < d.Round {
		return false
	}
	d.Promised, d.Volume = max(d.Promised, epoch), max(d.Volume, volume)
	d.takeTail(epoch, round, tail)
	return true
}

// takeTail keeps the highest tail of the latest epoch and round.
func (d *Durable) takeTail(epoch, round message.Epoch, tail txlog.LSN) {
	if cmp.Or(cmp.Compare(epoch, d.TailEpoch), cmp.Compare(round, d.Round), cmp.Compare(tail, d.Tail)) > 0 {
		d.TailEpoch, d.Round, d.Tail = epoch, round, tail
	}
}

// pulse answers a heartbeat. A record that was durable one heartbeat ago is not on its way any
// more, so it is fetched from one peer after the other, and last from the head (rule 30).
func (s *StorageNode) pulse(now time.Duration, from Party, m message.Pulse) {
	d := s.durable
	if s.obey(m.Epoch, m.Round, m.Volume, m.Tail) {
		if !m.Stalled {
			s.ledAt = now
		}
		d.settle(m.Epoch, m.VDL)
		d.compact()
		if d.Settled() < s.vdl {
			sources := append((allStorage &^ Only(s.id)).parties(), from)
			s.send(message.Fill{From: d.Settled()}, sources[s.turn%len(sources)])
			s.turn++
		}
		s.vdl = max(s.vdl, m.VDL)
	}
	s.send(s.standing(now), from)
}

func (s *StorageNode) standing(now time.Duration) message.Standing {
	return message.Standing{
		Storage: s.id, Promised: s.durable.Promised, Volume: s.durable.Volume,
		Led: now < s.ledAt+silence, Asked: now < s.askedAt+2*beat,
	}
}

func (s *StorageNode) filled(from Party, m message.Message) {
	d := s.durable
	if d.filled(m) && d.Settled() < s.vdl {
		s.send(message.Fill{From: d.Settled()}, from)
	}
	d.compact()
}

// prepare promises an epoch. Only a new promise counts as a sign of life: a candidate that
// hears nothing repeats its request for ever.
func (s *StorageNode) prepare(now time.Duration, from Party, m message.Prepare) {
	d := s.durable
	if m.Epoch > d.Promised {
		d.Promised, s.ledAt = m.Epoch, now
	}
	d.Volume = max(d.Volume, m.Volume)
	s.send(message.Promise{
		Storage: s.id, Promised: d.Promised, Volume: d.Volume, TailEpoch: d.TailEpoch, Round: d.Round,
		Tail: d.Tail, Settled: d.Settled(), Slots: d.unsettled(),
	}, from)
}

// refilling is rule 24: the storage node promises, accepts and grants nothing before it has
// read three others that know of its volume epoch.
func (s *StorageNode) refilling(now time.Duration, from Party, m message.Message) {
	d := s.durable
	switch m := m.(type) {
	case message.Pulse, message.Prepare:
		if from.Storage == 0 {
			s.refill.fetching = false
			s.send(message.Prepare{Volume: d.Volume}, (allStorage &^ Only(s.id)).parties()...)
		}
	case message.Promise:
		if m.Volume >= d.Volume {
			d.Promised = max(d.Promised, m.Promised)
			d.takeTail(m.TailEpoch, m.Round, m.Tail)
			s.refill.promise(&s.outbox, &m)
		}
	case message.Filled, message.Checkpoint:
		s.refill.filled(&s.outbox, from.Storage, m)
	case message.Release:
		s.end(m)
	}
	if s.refill.read() >= ReadQuorum {
		d.Refilling = false
		s.send(s.standing(now), headsBut(message.Heads)...)
	}
}

// lease is rule 12. A refusal names the nonce to echo, so a node that was not
// granted because our answers had been lost is granted one heartbeat later.
func (s *StorageNode) lease(now time.Duration, from Party, m *message.LeaseRequest) {
	if m.Node == 0 {
		return
	}
	d := s.durable
	g := message.LeaseGrant{Storage: s.id, ReqID: m.ReqID, Tail: d.Tail}
	if s.mutants.Has(mutant.GrantWithoutTail) {
		g.Tail = 0
	}
	// Incarnation 0 has not been fenced yet, so it may not read either. Only a durable fence
	// ends a life here: a takeover may drop another.
	if m.Inc <= d.Ended[m.Node] || m.Inc < max(d.lives[m.Node], s.leases.incarnation(m.Node)) {
		g.Refused = true
	} else if g.Nonce, g.Refused = s.leases.request(now, m, g.Tail); !g.Refused {
		s.askedAt = now
	}
	s.send(g, from)
}

// end takes in that a process is gone, and so are its leases.
func (s *StorageNode) end(m message.Release) {
	s.durable.Ended[m.Node] = max(s.durable.Ended[m.Node], m.Inc)
	s.leases.release(m.Node, m.Inc)
}
