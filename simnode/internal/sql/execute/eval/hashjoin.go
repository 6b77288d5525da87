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

// bucket has the rows of the inner side with one key.
type bucket struct {
	rows    []tuple
	matched []bool // of a full join
}

// each reads the inner side when the first outer row comes, and no further outer rows of an inner
// join if that side is empty. As in PostgreSQL, the other side may then be endless or faulty.
func (j *hashJoin) each(f *Frame, yield func() (bool, error)) (bool, error) {
	var table map[string]*bucket
	var order []*bucket
	var held memory.Hold
	defer f.release(&held)
	var keys keyBuffer
	empty := false
	more, err := j.outer.each(f, func() (_ bool, err error) {
		if table == nil {
			table, order, err = j.build(f, &held)
			if empty = len(table) == 0 && j.kind == ast.JoinInner; err != nil || empty {
				return false, err
			}
		}
		key, ok, err := keys.hash(f, j.outerKeys, j.types)
		if err != nil {
			return false, err
		}
		matched := false
		if b := table[string(key)]; ok && b != nil {
			more, err := j.partners(f, b, &matched, yield)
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
		if _, order, err = j.build(f, &held); err != nil {
			return false, err
		}
	}
	j.outer.missing(f)
	for _, b := range order {
		for i, t := range b.rows {
			if err := f.Alive(); err != nil {
				return false, err
			}
			if b.matched[i] {
				continue
			}
			j.inner.restore(f, t)
			if more, err := pass(f, j.filter, yield); err != nil || !more {
				return false, err
			}
		}
	}
	return true, nil
}

func (j *hashJoin) partners(f *Frame, b *bucket, matched *bool, yield func() (bool, error)) (bool, error) {
	for i, t := range b.rows {
		if err := f.Alive(); err != nil {
			return false, err
		}
		j.inner.restore(f, t)
		ok, err := Test(j.on, f)
		if err != nil {
			return false, err
		}
		if !ok {
			continue
		}
		*matched, b.matched[i] = true, true
		if more, err := pass(f, j.filter, yield); err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

func (j *hashJoin) build(f *Frame, held *memory.Hold) (map[string]*bucket, []*bucket, error) {
	table := map[string]*bucket{}
	var order []*bucket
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
		b, t := table[string(key)], j.inner.save(f)
		bytes := t.bytes()
		if b == nil {
			b, bytes = &bucket{}, bytes+2*memory.EntryBytes+int64(len(key))
			table[string(key)], order = b, append(order, b)
		}
		b.rows, b.matched = append(b.rows, t), append(b.matched, false)
		return true, f.keep(held, bytes)
	})
	return table, order, err
}
