package session

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
)

// sequenceHost is the session as a sequence.Host.
type sequenceHost struct{ *Session }

// Newest implements sequence.Host.
func (h sequenceHost) Newest(oid uint32) (*catalog.Sequence, bool) { return h.tx.txn().Sequence(oid) }

// Reach implements sequence.Host. A read lease shows that the storage has just answered.
func (h sequenceHost) Reach(ctx context.Context) error {
	if h.cfg.Node.Reads() == nil {
		return nil
	}
	return h.cfg.Node.Sequences().Reach(ctx)
}

// NextOID implements sequence.Host.
func (h sequenceHost) NextOID(ctx context.Context) (uint32, error) {
	return h.cfg.Node.Sequences().NextOID(ctx)
}

func (s *Session) nextval(ctx context.Context, name string) (int64, error) {
	seq, err := s.sequenceNamed(ctx, name, "nextval()")
	if err != nil {
		return 0, err
	}
	return s.seqs.Nextval(ctx, seq)
}

func (s *Session) currval(name string) (int64, error) {
	seq, err := s.sequenceNamed(s.env.Ctx, name, "")
	if err != nil {
		return 0, err
	}
	return s.seqs.Currval(seq)
}

func (s *Session) setval(ctx context.Context, name string, value int64, called bool) (int64, error) {
	seq, err := s.sequenceNamed(ctx, name, "setval()")
	if err != nil {
		return 0, err
	}
	return value, s.seqs.Setval(ctx, seq, value, called)
}

// sequenceNamed finds and locks a sequence by the text that a regclass argument would be.
// writes names the function if it needs a transaction that may write.
func (s *Session) sequenceNamed(ctx context.Context, text, writes string) (*catalog.Sequence, error) {
	parts, ok := catalog.SplitName(text)
	if !ok || len(parts) > 2 {
		return nil, sqlerr.New("42602", "invalid name syntax")
	}
	schema := ""
	if len(parts) == 2 {
		schema = parts[0]
	}
	txn := s.tx.txn()
	seq, err := catalog.FindSequence(txn, s.env.searchPath(), schema, parts[len(parts)-1])
	if err != nil {
		return nil, err
	}
	if err := txn.Locks.UseSequence(ctx, seq.OID); err != nil {
		return nil, err
	}
	if now, _ := txn.Sequence(seq.OID); now == nil { // dropped since the snapshot
		return nil, sqlerr.New("42P01", "relation \"%s\" does not exist", seq.Name)
	}
	if writes != "" && s.tx.modes().readOnly && !catalog.IsTemporary(seq.Schema) {
		return nil, sqlerr.New("25006", "cannot execute %s in a read-only transaction", writes)
	}
	if writes != "" {
		s.policy.noteSequenceChange()
	}
	return seq, nil
}
