package eval

import (
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// setOperation is UNION, INTERSECT and EXCEPT.
func (c *Compiler) setOperation(r *tree.Rel) producer {
	set := r.Set
	s := &setSides{left: c.Query(set.Left), right: c.Query(set.Right)}
	for _, column := range r.Columns {
		s.types = append(s.types, tree.EqualityType(column.Type, column.Collation))
	}
	switch {
	case set.Kind == ast.SetUnion && set.All:
		return s.unionAll
	case set.Kind == ast.SetUnion:
		return s.union
	}
	return func(f *Frame, yield func(types.Row) (bool, error)) error {
		return s.compare(f, set.Kind == ast.SetIntersect, set.All, yield)
	}
}

type setSides struct {
	left, right *Query
	types       []types.OID
}

func (s *setSides) unionAll(f *Frame, yield func(types.Row) (bool, error)) error {
	stopped := false
	take := func(row types.Row) (bool, error) {
		more, err := yield(row)
		stopped = !more
		return more, err
	}
	if err := s.left.Rows(f.Run, f, take); err != nil || stopped {
		return err
	}
	return s.right.Rows(f.Run, f, take)
}

func (s *setSides) union(f *Frame, yield func(types.Row) (bool, error)) error {
	seen := &seenKeys{run: f.Run}
	defer seen.release()
	return s.unionAll(f, func(row types.Row) (bool, error) {
		if fresh, err := seen.add(appendRowKey(seen.scratch[:0], s.types, row)); !fresh {
			return err == nil, err
		}
		return yield(row)
	})
}

// compare counts the rows of the right side, then passes on those of the left one that
// are among them (INTERSECT) or aren't (EXCEPT); without ALL each once.
func (s *setSides) compare(f *Frame, want, all bool, yield func(types.Row) (bool, error)) error {
	var right keyTable
	var counts []int // by the number in right
	var key []byte
	var held memory.Hold
	defer f.release(&held)
	if err := s.right.Rows(f.Run, f, func(row types.Row) (bool, error) {
		key = appendRowKey(key[:0], s.types, row)
		if number, isNew := right.add(key); !isNew {
			counts[number]++
			return true, nil
		}
		counts = appendDoubling(counts, 1)
		return true, f.keepKey(&held, len(key))
	}); err != nil {
		return err
	}
	seen := &seenKeys{run: f.Run}
	defer seen.release()
	return s.left.Rows(f.Run, f, func(row types.Row) (bool, error) {
		key = appendRowKey(key[:0], s.types, row)
		number := right.find(key)
		found := number >= 0 && counts[number] > 0
		if all && found {
			counts[number]--
		}
		if found != want {
			return true, nil
		}
		if all {
			return yield(row)
		}
		if fresh, err := seen.add(key); !fresh {
			return err == nil, err
		}
		return yield(row)
	})
}
