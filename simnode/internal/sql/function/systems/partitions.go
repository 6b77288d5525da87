package systems

import (
	"cmp"
	"iter"

	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/pgcatalog"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// partitions are the functions that walk through partitioned tables. For a table that is
// neither partitioned nor a partition they give nothing.
func partitions() map[string]core.Code {
	return map[string]core.Code{
		"pg_partition_root": over(partitionRoot), "pg_partition_ancestors": {Rows: partitionAncestors},
		"pg_partition_tree": {Rows: partitionTree},
	}
}

// place is where a table or an index stands among partitions.
type place struct {
	parent  uint32 // 0 for none
	divided bool
}

// placeOf returns the zero place for a relation that is neither partitioned nor a partition.
func placeOf(s *pgcatalog.Source, oid uint32) (p place) {
	rel, ok := s.Reader.RelationByOID(oid)
	if !ok {
		return p
	}
	for _, t := range catalog.Tables(s.Reader, []uint32{cmp.Or(rel.IndexOf, oid)}) {
		p.divided = t.Kind() == catalog.KindPartitioned
		if ix := t.Index(oid); ix != nil {
			p.parent = ix.Parent
		} else if t.IsPart() {
			p.parent = t.Parents[0]
		}
	}
	return p
}

// upwards lists a partition and what it is a part of, the root last.
func upwards(s *pgcatalog.Source, oid uint32) (out []uint32) {
	for p := placeOf(s, oid); p != (place{}); p = placeOf(s, oid) {
		out, oid = append(out, oid), p.parent
	}
	return out
}

func partitionRoot(s *pgcatalog.Source, args []types.Datum) (types.Datum, error) {
	all := upwards(s, args[0].(types.Regclass).OID)
	if len(all) == 0 {
		return nil, nil
	}
	return s.ClassOf(all[len(all)-1]), nil
}

func partitionAncestors(c *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
	return func(yield func(types.Datum, error) bool) {
		s, err := sourceOf(c)
		if err != nil {
			yield(nil, err)
			return
		}
		for _, oid := range upwards(s, args[0].(types.Regclass).OID) {
			if !yield(s.ClassOf(oid), nil) {
				return
			}
		}
	}
}

func partitionTree(c *core.Context, args []types.Datum) iter.Seq2[types.Datum, error] {
	return func(yield func(types.Datum, error) bool) {
		s, err := sourceOf(c)
		if err != nil {
			yield(nil, err)
			return
		}
		all := s.Reader.Relations()
		var walk func(oid uint32, level int32) bool
		walk = func(oid uint32, level int32) bool {
			p := placeOf(s, oid)
			if p == (place{}) {
				return true
			}
			var parent types.Datum
			if p.parent != 0 {
				parent = s.ClassOf(p.parent)
			}
			if !yield(record(s.ClassOf(oid), parent, !p.divided, level), nil) {
				return false
			}
			for _, r := range all {
				if p.divided && placeOf(s, r.OID).parent == oid && !walk(r.OID, level+1) {
					return false
				}
			}
			return true
		}
		walk(args[0].(types.Regclass).OID, 0)
	}
}
