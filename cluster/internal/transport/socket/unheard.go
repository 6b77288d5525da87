package socket

import "time"

// Unheard follows the connections of a set that have received nothing since some moment, such as a failover. It
// isn't safe for concurrent use.
type Unheard struct {
	conns map[*Conn]unheardConn
}

type unheardConn struct {
	// lastRead is the connection's LastRead at that moment.
	lastRead time.Duration
	// waitingSince is when the connection was first seen to wait for its peer, or zero while it is idle.
	waitingSince time.Time
}

// WatchUnheard begins to follow the connections that are open now.
func (s *Set) WatchUnheard() *Unheard {
	s.mu.Lock()
	defer s.mu.Unlock()
	u := &Unheard{conns: make(map[*Conn]unheardConn, len(s.open))}
	for c := range s.open {
		u.conns[c] = unheardConn{lastRead: c.LastRead()}
	}
	return u
}

// Len returns how many connections were still unheard and open at the last call of AbortWaiting.
func (u *Unheard) Len() int { return len(u.conns) }

// AbortWaiting must be called periodically. It aborts the unheard connections that have been waiting for their
// peer at each call for longer than limit, and returns their number. reason is as for Set.AbortAllWithReason.
func (u *Unheard) AbortWaiting(limit time.Duration, reason string) (aborted int) {
	for c, seen := range u.conns {
		waits := c.reading.Load() || !c.request.readSinceWrite.Load()
		switch {
		case c.LastRead() != seen.lastRead, isClosed(c.closed):
			delete(u.conns, c)
		case !waits:
			u.conns[c] = unheardConn{lastRead: seen.lastRead}
		case seen.waitingSince.IsZero():
			u.conns[c] = unheardConn{lastRead: seen.lastRead, waitingSince: time.Now()}
		case time.Since(seen.waitingSince) >= limit:
			c.abortReason.CompareAndSwap(nil, &reason)
			c.Abort()
			delete(u.conns, c)
			aborted++
		}
	}
	return aborted
}
