package advisory

import (
	"context"
	"encoding/binary"
	"strings"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
)

// ID names a lock within a database. Pair tells two integers from one.
type ID struct {
	Pair bool
	Key  int64 // with Pair the first one in the upper half
}

// Session is the advisory locks of one client's session. One goroutine uses it at a time.
type Session struct {
	// Log, if not nil, notes the locks that are taken, tried and released.
	Log *access.Log

	locks    *lock.Session
	database uint32
	kept     map[ID]counts
}

// counts says how often a session has taken a lock for itself.
type counts struct{ exclusive, shared int }

func (c *counts) of(shared bool) *int {
	if shared {
		return &c.shared
	}
	return &c.exclusive
}

// New begins a session in a database, which has locks of its own.
func New(locks *lock.Session, database uint32) *Session {
	return &Session{locks: locks, database: database, kept: map[ID]counts{}}
}

// prefix begins the keys. No table has this OID.
const prefix = "\x00\x00\x00\x00"

func (s *Session) key(id ID) string {
	integers := byte(1)
	if id.Pair {
		integers = 2
	}
	key := binary.BigEndian.AppendUint32(append([]byte(prefix), integers), s.database)
	return string(binary.BigEndian.AppendUint64(key, uint64(id.Key)))
}

// Target tells which advisory lock a key of the lock table is, if it is one.
func Target(key string) (_ lock.Target, ok bool) {
	rest, ok := strings.CutPrefix(key, prefix)
	if !ok {
		return lock.Target{}, false
	}
	b := []byte(rest)
	return lock.Target{Integers: int16(b[0]), Database: binary.BigEndian.Uint32(b[1:]), Key: binary.BigEndian.Uint64(b[5:])}, true
}

// Request is one wish for a lock. Tx gives it back with the transaction. Without Wait it is given
// up if another session stands against it; with Wait after Timeout, unless that is 0.
type Request struct {
	ID               ID
	Shared, Tx, Wait bool
	Timeout          time.Duration
}

// Lock takes a lock, and reports whether it has it. Errors are those of lock.Session.Take.
func (s *Session) Lock(ctx context.Context, r Request) (bool, error) {
	mode := lock.TableExclusive
	if r.Shared {
		mode = lock.TableShare
	}
	key := s.key(r.ID)
	if r.Tx {
		s.Log.Hold(key, accessMode(r.Shared))
	} else {
		s.Log.Note(key, accessMode(r.Shared))
	}
	ok, err := s.locks.Take(ctx, key, mode, !r.Tx, r.Wait, r.Timeout)
	if ok && !r.Tx {
		c := s.kept[r.ID]
		*c.of(r.Shared)++
		s.kept[r.ID] = c
	}
	return ok, err
}

func accessMode(shared bool) hook.Mode {
	if shared {
		return hook.Share
	}
	return hook.Lock
}

// Unlock gives a lock of the session back once, and reports whether it had it.
func (s *Session) Unlock(id ID, shared bool) bool {
	c := s.kept[id]
	if *c.of(shared) == 0 {
		return false
	}
	*c.of(shared)--
	key := s.key(id)
	s.Log.Note(key, accessMode(shared))
	switch s.kept[id] = c; {
	case c.exclusive > 0:
	case c.shared > 0:
		s.locks.Unkeep(key, lock.TableShare)
	default:
		s.locks.Unkeep(key, lock.Unknown)
		delete(s.kept, id)
	}
	return true
}

// UnlockAll gives back what the session holds for itself.
func (s *Session) UnlockAll() {
	for id, c := range s.kept {
		key := s.key(id)
		s.Log.Note(key, accessMode(c.exclusive == 0))
		s.locks.Unkeep(key, lock.Unknown)
	}
	clear(s.kept)
}
