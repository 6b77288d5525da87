package service

import (
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/quorum/message"
	"github.com/anywriter/anywriter/simnode/internal/storage/volume"
	"github.com/anywriter/anywriter/simnode/internal/world/clock"
	"github.com/anywriter/anywriter/simnode/internal/world/fabric"
)

// tick is how often storage nodes that have not answered are looked at: a third
// of the protocol's append retry, so that an Accept is late by at most that.
const tick = 20 * time.Millisecond

// head runs the volume's head: messages are decoded where the fabric delivers them, and
// acted on in a goroutine of the head's own, which takes all that is queued at once.
type head struct {
	fabric *fabric.Fabric
	clock  *clock.Clock
	duty   *clock.Duty
	start  time.Time
	detach func()

	news    chan struct{} // capacity 1
	asks    chan func(*volume.Head)
	closing chan struct{}
	done    chan struct{}

	machine *volume.Head // run's; when done is closed anyone's, to read

	mu    sync.Mutex
	queue []delivery
}

type delivery struct {
	from fabric.Addr
	msg  message.Message
}

func startHead(cfg Config, start time.Time) *head {
	h := &head{
		fabric:  cfg.Fabric,
		clock:   cfg.Clock,
		duty:    cfg.Clock.Duty(),
		start:   start,
		news:    make(chan struct{}, 1),
		asks:    make(chan func(*volume.Head)),
		closing: make(chan struct{}),
		done:    make(chan struct{}),
		machine: volume.NewHead(volume.HeadConfig{Members: cfg.Members, Mutants: cfg.Mutants}),
	}
	// Ends when close closes closing.
	go h.run()
	h.detach = cfg.Fabric.AttachDirect(HeadAddr(), h.receive)
	return h
}

// receive drops what is not a message: a sender's bug must not stop the storage.
func (h *head) receive(from fabric.Addr, payload []byte) {
	m, err := message.Decode(payload)
	if err != nil {
		return
	}
	h.mu.Lock()
	h.queue = append(h.queue, delivery{from, m})
	h.duty.Arrive()
	h.mu.Unlock()
	select {
	case h.news <- struct{}{}:
	default:
	}
}

func (h *head) run() {
	defer close(h.done)
	defer h.duty.Close()
	timer := time.NewTimer(tick)
	defer timer.Stop()
	var batch []delivery
	for {
		// Without anything to repeat there is no tick, so that an idle volume
		// costs nothing in virtual time.
		var due <-chan time.Time
		if !h.machine.Idle() {
			due = timer.C
		}
		select {
		case <-h.news:
			batch = h.work(batch)
		case <-due:
			timer.Reset(tick)
			h.send(h.machine.Tick(h.clock.Since(h.start)))
		case ask := <-h.asks:
			ask(h.machine)
		case <-h.closing:
			return
		}
	}
}

// work does what is queued; it gives batch back to be used again.
func (h *head) work(batch []delivery) []delivery {
	h.mu.Lock()
	batch, h.queue = h.queue, batch[:0]
	h.duty.Take()
	h.mu.Unlock()
	now := h.clock.Since(h.start)
	for i := range batch {
		h.send(h.machine.Step(now, partyOf(batch[i].from), batch[i].msg))
	}
	h.duty.Idle()
	clear(batch)
	return batch
}

func (h *head) send(out []volume.Output) {
	for _, o := range out {
		payload := message.Encode(o.Msg)
		for _, to := range o.To {
			h.fabric.Send(HeadAddr(), addrOf(to), payload)
		}
	}
}

// ask runs f, which only reads, where it may look at the machine; after close
// too.
func (h *head) ask(f func(*volume.Head)) {
	finished := make(chan struct{})
	select {
	case h.asks <- func(m *volume.Head) { f(m); close(finished) }:
		<-finished
	case <-h.done:
		f(h.machine) // nobody changes it any more
	}
}

func (h *head) close() {
	h.detach()
	close(h.closing)
	<-h.done
}
