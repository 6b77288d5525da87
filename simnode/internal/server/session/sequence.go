package session

import "github.com/anywriter/anywriter/simnode/internal/cache/mvcc"

func (s *Session) endSequences(*mvcc.Txn) (committed func(bool)) { return func(bool) {} }

func (s *Session) undoSequences() {}
