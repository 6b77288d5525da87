package hotrow

import (
	"container/list"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
	"github.com/anywriter/anywriter/internal/retry"
)

// Row returns what a conflict was about, by the DETAIL of a 40001: table and key,
// as the server writes them, for example `table "accounts", key (id)=(7)`. It is
// "" if the text doesn't name a row. The form is the simulated cluster's:
//
//	Conflict on table "accounts", key (id)=(7): transaction 2.1/99 is committing it.
func Row(detail string) string {
	what, found := strings.CutPrefix(detail, "Conflict on ")
	if !found {
		return ""
	}
	// What follows the last colon is the server's own; a key may contain others.
	end := strings.LastIndex(what, ": ")
	if end < 0 || !strings.HasPrefix(what, `table "`) || len(what[:end]) > maxRow {
		return ""
	}
	return what[:end]
}

// maxRow bounds the text that is kept of a row: a key that is longer is hardly
// one that many wait for.
const maxRow = 512

// Size and Age bound what is remembered. A thousand statements are more than a client
// can be busy with at the same time; ten seconds without a conflict or a wait say
// that a row isn't hot any more, and to learn it again costs one conflict.
const (
	Size = 1024
	Age  = 10 * time.Second
)

// A conflict puts work into debt, and each further run of that work pays one off. Work is
// contended while it has debts. So it is tried out freely again and again, and the
// conflicts that this costs are a fixed share of its runs.
const (
	// exactDebt keeps that share at 4 % for a statement with its arguments.
	exactDebt = 25
	// shapeDebt is less, because a shape includes work that doesn't conflict: below one
	// conflict in twelve runs, retrying is cheaper than queueing.
	shapeDebt = 12
	// savings is for how many conflicts work can pay in advance. A shape begins with them.
	savings = 3
	// shapeTerm is added when a shape becomes contended, so that the shared lane has the
	// time to find its width.
	shapeTerm = 200
	// mostDebt bounds how long work stays contended after its last conflict, in runs.
	mostDebt = 4096
)

// longestPause is for how long a program leaves a row to others at most: 50 transactions
// of 20 ms.
const longestPause = time.Second

// Config configures a Memory.
type Config struct {
	// Queues counts and closes the lanes.
	Queues *keyqueue.Queues
	// Widest is how many operations one node can run at a time.
	Widest int
	// RetryCap, unless it is the default, bounds the pause after a conflict with another program.
	RetryCap time.Duration
	// Seed returns random numbers.
	Seed func() uint64
}

// Memory remembers which work is contended. It holds Size statements, shapes and rows,
// those used last, and each until Age has passed since its last conflict or wait. It is safe
// for concurrent use. Create it with New; a nil Memory learns nothing.
type Memory struct {
	config Config
	born   time.Time
	// shared is the lane of work whose conflicts its own lane doesn't prevent.
	shared *keyqueue.Lane

	// These say without the lock that work is unknown, as time since born.
	until      atomic.Int64      // nothing is remembered after it; 0 once that was seen
	shapeUntil [256]atomic.Int64 // the same for each class of shapes
	lessons    atomic.Uint32

	mu    sync.Mutex
	known map[uint64]*list.Element
	order list.List // of *entry, the one used last in front
}

// entry is what is known of an exact statement, a shape or a row.
type entry struct {
	id    uint64
	until time.Time
	debt  int

	lane *keyqueue.Lane // of a statement or a row

	exact  bool
	row    string // that the statement's last conflict named
	shared int    // for how many runs the statement needs the shared lane

	values [2 * places]uint32 // of the first conflict of a shape
	varies uint16             // the places in which later conflicts had other values
}

// New returns an empty memory.
func New(config Config) *Memory {
	longest := config.RetryCap
	if longest == retry.DefaultCap {
		longest = longestPause
	}
	shared := config.Queues.NewLane(keyqueue.LanePolicy{Widest: config.Widest, Wins: shapeDebt, Longest: longest})
	return &Memory{config: config, born: time.Now(), shared: shared, known: make(map[uint64]*list.Element)}
}

// Empty reports whether nothing is remembered. It takes no lock.
func (m *Memory) Empty() bool { return m == nil || m.until.Load() == 0 }

// Lessons returns a number that changes with each conflict.
func (m *Memory) Lessons() uint32 {
	if m == nil {
		return 0
	}
	return m.lessons.Load()
}

