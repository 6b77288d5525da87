package notify

import (
	"encoding/binary"
	"slices"
	"strings"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// Table stands in txlog.Write.Table for a notification. No table has this OID.
const Table = txlog.Notice

// queueBytes bounds what a listener has not taken. PostgreSQL's queue is on disk and has 8 GB.
const queueBytes = 256 << 20

// Notification is what NOTIFY sends.
type Notification struct {
	Channel, Payload string
	Database         uint32 // whose listeners hear it
	PID              uint32 // of the session that sent it
	LSN              txlog.LSN
}

// Write gives the form that a commit record carries.
func (n Notification) Write() txlog.Write {
	return txlog.Write{
		Table: Table, Key: txlog.Key(n.Channel),
		Row: append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, n.PID), n.Database), n.Payload...),
	}
}

func (n Notification) size() int { return 48 + len(n.Channel) + len(n.Payload) }

// read is the inverse of Write.
func read(lsn txlog.LSN, w *txlog.Write) (Notification, bool) {
	if w.Table != Table || len(w.Row) < 8 {
		return Notification{}, false
	}
	return Notification{
		Channel: strings.Clone(string(w.Key)), Payload: string(w.Row[8:]), LSN: lsn,
		PID: binary.BigEndian.Uint32(w.Row), Database: binary.BigEndian.Uint32(w.Row[4:]),
	}, true
}

// Hub has the listeners of one node. The zero value is ready; it is safe for concurrent use.
type Hub struct {
	mu        sync.Mutex
	listeners map[*Listener]struct{}
}

// Listener is one session that listens. It is safe for concurrent use.
type Listener struct {
	hub      *Hub
	database uint32
	// wake is called, under the hub's mutex, when something has come; it must not wait.
	wake func()

	// The hub's mutex guards these:
	channels []string
	queue    []Notification
	bytes    int  // of queue
	lost     bool // see Take
}

// Join adds a listener of a database, without channels; Leave ends it.
func (h *Hub) Join(database uint32, wake func()) *Listener {
	l := &Listener{hub: h, database: database, wake: wake}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.listeners == nil {
		h.listeners = map[*Listener]struct{}{}
	}
	h.listeners[l] = struct{}{}
	return l
}

// Deliver gives the notifications among a record's writes to those who listen. The record
// must have been applied.
func (h *Hub) Deliver(lsn txlog.LSN, writes []txlog.Write) {
	for i := range writes {
		if writes[i].Table == Table {
			h.deliver(lsn, writes[i:])
			return
		}
	}
}

func (h *Hub) deliver(lsn txlog.LSN, writes []txlog.Write) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.listeners) == 0 {
		return
	}
	list := make([]Notification, 0, len(writes))
	for i := range writes {
		if n, ok := read(lsn, &writes[i]); ok {
			list = append(list, n)
		}
	}
	for l := range h.listeners {
		l.offer(list)
	}
}

// offer queues the notifications that the listener wants; the hub's mutex is held.
func (l *Listener) offer(list []Notification) {
	before := len(l.queue)
	for _, n := range list {
		if !l.lost && n.Database == l.database && slices.Contains(l.channels, n.Channel) {
			l.queue, l.bytes = append(l.queue, n), l.bytes+n.size()
		}
	}
	if l.bytes > queueBytes {
		l.lose()
	} else if len(l.queue) > before {
		l.wake()
	}
}

func (l *Listener) lose() {
	l.queue, l.bytes, l.lost = nil, 0, true
	l.wake()
}

// Lose takes in that the node has skipped notifications: no listener can be served any more.
func (h *Hub) Lose() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for l := range h.listeners {
		l.lose()
	}
}

// Channels gives what the listener listens to, in the order of LISTEN.
func (l *Listener) Channels() []string {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	return slices.Clone(l.channels)
}

// Listen sets the channels.
func (l *Listener) Listen(channels []string) {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	l.channels = channels
}

// Take gives what has come since the last call. Once a notification is lost, the error is a FATAL
// 54000: a client that connects anew knows that it may have missed some.
func (l *Listener) Take() ([]Notification, error) {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	if l.lost {
		return nil, sqlerr.Fatal("54000", "too many notifications in the NOTIFY queue").
			WithDetail("The session or its node was too far behind, and has missed notifications.")
	}
	out := l.queue
	l.queue, l.bytes = nil, 0
	return out, nil
}

// Return gives back what Take gave last: it comes again with the next Take.
func (l *Listener) Return(list []Notification) {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	l.queue = append(list[:len(list):len(list)], l.queue...)
	for _, n := range list {
		l.bytes += n.size()
	}
}

// Leave ends the listener.
func (l *Listener) Leave() {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	delete(l.hub.listeners, l)
}
