package notify

import (
	"encoding/binary"
	"slices"
	"sync"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
)

// Table stands in txlog.Write.Table for a notification. No table has this OID.
const Table = ^uint32(0)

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

// read is the inverse of Write.
func read(lsn txlog.LSN, w *txlog.Write) (Notification, bool) {
	if w.Table != Table || len(w.Row) < 8 {
		return Notification{}, false
	}
	return Notification{
		Channel: string(w.Key), Payload: string(w.Row[8:]), LSN: lsn,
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
	for l := range h.listeners {
		before := len(l.queue)
		for i := range writes {
			if n, ok := read(lsn, &writes[i]); ok && n.Database == l.database && slices.Contains(l.channels, n.Channel) {
				l.queue = append(l.queue, n)
			}
		}
		if len(l.queue) > before {
			l.wake()
		}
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

// Take gives what has come since the last call.
func (l *Listener) Take() []Notification {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	out := l.queue
	l.queue = nil
	return out
}

// Return gives back what Take gave last: it comes again with the next Take.
func (l *Listener) Return(list []Notification) {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	l.queue = append(list[:len(list):len(list)], l.queue...)
}

// Leave ends the listener.
func (l *Listener) Leave() {
	l.hub.mu.Lock()
	defer l.hub.mu.Unlock()
	delete(l.hub.listeners, l)
}
