package service

import (
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/storage/volume"
	"github.com/anywriter/anywriter/simnode/internal/world/clock"
	"github.com/anywriter/anywriter/simnode/internal/world/evlog"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// head runs one process that can be the volume's head: messages are decoded where the fabric
// delivers them, and acted on in a goroutine of its own, which takes all that is queued at once.
type head struct {
	v      *Volume
	id     uint8
	addr   fabric.Addr
	duty   *clock.Duty
	detach func()

	alarm   *clock.Alarm // where run waits
	asks    chan func()  // capacity 1
	closing atomic.Bool
	done    chan struct{}

	// run's own:
	encoder        message.Encoder
	machine        *volume.Candidate // nil while killed
	used           message.Epoch     // used is what the head keeps on disk
	kills, freezes int               // faults in force
	leads          message.Epoch     // as last published; 0 for a standby
	status         atomic.Pointer[HeadStatus]

	mu          sync.Mutex
	queue       []delivery
	queuedBytes int
}

type delivery struct {
	from fabric.Addr
	msg  message.Message
}

// HeadStatus is how a head stands at one moment.
type HeadStatus struct {
	Killed, Frozen bool
	// Leads is the epoch in which it takes itself for the head; 0 if it stands by.
	Leads message.Epoch
}

func startHead(v *Volume, id uint8) *head {
	h := &head{
		v: v, id: id, addr: addrOf(volume.Party{Head: id}), duty: v.cfg.Clock.Duty(),
		alarm: clock.NewAlarm(), asks: make(chan func(), 1), done: make(chan struct{}),
	}
	h.machine = volume.NewCandidate(v.shared, id, &h.used, v.now())
	h.publish()
	h.detach = v.cfg.Fabric.AttachShared(h.addr, h.receive)
	// Ends when close sets closing.
	go h.run()
	return h
}

// receive drops what is not a message: a sender's bug must not stop the storage.
func (h *head) receive(from fabric.Addr, payload, attachment []byte) {
	m, err := message.DecodeShared(payload, attachment)
	if err != nil {
		return
	}
	h.mu.Lock()
	if !fabric.Overflows(len(h.queue), h.queuedBytes) {
		h.queue, h.queuedBytes = append(h.queue, delivery{from, m}), h.queuedBytes+len(payload)+len(attachment)
		h.duty.Arrive()
	}
	h.mu.Unlock()
	h.alarm.Wake()
}

func (h *head) run() {
	defer close(h.done)
	defer h.duty.Close()
	h.alarm.Reset(0)
	defer h.alarm.Stop()
	var batch []delivery
	armed := time.Duration(0) // when the alarm fires
	for {
		if h.alarm.Wait() {
			armed = never
		}
		if h.closing.Load() {
			return
		}
		select {
		case ask := <-h.asks:
			ask()
		default:
		}
		if h.kills+h.freezes > 0 {
			continue
		}
		batch = h.work(batch)
		next := h.machine.Next()
		h.duty.Next(h.v.start.Add(next))
		if next < armed {
			armed = next
			h.alarm.Reset(h.v.cfg.Clock.Sleep(next - h.v.now()))
		}
	}
}

// never is a time that no volume lives to see.
const never = time.Duration(1<<63 - 1)

// work does what is queued and what is due; it gives batch back to be used again.
func (h *head) work(batch []delivery) []delivery {
	h.mu.Lock()
	batch, h.queue, h.queuedBytes = h.queue, batch[:0], 0
	h.duty.Take()
	h.mu.Unlock()
	now := h.v.now()
	// After the batch is taken: a write that follows StopStorage must find it known.
	h.send(h.machine.SetStopped(now, volume.StorageSet(h.v.stopped.Load())))
	for i := range batch {
		h.send(h.machine.Step(now, partyOf(batch[i].from), batch[i].msg))
	}
	h.send(h.machine.Tick(now))
	clear(batch)
	return batch
}

// send publishes first, so that Volume.VDL covers whatever a client is told.
func (h *head) send(out []volume.Output) {
	m := h.machine.Head()
	if m == nil && h.leads != 0 || m != nil && m.Epoch() != h.leads {
		h.publish()
	}
	if m != nil {
		h.v.facts.learn(m)
	}
	h.v.send(h.addr, &h.encoder, out)
}

// publish lets Heads see the role and the faults, and records a change of role.
func (h *head) publish() {
	was := h.leads
	h.leads = 0
	if h.machine != nil && h.machine.Head() != nil {
		h.leads = h.machine.Head().Epoch()
	}
	h.status.Store(&HeadStatus{Killed: h.kills > 0, Frozen: h.freezes > 0, Leads: h.leads})
	switch {
	case h.leads > max(was, 1):
		h.record("takeover", evlog.F("epoch", h.leads), evlog.F("lsn", h.machine.Head().State().Length()))
	case h.leads < was && h.machine != nil:
		h.record("step-down", evlog.F("epoch", was))
	}
}

// record counts heads from 1, as users do.
func (h *head) record(kind string, fields ...evlog.Field) {
	h.v.cfg.Log.Add(fmt.Sprint("head/", h.id+1), kind, "", fields...)
}

// ask runs f where it may use the machine, unless the head is closed.
func (h *head) ask(f func()) {
	finished := make(chan struct{})
	select {
	case h.asks <- func() { f(); close(finished) }:
		h.alarm.Wake()
	case <-h.done:
	}
	select {
	case <-finished:
	case <-h.done:
	}
}

// fault changes the numbers of kills and freezes that are in force.
func (h *head) fault(kind string, kills, freezes int) {
	h.ask(func() {
		h.kills, h.freezes = h.kills+kills, h.freezes+freezes
		if h.kills > 0 || h.machine == nil { // a process begins and ends with an empty queue
			h.mu.Lock()
			h.machine, h.queue = nil, nil
			h.duty.Take()
			h.mu.Unlock()
		}
		if h.kills == 0 && h.machine == nil {
			h.machine = volume.NewCandidate(h.v.shared, h.id, &h.used, h.v.now())
		}
		h.duty.Suspend(h.kills+h.freezes > 0)
		h.record(kind)
		h.publish()
	})
}

func (h *head) close() {
	h.detach()
	h.closing.Store(true)
	h.alarm.Wake()
	<-h.done
}

// Heads returns how the heads stand, head 0 first.
func (v *Volume) Heads() []HeadStatus {
	list := make([]HeadStatus, len(v.heads))
	for i, h := range v.heads {
		list[i] = *h.status.Load()
	}
	return list
}

// Leader returns the head that has taken over last, whether or not it still runs.
func (v *Volume) Leader() uint8 { return message.Epoch(max(v.facts.epoch.Load(), 1)).Head() }

// KillHead ends the process of a head, which must exist. restart starts another, as a standby,
// and may be called once.
func (v *Volume) KillHead(id uint8) (restart func()) {
	h := v.heads[id]
	h.fault("kill", 1, 0)
	up := v.cfg.Fabric.Down(h.addr)
	return func() {
		up()
		h.fault("restart", -1, 0)
	}
}

// FreezeHead stops the process of a head, which must exist. thaw lets it go on with all the
// messages that have waited, and may be called once.
func (v *Volume) FreezeHead(id uint8) (thaw func()) {
	h := v.heads[id]
	h.fault("freeze", 0, 1)
	flow := v.cfg.Fabric.Freeze(h.addr)
	return func() {
		h.fault("thaw", 0, -1)
		flow()
	}
}
