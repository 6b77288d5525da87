package advisory

import (
	"context"
	"encoding/binary"
	"math/bits"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	locks "github.com/anywriter/anywriter/simnode/internal/cache/lock"
)

// ID names a lock within a database. Pair tells two integers from one.
type ID struct {
	Pair bool
	Key  int64 // with Pair the first one in the upper half
}

// patience is how long the end of a transaction waits until its locks are free: longer
// than that only when the cluster takes no writes, and then nobody gets them anyway.
const patience = time.Second

// Session is what one client's session holds. One goroutine uses it at a time, Close ends
// it. Make it with Table.Session; a nil one holds nothing.
type Session struct {
	// PID names the session in Claims. It is set before the first lock is taken.
	PID uint32

	table    *Table
	database uint32
	number   uint64
	held     map[txlog.Key]*counts
	// taken are the transaction's acquisitions in their order.
	taken []taken

	waiting *waiter // guarded by the table's mu
	wants   *lock   // guarded by the table's mu
}

// counts says how often a session has a lock, for itself and for its transaction.
type counts struct{ session, tx [8]int }

type taken struct {
	key   txlog.Key
	index int // in counts
}

// Mark is a point in a transaction's acquisitions. The zero value is its beginning.
type Mark int

// Session begins a session in a database, which has locks of its own.
func (t *Table) Session(database uint32) *Session {
	return &Session{table: t, database: database, held: map[txlog.Key]*counts{}}
}

func (s *Session) key(id ID) txlog.Key {
	kind := byte(kindSingle)
	if id.Pair {
		kind = kindPair
	}
	buf := binary.BigEndian.AppendUint64(keyOf(kind), uint64(id.Key))
	return txlog.Key(binary.BigEndian.AppendUint32(buf, s.database))
}

// modeOf gives the mode of an advisory lock.
func modeOf(isShared bool) mode {
	if isShared {
		return locks.TableShare
	}
	return locks.TableExclusive
}

// index gives the place of a single mode in counts.
func index(m mode) int { return bits.TrailingZeros8(uint8(m)) }

// modes says how the counts want a lock to be held.
func (s *Session) modes(key txlog.Key) mode {
	c := s.held[key]
	if c == nil {
		return 0
	}
	var m mode
	for i := range c.tx {
		if c.session[i]+c.tx[i] > 0 {
			m |= 1 << i
		}
	}
	return m
}

// Request is one wish for a lock. Tx gives it back with the transaction, and without Wait
// it is given up if another session stands against it.
type Request struct {
	ID               ID
	Shared, Tx, Wait bool
}

// Lock takes a lock, and reports whether it has it. Errors: context.Cause(ctx), 40P01, and
// 40001 if the cluster takes no writes.
func (s *Session) Lock(ctx context.Context, r Request) (bool, error) {
	return s.take(ctx, s.key(r.ID), modeOf(r.Shared), r)
}

func (s *Session) take(ctx context.Context, key txlog.Key, m mode, r Request) (bool, error) {
	have, i := s.modes(key), index(m)
	if want := have | m; want != have {
		s.register()
		if ok, err := s.table.acquire(ctx, s, key, want, r.Wait); !ok || err != nil {
			return false, err
		}
	}
	c := s.held[key]
	if c == nil {
		c = &counts{}
		s.held[key] = c
	}
	if !r.Tx {
		c.session[i]++
		return true, nil
	}
	c.tx[i]++
	s.taken = append(s.taken, taken{key, i})
	return true, nil
}

// register numbers a session with its first lock.
func (s *Session) register() {
	if s.number != 0 {
		return
	}
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last++
	s.number = t.last
	t.sessions[s.number] = s
}

// Unlock gives a lock of the session back once. ok is false if it has none.
func (s *Session) Unlock(ctx context.Context, id ID, isShared bool) (ok bool, err error) {
	key, i := s.key(id), index(modeOf(isShared))
	c := s.held[key]
	if c == nil || c.session[i] == 0 {
		return false, nil
	}
	before := s.modes(key)
	c.session[i]--
	return true, s.settle(ctx, key, before)
}

// UnlockAll gives back what the session holds for itself.
func (s *Session) UnlockAll(ctx context.Context) error {
	if s == nil {
		return nil
	}
	for key, c := range s.held {
		before := s.modes(key)
		c.session = [8]int{}
		if err := s.settle(ctx, key, before); err != nil {
			return err
		}
	}
	return nil
}

// Mark gives the present point of the transaction.
func (s *Session) Mark() Mark {
	if s == nil {
		return 0
	}
	return Mark(len(s.taken))
}

// ReleaseTo gives back what the transaction has taken after the mark; all with 0, when it
// ends. It waits until others can have the locks, though not for ever.
func (s *Session) ReleaseTo(ctx context.Context, mark Mark) {
	if s == nil || len(s.taken) <= int(mark) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	before := map[txlog.Key]mode{}
	for _, a := range s.taken[mark:] {
		if _, ok := before[a.key]; !ok {
			before[a.key] = s.modes(a.key)
		}
		s.held[a.key].tx[a.index]--
	}
	s.taken = s.taken[:mark]
	for key, m := range before {
		_ = s.settle(ctx, key, m) // what isn't free yet will be
	}
}

// Close gives everything back, without waiting for it.
func (s *Session) Close() {
	if s == nil || s.number == 0 {
		return
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	s.taken = nil
	for key := range s.held {
		before := s.modes(key)
		delete(s.held, key)
		_ = s.settle(ended, key, before)
	}
	t := s.table
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.sessions, s.number)
}

// settle tells the cluster how a lock is held now. The release goes on when ctx ends.
func (s *Session) settle(ctx context.Context, key txlog.Key, before mode) error {
	now := s.modes(key)
	if now == 0 {
		delete(s.held, key)
	}
	if now == before {
		return nil
	}
	select {
	case <-s.table.set(s, key, now):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// set writes how a session holds a lock, whatever the others hold. The result is closed when it is done.
func (t *Table) set(s *Session, key txlog.Key, now mode) <-chan struct{} {
	t.mu.Lock()
	l := t.lock(key)
	l.users++
	t.mu.Unlock()
	return t.background(func() {
		defer t.unuse(key, l)
		select {
		case l.turn <- struct{}{}:
			<-t.release(s, key, l, now, false)
		case <-t.cfg.Done:
		}
	})
}
