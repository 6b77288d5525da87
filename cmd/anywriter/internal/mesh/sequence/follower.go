package sequence

import (
	"context"
	"maps"
	"slices"
	"strings"
)

// Follower keeps the sequences of a server that is about to get the writes ahead of the present writer's.
type Follower struct {
	own, writers          Set
	queryOwn, queryWriter Query
}

// NewFollower returns a Follower if the other server has been the writer, and otherwise nil. The evidence is that a
// sequence of the successor is behind the other server's, and would give out an ID that a row already has. A sequence that
// is merely ahead on the other server is no evidence, because setval may have given it a range of its own.
//
// It needs no privileges unless one of the successor's sequences is behind.
func NewFollower(ctx context.Context, successor, other Query) (*Follower, error) {
	f := &Follower{queryOwn: successor, queryWriter: other}
	var err error
	if f.own, err = readEstimates(ctx, successor); err != nil {
		return nil, err
	}
	if f.writers, err = readEstimates(ctx, other); err != nil {
		return nil, err
	}
	// A cycling sequence is neither ahead nor behind, and repeats its values anyway.
	maps.DeleteFunc(f.own, func(name string, s Sequence) bool { _, isShared := f.writers[name]; return !isShared || s.Cycles })
	maps.DeleteFunc(f.writers, func(name string, _ Sequence) bool { _, isShared := f.own[name]; return !isShared })
	for _, name := range f.own.Names() {
		if next, _ := f.own[name].Follow(f.writers[name]); next == f.own[name].State {
			continue
		}
		if taken, err := f.own[name].FirstTaken(ctx, successor); err != nil {
			return nil, err
		} else if taken != nil {
			return f, nil
		}
	}
	return nil, nil
}

func readEstimates(ctx context.Context, query Query) (Set, error) {
	set, err := ReadDefinitions(ctx, query)
	if err != nil {
		return nil, err
	}
	return set, set.EstimateStates(ctx, query)
}

// CatchUp advances the successor's sequences to the writer's present values. It moves none backwards, so the
// successor may be taking writes already.
func (f *Follower) CatchUp(ctx context.Context) error {
	if err := f.writers.ReadStates(ctx, f.queryWriter); err != nil {
		return err
	}
	if err := f.own.ReadStates(ctx, f.queryOwn); err != nil {
		return err
	}
	var statements []string
	for name, s := range f.own {
		next, err := s.Follow(f.writers[name])
		if err != nil {
			return err
		}
		if next != s.State {
			statements = append(statements, s.SetSQL(next))
		}
	}
	for some := range slices.Chunk(statements, sequencesPerQuery) {
		if err := f.queryOwn(ctx, "select pg_catalog.count(v) from ("+strings.Join(some, " union all ")+") s (v)", new(int64)); err != nil {
			return err
		}
	}
	return nil
}
