package advisory

import (
	"context"
	"encoding/binary"

	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	locks "github.com/anywriter/anywriter/simnode/internal/cache/lock"
)

// LOCK TABLE takes a lock of the cluster too (docs/protocol.md, rule 27). Other statements only
// look whether one is in their way.

func (s *Session) relationKey(oid uint32) txlog.Key {
	buf := binary.BigEndian.AppendUint32(keyOf(kindRelation), oid)
	return txlog.Key(binary.BigEndian.AppendUint32(buf, s.database))
}

// LockTable takes the lock of a table for the transaction, and reports whether it has it.
// Errors are those of Lock.
func (s *Session) LockTable(ctx context.Context, oid uint32, m locks.Mode, wait bool) (bool, error) {
	return s.take(ctx, s.relationKey(oid), m, Request{Tx: true, Wait: wait})
}

// TablesLocked reports whether any table of the cluster may be locked. It costs one atomic load.
func (s *Session) TablesLocked() bool { return s.table.relations.Load() > 0 }

// AwaitTable waits until no other session's lock of a table excludes m, and gives an LSN at
// which that was so. It takes nothing. Errors: context.Cause(ctx), 40P01.
func (s *Session) AwaitTable(ctx context.Context, oid uint32, m locks.Mode) (txlog.LSN, error) {
	t, key := s.table, s.relationKey(oid)
	w := &waiter{session: s, key: key, mode: m, look: make(chan struct{}, 1)}
	l := t.enter(key, w, true)
	defer t.leave(key, l, w)
	for {
		if at := t.cfg.Applied(); !t.blocked(l, w) {
			return at, nil
		}
		if err := t.await(ctx, l, w); err != nil {
			return 0, err
		}
	}
}

// Certify commits the use of a key by itself, and tries again while others hold the key. A base
// of 0 stands for the newest LSN. Errors: context.Cause(ctx), 40001.
func (s *Session) Certify(ctx context.Context, key txlog.KeyRef) error {
	t := s.table
	for try := 0; ; try++ {
		ref := key
		if ref.Base == 0 {
			ref.Base = t.cfg.Applied()
		}
		err := t.cfg.Certify(ctx, ref)
		if again, err := t.retry(ctx, err, try); !again {
			return err
		}
	}
}
