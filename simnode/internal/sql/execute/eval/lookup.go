package eval

import (
	"errors"
	"math"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/stack"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/plan"
	"github.com/anywriter/anywriter/simnode/internal/value/memory"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// lookup searches a relation again and again, by a hash table once that pays: see plan.Lookup.
type lookup struct {
	scan          // for rel and filter
	direct, input source
	budget        int
	keys, values  []Eval
	types         []types.OID
}

// lookupTable is what a run has of a lookup.
type lookupTable struct {
	spent int
	keys  keyBuffer
	rows  *hashedRows // nil until it is built
}

// hashedRows is the input of a lookup by its keys.
type hashedRows struct {
	buckets
	list stack.Of[keyedRow]
}

func (c *Compiler) lookup(n *plan.Lookup) source {
	l := &lookup{
		rel: n.Rel, filter: c.Expr(n.Filter), input: c.node(n.Input), budget: int(min(n.Budget, math.MaxInt32)),
	}
	if n.Direct != nil {
		l.direct = c.node(n.Direct)
	}
	l.values, l.keys, l.types = c.keyPairs(n.Values, n.Keys)
	return l
}

func (l *lookup) each(f *Frame, yield func() (bool, error)) (bool, error) {
	t := f.lookups[l]
	if t == nil {
		if t = new(lookupTable); f.lookups == nil {
			f.lookups = map[*lookup]*lookupTable{}
		}
		f.lookups[l] = t
	}
	if t.rows == nil && t.spent > l.budget {
		if err := l.build(f, t); err != nil {
			return false, err
		}
	}
	if t.rows != nil {
		// An error is left to the filter, which raises it if a row gets that far.
		if key, ok, err := t.keys.hash(f, l.values, l.types); ok {
			return l.offerBucket(f, t.rows, key, yield)
		} else if err == nil {
			return true, nil
		}
	}
	before := f.seen
	defer func() { t.spent += f.seen - before + 1 }()
	if l.direct != nil {
		return l.direct.each(f, yield)
	}
	return l.input.each(f, func() (bool, error) { return pass(f, l.filter, yield) })
}

// offerBucket offers the rows with a key.
func (l *lookup) offerBucket(f *Frame, rows *hashedRows, key []byte, yield func() (bool, error)) (bool, error) {
	for i := rows.first(rows.keys.find(key)); i >= 0; i = rows.next(i) {
		r := rows.list.At(i)
		if more, err := l.offerNext(r.key, r.row, f, yield); !more {
			return false, err
		}
	}
	return true, nil
}

// build hashes the input. It sees rows that a search might never reach, so a data exception in
// one of them only means that the searches go on without a table.
func (l *lookup) build(f *Frame, t *lookupTable) error {
	rows := new(hashedRows)
	_, err := l.input.each(f, func() (bool, error) {
		key, ok, err := t.keys.hash(f, l.keys, l.types)
		if ok {
			rows.add(key)
			rows.list.Push(f.shown(l.rel))
			err = f.keep(&f.held, memory.EntryBytes+int64(len(key))+f.shown(l.rel).bytes())
		}
		return true, err
	})
	if e := (*sqlerr.Error)(nil); l.direct != nil && errors.As(err, &e) && strings.HasPrefix(e.Code, "22") {
		t.spent = math.MinInt
		return nil
	}
	t.rows = rows
	return err
}
