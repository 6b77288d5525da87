package eval

import (
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// hashJoin joins by looking for partners in a table of the inner side.
type hashJoin struct {
	outer, inner         side
	kind                 ast.JoinKind
	outerKeys, innerKeys []Eval
	types                []types.OID
	on, filter           Eval
}

func (c *Compiler) hashJoin(n *plan.HashJoin) source {
	out := &hashJoin{
		outer: c.side(n.Outer), inner: c.side(n.Inner), kind: n.Kind,
		on: c.Expr(n.On), filter: c.Expr(n.Filter),
	}
	out.outerKeys, out.innerKeys, out.types = c.keyPairs(n.OuterKeys, n.InnerKeys)
	return out
}

// joinTable has the rows of the inner side by their keys.
type joinTable struct {
	buckets
	rows    tuples
	matched []bool // matched marks the rows that have had a partner.
}

// each reads the inner side when the first outer row comes, and no further outer rows of an inner
// join if that side is empty. As in PostgreSQL, the other side may then be endless or faulty.
func (j *hashJoin) each(f *Frame, yield func() (bool, error)) (bool, error) {
	var table *joinTable
	var held memory.Hold
	defer f.release(&held)
	var keys keyBuffer
	empty := false
	more, err := j.outer.each(f, func() (_ bool, err error) {
		if table == nil {
			table, err = j.build(f, &held)
			if empty = table.rows.len == 0 && j.kind == ast.JoinInner; err != nil || empty {
				return false, err
			}
		}
		key, ok, err := keys.hash(f, j.outerKeys, j.types)
		if err != nil {
			return false, err
		}
		matched := false
		if ok {
			more, err := j.partners(f, table, key, &matched, yield)
			if err != nil || !more {
				return false, err
			}
		}
		if matched || j.kind == ast.JoinInner {
			return true, nil
		}
		j.inner.missing(f)
		return pass(f, j.filter, yield)
	})
	if err != nil || !more || j.kind != ast.JoinFull {
		return err == nil && (more || empty), err
	}
	if table == nil {
		if table, err = j.build(f, &held); err != nil {
			return false, err
		}
	}
	return j.unmatched(f, table, yield)
}

// partners yields the frame's outer row with each of its partners, and sets matched if it has any.
func (j *hashJoin) partners(f *Frame, table *joinTable, key []byte, matched *bool, yield func() (bool, error)) (bool, error) {
	for i := table.first(table.keys.find(key)); i >= 0; i = table.next(i) {
		if err := f.Alive(); err != nil {
			return false, err
		}
		table.rows.restore(f, i)
		ok, err := Test(j.on, f)
		if err != nil {
			return false, err
		}
		if !ok {
			continue
		}
		*matched, table.matched[i] = true, true
		if more, err := pass(f, j.filter, yield); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

// unmatched ends a full join with the inner rows that have had no partner.
func (j *hashJoin) unmatched(f *Frame, table *joinTable, yield func() (bool, error)) (bool, error) {
	j.outer.missing(f)
	for number := range table.keys.len() {
		for i := table.first(number); i >= 0; i = table.next(i) {
			if err := f.Alive(); err != nil {
				return false, err
			}
			if table.matched[i] {
				continue
			}
			table.rows.restore(f, i)
			if more, err := pass(f, j.filter, yield); err != nil || !more {
				return false, err
			}
		}
	}
	return true, nil
}

func (j *hashJoin) build(f *Frame, held *memory.Hold) (*joinTable, error) {
	table := &joinTable{rows: tuples{rels: j.inner.rels}}
	var keys keyBuffer
	_, err := j.inner.each(f, func() (bool, error) {
		key, ok, err := keys.hash(f, j.innerKeys, j.types)
		if err != nil {
			return false, err
		}
		if !ok {
			if j.kind != ast.JoinFull {
				return true, nil
			}
			key = nil // a key with a NULL has no partner, but comes out
			if len(j.innerKeys) > 0 {
				key = []byte("null")
			}
		}
		bytes := table.rows.save(f)
		if table.add(key) {
			bytes += 2*memory.EntryBytes + int64(len(key))
		}
		return true, f.keep(held, bytes)
	})
	table.matched = make([]bool, table.rows.len)
	return table, err
}
