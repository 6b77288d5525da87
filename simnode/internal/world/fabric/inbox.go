package fabric

import (
	"sync"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/world/clock"
)

// envelope is a message on its way. A zero at means that it is there.
type envelope struct {
	from       Addr
	payload    []byte
	attachment []byte
	at         time.Time
	due        time.Time // when it arrives, by the cluster's clock
	seq        uint64    // order of equal arrivals
}

// inbox delivers the messages of one address, one at a time. Messages
// without delay pass through ready, the others wait in later: neither needs a
// goroutine or a timer of its own.
type inbox struct {
	recv   func(from Addr, payload, attachment []byte)
	news   chan struct{} // capacity 1: something changed
	done   chan struct{} // run has returned
	direct bool          // senders may call recv
	clock  *clock.Clock
	duty   *clock.Duty // of run

	mu      sync.Mutex
	ready   []envelope
	head    int        // of ready
	later   []envelope // heap by (at, seq)
	bytes   int        // of ready and later
	seq     uint64
	busy    bool // recv runs
	paused  bool
	stopped bool
}

// Bounds of a queue of messages. The protocol has far less under way, and repeats what is lost.
// A frozen receiver gets less room, like a process whose socket buffers fill.
const (
	queueMessages, queueBytes   = 1 << 17, 256 << 20
	frozenMessages, frozenBytes = 1 << 13, 8 << 20
)

// Overflows reports whether a queue of so many messages and bytes drops further ones.
func Overflows(messages, bytes int) bool { return messages >= queueMessages || bytes >= queueBytes }

// full reports whether the next message is lost; the mutex is held.
func (in *inbox) full() bool {
	messages := len(in.ready) - in.head + len(in.later)
	return Overflows(messages, in.bytes) || in.paused && (messages >= frozenMessages || in.bytes >= frozenBytes)
}

func (e *envelope) size() int { return len(e.payload) + len(e.attachment) }

func newInbox(recv func(Addr, []byte, []byte)) *inbox {
	return &inbox{recv: recv, news: make(chan struct{}, 1), done: make(chan struct{})}
}

// push takes a message in, or drops it; it never blocks.
func (in *inbox) push(env envelope) {
	in.mu.Lock()
	if in.stopped || in.full() {
		in.mu.Unlock()
		return
	}
	in.bytes += env.size()
	env.due = in.clock.Now()
	if env.at.IsZero() {
		in.ready = append(in.ready, env)
	} else {
		env.due = env.due.Add(in.clock.Of(time.Until(env.at)))
		in.seq++
		env.seq = in.seq
		in.later = heapPush(in.later, env)
	}
	if !in.busy {
		in.owe()
	}
	in.mu.Unlock()
	signal(in.news)
}

// owe tells the clock of the oldest message that waits; the mutex is held. While recv runs, the
// clock waits for that message, or for its sender.
func (in *inbox) owe() {
	ready, later := in.head < len(in.ready), len(in.later) > 0
	switch {
	case ready && (!later || in.ready[in.head].due.Before(in.later[0].due)):
		in.duty.Next(in.ready[in.head].due)
	case later:
		in.duty.Next(in.later[0].due)
	default:
		in.duty.Idle()
	}
}

// claim reports whether the caller may deliver a message itself. If so, it must.
func (in *inbox) claim() bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if !in.direct || in.busy || in.paused || in.due() {
		return false
	}
	in.busy = true
	return true
}

// due reports whether run has something to do; the mutex is held.
func (in *inbox) due() bool { return in.stopped || in.head < len(in.ready) || len(in.later) > 0 }

// deliver calls recv after claim or next.
func (in *inbox) deliver(from Addr, payload, attachment []byte) {
	in.recv(from, payload, attachment)
	in.mu.Lock()
	in.busy = false
	in.owe()
	due := in.due()
	in.mu.Unlock()
	if due {
		signal(in.news)
	}
}

