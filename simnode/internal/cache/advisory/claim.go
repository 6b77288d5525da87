package advisory

import (
	"encoding/binary"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	locks "github.com/anywriter/anywriter/simnode/internal/cache/lock"
)

// Claims lists the holders in the whole cluster and the waiters of this node, in all databases.
// This node's holders of tables are left to its own lock table.
func (s *Session) Claims() (out []locks.Claim) {
	if s == nil {
		return nil
	}
	t := s.table
	node, inc := t.cfg.Self()
	t.mu.Lock()
	defer t.mu.Unlock()
	for key, l := range t.locks {
		target, ok := targetOf(key)
		if !ok {
			continue
		}
		for _, h := range t.alive(l) {
			if h.node != node || h.inc != inc {
				out = append(out, locks.Claim{Target: target, Mode: h.mode})
			} else if target.Table == 0 {
				out = append(out, locks.Claim{Target: target, Mode: h.mode, PID: t.sessions[h.session].pid()})
			}
		}
		for _, w := range l.queue {
			c := locks.Claim{Target: target, Mode: w.mode, PID: w.session.PID, Waiting: true}
			t.blockers(l, w, func(other *Session) bool {
				c.Blockers = append(c.Blockers, other.pid())
				return false
			})
			if c.Blockers != nil {
				out = append(out, c)
			}
		}
	}
	return out
}

func (s *Session) pid() uint32 {
	if s == nil {
		return 0
	}
	return s.PID
}

// targetOf is the inverse of key and relationKey.
func targetOf(key txlog.Key) (_ locks.Target, ok bool) {
	switch kind, rest := key[kindAt], []byte(key[kindAt+1:]); kind {
	case kindRelation:
		return locks.Target{Database: binary.BigEndian.Uint32(rest[4:]), Table: binary.BigEndian.Uint32(rest)}, true
	case kindSingle, kindPair:
		return locks.Target{Database: binary.BigEndian.Uint32(rest[8:]), Integers: int16(kind) + 1, Key: binary.BigEndian.Uint64(rest)}, true
	}
	return locks.Target{}, false
}