// Len returns how many statements are remembered.
func (m *Memory) Len() (n int) {
	if m == nil {
		return 0
	}
	now := time.Now()
	m.mu.Lock()
	defer m.mu.Unlock()
	for e := m.order.Front(); e != nil; e = e.Next() {
		if known := e.Value.(*entry); known.exact && now.Before(known.until) {
			n++
		}
	}
	return n
}

// find returns an entry that hasn't expired, or nil. The caller holds mu.
func (m *Memory) find(id uint64, now time.Time) *entry {
	e := m.known[id]
	if e == nil {
		return nil
	}
	if known := e.Value.(*entry); now.Before(known.until) {
		m.order.MoveToFront(e)
		return known
	}
	m.forget(e)
	return nil
}

// keep returns an entry, a new one if need be, and renews it. The caller holds mu.
func (m *Memory) keep(id uint64, now time.Time) (e *entry, fresh bool) {
	if e = m.find(id, now); e == nil {
		e, fresh = &entry{id: id}, true
		m.known[id] = m.order.PushFront(e)
		if m.order.Len() > Size {
			m.forget(m.order.Back())
		}
	}
	e.until = now.Add(Age)
	return e, fresh
}

// forget removes an element. The caller holds mu.
func (m *Memory) forget(e *list.Element) { delete(m.known, m.order.Remove(e).(*entry).id) }

// announce tells mayKnow that work of a shape was renewed. The caller holds mu.
func (m *Memory) announce(shape uint64, now time.Time) {
	until := int64(now.Sub(m.born) + Age)
	m.until.Store(until)
	m.shapeUntil[shape>>56].Store(until)
}

// mayKnow reports whether anything may be remembered of a shape. It takes no lock.
func (m *Memory) mayKnow(shape uint64, now time.Time) bool {
	age := int64(now.Sub(m.born))
	if until := m.until.Load(); age >= until {
		m.until.CompareAndSwap(until, 0)
	}
	return age < m.shapeUntil[shape>>56].Load()
}

// differences returns the places in which work differs from all conflicts of its shape.
func (e *entry) differences(f *features) (set uint16) {
	for i, v := range f.values {
		if v != e.values[i] {
			set |= 1 << i
		}
	}
	return set &^ e.varies
}

// owe notes a conflict. That of contended work counts double, because trying the work out
// freely also costs other programs a conflict.
func (e *entry) owe(perConflict int) {
	if e.debt > 0 {
		perConflict *= 2
	}
	e.debt = min(e.debt+perConflict, mostDebt)
}

// pay notes a run of the work and reports whether it is contended.
func (e *entry) pay(perConflict int, held bool) bool {
	contended := e.debt > 0
	if !contended || !held {
		e.debt = max(e.debt-1, -savings*perConflict)
	}
	return contended
}

// learn notes a conflict, and returns the lane of the statement. beaten says that the
// statement was alone in a lane, shared that it had a turn in the shared lane.
func (m *Memory) learn(f *features, row string, beaten, shared bool, now time.Time) *keyqueue.Lane {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.lessons.Add(1)
	m.announce(f.shape, now)
	e, _ := m.keep(f.exact, now)
	// Of a statement that is known to be contended, the shape learns only that the shared
	// lane is still needed.
	if e.debt <= 0 || shared {
		m.learnShape(f, now)
	}
	e.exact = true
	e.owe(exactDebt)
	if beaten {
		e.shared = min(e.shared+4*exactDebt, mostDebt)
	}
	owner := e
	if row != "" {
		e.row = row
		owner, _ = m.keep(rowID(row), now)
	}
	if owner.lane == nil {
		owner.lane = m.config.Queues.NewLane(keyqueue.LanePolicy{Widest: m.config.Widest, Wins: exactDebt})
	}
	e.lane = owner.lane
	return e.lane
}

// learnShape notes a conflict for a shape. The caller holds mu.
func (m *Memory) learnShape(f *features, now time.Time) {
	e, fresh := m.keep(f.shape, now)
	if fresh || e.debt == -savings*shapeDebt {
		e.debt, e.values, e.varies = -savings*shapeDebt, f.values, 0
	}
	e.varies |= e.differences(f)
	if e.varies == 0 {
		e.debt = max(e.debt, shapeDebt-savings*shapeDebt) // the exact statement says all
		return
	}
	if e.debt <= 0 && e.debt+shapeDebt > 0 {
		e.debt += shapeTerm
	}
	e.owe(shapeDebt)
}

func rowID(row string) (id uint64) {
	for i := range len(row) {
		id = mix(id, uint64(row[i]))
	}
	return id
}
