package advisory

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	locks "github.com/anywriter/anywriter/simnode/internal/cache/lock"
)

// TableOID is the table that the rows of locks name. It isn't in the catalog, whose own OIDs end at 3.
const TableOID uint32 = 4

// mode is how a session holds a lock.
type mode = locks.Mode

// The kinds of keys, and where a key has its kind.
const (
	kindSingle = iota
	kindPair
	kindRelation
	kindWaiters // followed by the key of a lock

	kindAt = 8
)

// keyOf begins a key.
func keyOf(kind byte) []byte {
	return append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, TableOID), TableOID), kind)
}

// holder is a session that holds a lock, wherever it is.
type holder struct {
	node    txlog.NodeID
	inc     txlog.Incarnation
	session uint64 // numbered in this life of the node
	mode    mode
}

// Config is what a table needs of its node. All fields are required.
type Config struct {
	// Commit writes a row if nothing else was written to its key after base. A nil row
	// deletes it. The error is a *sqlerr.Error: 40001 if it wasn't written, 40003 if it may
	// have been.
	Commit func(ctx context.Context, key txlog.Key, base txlog.LSN, row []byte) error
	// Certify commits the use of a key and writes nothing. Its errors are those of Commit.
	Certify func(ctx context.Context, key txlog.KeyRef) error
	// Applied is how far the log was applied, to this table among others.
	Applied func() txlog.LSN
	// Self says which life of which node this is.
	Self func() (txlog.NodeID, txlog.Incarnation)
	// Done is closed when the node ends.
	Done <-chan struct{}
}

// Table is the locks of the cluster as one node knows them. It is safe for concurrent use.
// Make it with New; Close waits for what it still releases.
type Table struct {
	cfg       Config
	releasing sync.WaitGroup
	relations atomic.Int32 // how many locks of tables have holders

	mu       sync.Mutex
	closed   bool                               // guarded by mu: nothing begins in the background any more
	locks    map[txlog.Key]*lock                // guarded by mu
	ended    map[txlog.NodeID]txlog.Incarnation // guarded by mu: lives that are over
	sessions map[uint64]*Session                // guarded by mu: by number
	last     uint64                             // guarded by mu: number of the newest session
}

// lock is one key. It is forgotten when nobody holds it or waits for it.
type lock struct {
	holders []holder
	queue   []*waiter // of this node
	// turn has room for one of this node's sessions, which may write the row.
	turn chan struct{}
	// users counts those who have the lock in hand beside the queue.
	users int
	// counted says that Table.relations includes it.
	counted bool
}

// waiter is a session of this node that waits for a lock.
type waiter struct {
	session *Session
	key     txlog.Key
	mode    mode
	// look gets a value when there may be something new; it has room for one.
	look chan struct{}
}

// New makes an empty table.
func New(cfg Config) *Table {
	return &Table{
		cfg: cfg, locks: map[txlog.Key]*lock{}, ended: map[txlog.NodeID]txlog.Incarnation{}, sessions: map[uint64]*Session{},
	}
}

// Close returns when nothing is being released any more. The node has ended before, so that
// whatever a session gives back later is free already.
func (t *Table) Close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.releasing.Wait()
}

// background runs f, which ends when the node does, and closes the result after it.
func (t *Table) background(f func()) <-chan struct{} {
	done := make(chan struct{})
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		close(done)
		return done
	}
	// Ends with f.
	t.releasing.Go(func() {
		defer close(done)
		f()
	})
	return done
}

// Apply takes the row of a lock from the log.
func (t *Table) Apply(w *txlog.Write) {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.lock(w.Key)
	l.holders = decode(w.Row)
	t.changed(w.Key, l)
}

// Ended takes in that the lives of a node up to inc are over: they hold nothing any more.
func (t *Table) Ended(node txlog.NodeID, inc txlog.Incarnation) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if inc <= t.ended[node] {
		return
	}
	t.ended[node] = inc
	for key, l := range t.locks {
		t.changed(key, l)
	}
}

// lock finds or makes a lock; mu is held.
func (t *Table) lock(key txlog.Key) *lock {
	l := t.locks[key]
	if l == nil {
		l = &lock{turn: make(chan struct{}, 1)}
		t.locks[key] = l
	}
	return l
}

// changed wakes those who wait for a lock, and forgets it if nobody uses it; mu is held.
func (t *Table) changed(key txlog.Key, l *lock) {
	for _, w := range l.queue {
		select {
		case w.look <- struct{}{}:
		default: // has something to look at already
		}
	}
	held := len(t.alive(l)) > 0
	if key[kindAt] == kindRelation && held != l.counted {
		if l.counted = held; held {
			t.relations.Add(1)
		} else {
			t.relations.Add(-1)
		}
	}
	if !held && len(l.queue) == 0 && l.users == 0 {
		delete(t.locks, key)
	}
}

// alive gives the holders whose nodes still run; mu is held.
func (t *Table) alive(l *lock) []holder {
	l.holders = slices.DeleteFunc(l.holders, func(h holder) bool { return h.inc <= t.ended[h.node] })
	return l.holders
}

// encode gives the row of a lock, nil without holders.
func encode(holders []holder) []byte {
	var buf []byte
	for _, h := range holders {
		buf = binary.AppendUvarint(buf, uint64(h.node))
		buf = binary.AppendUvarint(buf, uint64(h.inc))
		buf = binary.AppendUvarint(buf, h.session)
		buf = append(buf, byte(h.mode))
	}
	return buf
}

// decode is the inverse of encode.
func decode(row []byte) []holder {
	var out []holder
	next := func() uint64 {
		v, n := binary.Uvarint(row)
		row = row[max(n, 0):]
		return v
	}
	for len(row) > 0 {
		h := holder{node: txlog.NodeID(next()), inc: txlog.Incarnation(next()), session: next()}
		if len(row) == 0 {
			return out // not written by encode
		}
		h.mode, row = mode(row[0]), row[1:]
		out = append(out, h)
	}
	return out
}
