package hotrow

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
)

// patientLosses is how many conflicts of one operation are taken for contention. An
// operation that loses more often may never succeed, and must not slow the lanes.
const patientLosses = 24

// strayEvery is after how many conflicts of one operation an attempt goes to any node: the
// trouble may be with the node of contended work.
const strayEvery = 13

// Claim is one attempt of contended work: its lanes, and its turns in them. A nil Claim is
// an attempt of other work. It belongs to one goroutine.
type Claim struct {
	// Row is the row that the work is about, if a server has named it and the work's own
	// lane suffices.
	Row string
	// Waited is how long Wait took.
	Waited time.Duration

	memory   *Memory
	features features
	before   *Loss
	since    time.Time
	lanes    [2]*keyqueue.Lane // its own and the shared one; either may be nil
	passes   [2]*keyqueue.Pass
	lost     bool
}

// Loss is a conflict, as the next attempt needs to know it. It is immutable.
type Loss struct {
	// Pause is how long the next attempt should wait at least, or keyqueue.AtOnce.
	Pause time.Duration
	// Queued says that the lanes will pace the next attempt.
	Queued bool

	count int       // of the operation's conflicts
	since time.Time // when the operation began
	at    time.Time // when it lost
	row   string
	lane  *keyqueue.Lane
}

// Claim returns the lanes for an attempt of op, or nil if it isn't contended. before is the
// operation's last conflict, or nil. The claim has no turns before Wait.
func (m *Memory) Claim(op *Op, before *Loss) *Claim {
	if m == nil || op.sql == "" {
		return nil
	}
	if before != nil && before.count%strayEvery == 0 {
		return nil
	}
	f, now := op.features(), time.Now()
	if before == nil && !m.mayKnow(f.shape, now) {
		return nil
	}
	own, row, shared := m.recall(&f, now)
	since := now
	if before != nil {
		if since = before.since; own == nil {
			own, row = before.lane, before.row
		}
	}
	if own == nil && !shared || own != nil && own.Closed(now) || shared && m.shared.Closed(now) {
		return nil
	}
	c := &Claim{Row: row, memory: m, features: f, before: before, since: since}
	if c.lanes[0] = own; shared {
		c.Row, c.lanes[1] = "", m.shared
	}
	return c
}

// Knows reports whether op is contended. Unlike Claim it doesn't count as a run.
func (m *Memory) Knows(op *Op) bool {
	f, now := op.features(), time.Now()
	if !m.mayKnow(f.shape, now) {
		return false
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	exact, shape := m.find(f.exact, now), m.find(f.shape, now)
	return exact != nil && exact.debt > 0 || shape != nil && shape.debt > 0 && shape.differences(&f) == 0
}

// recall notes a run of work and returns its lanes.
func (m *Memory) recall(f *features, now time.Time) (own *keyqueue.Lane, row string, shared bool) {
	calm := m.shared.Calm(now)
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.find(f.exact, now); e != nil && e.pay(exactDebt, calm && e.shared > 0) {
		own, row, shared = e.lane, e.row, e.shared > 0
		if shared && !calm {
			e.shared--
		}
	}
	if e := m.find(f.shape, now); e != nil && e.differences(f) == 0 && e.pay(shapeDebt, calm) {
		shared = true
	}
	return own, row, shared
}

// Wait waits for the turns. Older work goes first; since is when the work began, if that was
// before its first claim, or else zero. After an error, which is a *keyqueue.Error, the
// claim has no turns.
func (c *Claim) Wait(ctx context.Context, since time.Time) (err error) {
	began := time.Now()
	if !since.IsZero() {
		c.since = since
	}
	var lostAt time.Time
	if c.before != nil && c.before.Pause > 0 {
		lostAt = c.before.at
	}
	for i := range c.lanes {
		if c.lanes[i] == nil {
			continue
		}
		if c.passes[i], err = c.lanes[i].Enter(ctx, c.since, lostAt); err != nil {
			c.passes[0].Cancel()
			c.passes[0] = nil
			return err
		}
		now := time.Now()
		if c.Waited = now.Sub(began); c.Waited > time.Millisecond && c.memory.renew(&c.features, now) {
			c.Row, c.lanes[1] = "", c.memory.shared
		}
	}
	return nil
}

// renew keeps work in memory that others still want, because it had to wait. It reports
// whether the statement needs the shared lane by now.
func (m *Memory) renew(f *features, now time.Time) (shared bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.announce(f.shape, now)
	for _, id := range [...]uint64{f.exact, f.shape} {
		if e := m.find(id, now); e != nil {
			e.until, shared = now.Add(Age), shared || e.shared > 0
		}
	}
	return shared
}

// Hopeless reports whether there is no claim, or one of its lanes is closed because all
// its work fails.
func (c *Claim) Hopeless() bool {
	if c == nil {
		return true
	}
	now := time.Now()
	return c.lanes[0] != nil && c.lanes[0].Closed(now) || c.lanes[1] != nil && c.lanes[1].Closed(now)
}

// Leave ends the turns. It may be called more than once, and on nil.
func (c *Claim) Leave() {
	if c != nil {
		c.passes[1].Leave()
		c.passes[0].Leave()
		c.passes = [2]*keyqueue.Pass{}
	}
}

// Conflict is what a server has said of a conflict.
type Conflict struct {
	// Detail is the DETAIL of the error.
	Detail string
	// Deadlock says that transactions had waited for each other.
	Deadlock bool
}

// Lose notes that an attempt of op has met a conflict. c is the attempt's claim, before
// Leave, and before the operation's last conflict; both may be nil. It returns nil if
// nothing can be learned.
func (m *Memory) Lose(op *Op, c *Claim, before *Loss, conflict Conflict) *Loss {
	if m == nil || op.sql == "" {
		return nil
	}
	f, now := op.features(), time.Now()
	loss := &Loss{count: 1, since: now, row: Row(conflict.Detail)}
	var own, shared *keyqueue.Pass
	if c != nil && !c.lost {
		own, shared, loss.since, c.lost = c.passes[0], c.passes[1], c.since, true
	}
	if before != nil {
		loss.count, loss.since = before.count+1, before.since
	}
	patient := loss.count <= patientLosses
	jitter := float64(m.config.Seed()>>11) / (1 << 53)
	if patient {
		own.Lose(conflict.Deadlock, jitter)
		loss.Pause = shared.Lose(conflict.Deadlock, jitter)
	} else {
		own.Excuse()
		shared.Excuse()
	}
	loss.at = time.Now()
	loss.lane = m.learn(&f, loss.row, patient && (own.Alone() || shared.Alone()), patient && shared != nil, now)
	if conflict.Deadlock {
		m.shared.Deadlocked(now)
		loss.lane.Deadlocked(now)
	}
	loss.Queued = patient && !loss.lane.Closed(now) && !m.shared.Closed(now)
	return loss
}
