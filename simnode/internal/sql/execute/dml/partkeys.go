package dml

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/analyze"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// keyedParts gives the partitions of a table that have foreign keys of their own.
func (r *run) keyedParts(t *catalog.Table) []*catalog.Table {
	found, known := r.keyed[t]
	if known {
		return found
	}
	for _, part := range t.AllParts(r.Tx) {
		if len(part.ForeignKeys) > 0 {
			found = append(found, part)
		}
	}
	if r.keyed == nil {
		r.keyed = map[*catalog.Table][]*catalog.Table{}
	}
	r.keyed[t] = found
	return found
}

// Within compiles the condition that the rows of a partition meet in the topmost table.
func (e *Env) Within(ctx context.Context, tx *mvcc.Txn, part *catalog.Table) (*Expression, error) {
	top, condition := part.Within(tx)
	m := e.meaning(tx)
	m.Variables = nil
	parsed, err := analyze.ParseExpr(m, condition)
	if err != nil {
		return nil, err
	}
	x, slots, err := analyze.OverTable(m, parsed, top, analyze.InCheck)
	if err != nil {
		return nil, err
	}
	return e.Expression(ctx, tx, x, slots)
}

// PartitionOf returns the lowest table that a row of t belongs to, for an error to name. That is a
// partitioned table if no partition takes the row, and t itself if t has no partitions.
func (e *Env) PartitionOf(ctx context.Context, tx *mvcc.Txn, t *catalog.Table, row types.Row) *catalog.Table {
	if t.Partition == nil {
		return t
	}
	for _, part := range catalog.Tables(tx, t.Partition.Parts) {
		holds, err := e.Within(ctx, tx, part)
		if err != nil {
			return t // the caller has an error to report already
		}
		if in, _ := holds.Eval(row); in == true {
			return e.PartitionOf(ctx, tx, part, row)
		}
	}
	return t
}

func (r *run) partitionOf(t *catalog.Table, row types.Row) *catalog.Table {
	return r.env.PartitionOf(r.Ctx, r.Tx, t, row)
}

// throughTop leads a foreign key to the index that the topmost table keeps for its parent, a
// partition.
func (ref *reference) throughTop(r catalog.Reader) error {
	ref.stored, _ = ref.parent.Within(r)
	if ref.stored.Index(ref.Key) != nil {
		// The partition's own descriptor of that partial index lacks the condition, which a
		// row with nothing but the key wouldn't meet.
		own := *ref.index
		own.Primary = false
		ref.index = &own
		return nil
	}
	for i := range ref.stored.Indexes {
		if ix := &ref.stored.Indexes[i]; ix.Unique && ix.Plain() && slices.Equal(ix.Columns, ref.index.Columns) {
			ref.index, ref.wide = ix, true
			return nil
		}
	}
	return sqlerr.New("XX000", "foreign key \"%s\" leads to no index", ref.Name)
}

// mayHold reports whether a key, which may be nil, can be one of the parent's. The key of a wide
// index has all the columns that the table is partitioned by.
func (r *run) mayHold(ref *reference, key types.Row) (bool, error) {
	if key == nil || !ref.wide {
		return key != nil, nil
	}
	return r.inPart(ref.parent, key)
}

// inPart reports whether a row of the topmost table belongs to a partition.
func (r *run) inPart(part *catalog.Table, row types.Row) (bool, error) {
	holds := r.bounds[part]
	if holds == nil {
		var err error
		if holds, err = r.env.Within(r.Ctx, r.Tx, part); err != nil {
			return false, err
		}
		if r.bounds == nil {
			r.bounds = map[*catalog.Table]*Expression{}
		}
		r.bounds[part] = holds
	}
	in, err := holds.Eval(row)
	return in == true, err
}

// mustStay is 0A000 if ON CONFLICT DO UPDATE would take a row out of its partition.
func (r *run) mustStay(t *catalog.Table, old, row types.Row) error {
	if t.Partition == nil {
		return nil
	}
	parts := t.AllParts(r.Tx)
	if !slices.ContainsFunc(append(parts, t), func(t *catalog.Table) bool { return mayMove(t, old, row) }) {
		return nil
	}
	for _, part := range parts {
		was, err := r.inPart(part, old)
		stays := true
		if was {
			stays, err = r.inPart(part, row)
		}
		if err != nil {
			return err
		}
		if !stays {
			return sqlerr.New("0A000", "invalid ON UPDATE specification").
				WithDetail("The result tuple would appear in a different partition than the original tuple.")
		}
	}
	return nil
}

// mayMove reports whether two states of a row may differ in what a table is partitioned by.
func mayMove(t *catalog.Table, old, row types.Row) bool {
	return slices.ContainsFunc(t.Partition.Keys, func(key string) bool {
		i, plain := t.Column(key)
		return !plain || !sameKey(t, []int{i}, old, row)
	})
}

// leavePart is leaveOne for a parent that is a partition. A row that moves to another one is
// deleted from it.
func (r *run) leavePart(ref *reference, old, row types.Row) error {
	if was, err := r.inPart(ref.parent, old); err != nil || !was {
		return err
	}
	if row != nil {
		stays, err := r.inPart(ref.parent, row)
		switch {
		case err != nil:
			return err
		case !stays && ref.parent.Kind() == catalog.KindPartitioned:
			return sqlerr.New("0A000", "cannot move tuple across partitions when a non-root ancestor of the source partition is directly referenced in a foreign key")
		case !stays:
			row = nil
		}
	}
	r.leaveOne(ref, old, row)
	return nil
}
