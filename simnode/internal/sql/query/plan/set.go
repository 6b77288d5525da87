package plan

import (
	"math/bits"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
)

// Set is a set of relations of one query.
type Set uint64

// maxRels is how many relations a Set can hold.
const maxRels = 64

func setOf(rel int) Set { return 1 << rel }

// RelsOf gives the relations of its own query that an expression reads, in its queries
// too.
func RelsOf(e tree.Expr) Set {
	var out Set
	tree.ExprRefs(e, func(c *tree.Column) {
		if c.Up == 0 {
			out |= setOf(c.Rel)
		}
	})
	return out
}

// relsOfQuery gives the relations that a query inside reads of the one around it.
func relsOfQuery(q *tree.Query) Set {
	var out Set
	tree.Refs(q, func(c *tree.Column) {
		if c.Up == 0 {
			out |= setOf(c.Rel)
		}
	})
	return out
}

// only gives the relation of a set that has just one.
func (s Set) only() (rel int, ok bool) {
	return bits.TrailingZeros64(uint64(s)), bits.OnesCount64(uint64(s)) == 1
}