func (in *inbox) setPaused(paused bool) {
	in.mu.Lock()
	changed := in.paused != paused
	in.paused = paused
	in.duty.Suspend(paused)
	in.mu.Unlock()
	if changed {
		signal(in.news)
	}
}

// clear drops everything that was not delivered yet.
func (in *inbox) clear() {
	in.mu.Lock()
	in.ready, in.head, in.later, in.bytes = nil, 0, nil, 0
	in.owe()
	in.mu.Unlock()
}

// stop ends run and waits until it has returned.
func (in *inbox) stop() {
	in.mu.Lock()
	in.stopped = true
	in.mu.Unlock()
	signal(in.news)
	<-in.done
}

func (in *inbox) run() {
	defer close(in.done)
	defer in.duty.Close()
	var timer *time.Timer
	for {
		env, what, wait := in.next()
		switch {
		case what == nextStop:
			return
		case what == nextMessage:
			in.deliver(env.from, env.payload, env.attachment)
		case wait == 0:
			<-in.news
		default:
			timer = in.sleep(timer, wait)
		}
	}
}

// sleep waits for news or for the next arrival, on a timer that is used again.
func (in *inbox) sleep(timer *time.Timer, wait time.Duration) *time.Timer {
	if timer == nil {
		timer = time.NewTimer(wait)
	} else {
		timer.Reset(wait)
	}
	defer timer.Stop()
	select {
	case <-in.news:
	case <-timer.C:
	}
	return timer
}

type nextKind uint8

const (
	nextNothing nextKind = iota
	nextMessage
	nextStop
)

// next gives the message to deliver now, or how long until one arrives (0:
// nothing is on its way).
func (in *inbox) next() (env envelope, what nextKind, wait time.Duration) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.busy {
		return env, nextNothing, 0
	}
	if in.stopped {
		return env, nextStop, 0
	}
	if in.paused {
		return env, nextNothing, 0
	}
	if len(in.later) > 0 {
		now := time.Now()
		for len(in.later) > 0 && !in.later[0].at.After(now) {
			in.later, env = heapPop(in.later)
			in.ready = append(in.ready, env)
		}
		if len(in.later) > 0 {
			wait = in.later[0].at.Sub(now)
		}
	}
	if in.head == len(in.ready) {
		return env, nextNothing, wait
	}
	env = in.ready[in.head]
	in.ready[in.head] = envelope{}
	in.head++
	in.bytes -= env.size()
	// Half of it delivered: move the rest down, so that a queue that never runs
	// empty doesn't grow for ever.
	if in.head*2 >= len(in.ready) {
		n := copy(in.ready, in.ready[in.head:])
		clear(in.ready[n:])
		in.ready, in.head = in.ready[:n], 0
	}
	in.busy = true
	return env, nextMessage, 0
}

// signal leaves a token in a channel of capacity 1 unless one is there.
func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

func earlier(a, b envelope) bool {
	return a.at.Before(b.at) || a.at.Equal(b.at) && a.seq < b.seq
}

// heapPush and heapPop are container/heap without its interface values, which
// would cost an allocation per message.
func heapPush(h []envelope, env envelope) []envelope {
	h = append(h, env)
	for i := len(h) - 1; i > 0; {
		parent := (i - 1) / 2
		if !earlier(h[i], h[parent]) {
			break
		}
		h[i], h[parent] = h[parent], h[i]
		i = parent
	}
	return h
}

func heapPop(h []envelope) ([]envelope, envelope) {
	top, last := h[0], len(h)-1
	h[0], h[last] = h[last], envelope{}
	h = h[:last]
	for i := 0; ; {
		child := 2*i + 1
		if child >= len(h) {
			break
		}
		if child+1 < len(h) && earlier(h[child+1], h[child]) {
			child++
		}
		if !earlier(h[child], h[i]) {
			break
		}
		h[i], h[child] = h[child], h[i]
		i = child
	}
	return h, top
}
