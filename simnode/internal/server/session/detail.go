package session

import (
	"context"
	"sync"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/access"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dump"
)

// detail is what a session keeps for hook.Set.Detailed.
type detail struct {
	log  access.Log
	asOf txlog.LSN // hook.Action.AsOf of the statement, or of the BEGIN of its block
}

// takeAccesses ends a statement, and returns its accesses with those of its Parse and Bind.
func (s *Session) takeAccesses() []hook.Access {
	if s.tx.txn != nil {
		s.tx.txn.Visibility.NoteHeld(&s.detail.log)
	}
	s.noteChannels()
	if s.block != txblock.Open && s.block != txblock.Failed {
		s.rewind(0)
	}
	return s.detail.log.Take()
}

// noteChannels notes the channels that the session listens to: any statement may bring their
// notifications.
func (s *Session) noteChannels() {
	for _, channel := range s.listeningChannels() {
		s.detail.log.Note(access.Channel(s.database, channel), hook.Read)
	}
}

// afterSync forgets what the end of an implicit transaction has noted. Its statements have
// reported the same locks.
func (s *Session) afterSync() {
	if s.detail.log.On() && s.block == txblock.Idle {
		s.detail.log.Take()
	}
}

// readAsOf carries out hook.Action.AsOf for the statement that is about to run.
func (s *Session) readAsOf(lsn uint64) error {
	switch {
	case !s.tap.Detailed():
		return sqlerr.New("55000", "the hook's Action.AsOf needs Set.Detailed")
	case s.block == txblock.Open:
		return sqlerr.New("25001", "the hook's Action.AsOf cannot be given inside a transaction block").
			WithHint("Give it for the BEGIN.")
	}
	s.rewind(txlog.LSN(lsn))
	return nil
}

func (s *Session) rewind(lsn txlog.LSN) {
	if s.detail.asOf = lsn; s.tx.txn != nil {
		s.tx.txn.Visibility.Rewind(lsn)
	}
}

// describeCommit returns what a transaction will publish, before it is proposed.
func (s *Session) describeCommit(ctx context.Context, txn *mvcc.Txn) (c hook.Commit, err error) {
	if !s.detail.log.On() {
		return c, nil
	}
	if c.Schema = txn.ChangesSchema(); c.Schema {
		c.Accesses = []hook.Access{{Key: access.Everything, Mode: hook.Write}}
		return c, nil
	}
	c.Accesses = txn.Published()
	c.Changes, err = dump.Changes(ctx, txn, s.cfg.Roles)
	return c, err
}

// outcome completes the description of a commit that has ended. After an error it has changed nothing,
// unless the outcome is unknown.
func (s *Session) outcome(c hook.Commit, lsn txlog.LSN, err error) hook.Commit {
	if err != nil && !unknownOutcome(err) {
		c = hook.Commit{}
	}
	c.LSN, c.Accesses = uint64(lsn), append(c.Accesses, s.endAccesses()...)
	return c
}

// endAccesses returns what the deferred checks of a commit have used, and what its transaction has held.
func (s *Session) endAccesses() []hook.Access {
	s.detail.log.End()
	return s.detail.log.Take()
}

// versions keeps the old versions of a node's rows for hook.Action.AsOf.
type versions struct {
	mu     sync.Mutex
	keeper *mvcc.Txn // whose snapshot keeps them; nil while no set is Detailed
}

// KeepVersions keeps old versions from now on if a set is Detailed, and otherwise lets them go. A
// node that starts keeps none before its first record: it may load a checkpoint, which has no history.
func (f *Factory) KeepVersions() {
	v := &f.versions
	v.mu.Lock()
	defer v.mu.Unlock()
	switch detailed := f.cfg.Seam.Detailed(); {
	case detailed && v.keeper == nil && (f.cfg.Node.Applied() > 0 || f.cfg.Node.Reads() == nil):
		v.keeper = f.cfg.Node.Begin(mvcc.RepeatableRead, true)
	case !detailed && v.keeper != nil:
		v.keeper.Finish()
		v.keeper = nil
	}
}
