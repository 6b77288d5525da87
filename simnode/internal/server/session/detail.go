package session

import "github.com/anywriter/anywriter/simnode/hook"

// detail is what a session notes for hook.Set.Detailed.
type detail struct{}

// versions keeps the old rows that hook.Action.AsOf needs.
type versions struct{}

// KeepVersions is called when a set has been added to the seam or removed from it.
func (f *Factory) KeepVersions() {}

// takeAccesses gives the accesses since its last call.
func (s *Session) takeAccesses() []hook.Access { return nil }

// readAsOf makes the statement that is about to run read at an LSN.
func (s *Session) readAsOf(lsn uint64) error { return nil }

// afterSync forgets what was noted for the commands before a Sync.
func (s *Session) afterSync() {}
