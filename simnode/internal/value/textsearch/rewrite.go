package textsearch

import (
	"bytes"
	"cmp"
	"slices"
)

// Indexable is querytree: what is left of a query without its negations, "T" if nothing is.
func (q *Query) Indexable() string {
	rest := &Query{Root: q.Root.positive()}
	if rest.Root == nil && q.Root != nil {
		return "T"
	}
	return string(rest.AppendText(nil, nil))
}

func (n *Node) positive() *Node {
	if n == nil || n.Op == Not {
		return nil
	}
	out := *n
	switch out.Left, out.Right = n.Left.positive(), n.Right.positive(); {
	case n.Op == Word, out.Left != nil && out.Right != nil:
		return &out
	case n.Op == Or:
		return nil
	}
	return cmp.Or(out.Left, out.Right)
}

// Rewrite is ts_rewrite: it puts by in the place of each occurrence of target. The order and nesting
// of the operands of AND and OR don't count.
func (q *Query) Rewrite(target, by *Query) *Query {
	if q.Root == nil || target.Root == nil {
		return q
	}
	return &Query{Root: q.Root.clause(true).sorted().replace(target.Root.clause(true).sorted(), by.Root).node()}
}

// Sorted returns the query with the operands of AND and OR in the order in which Rewrite finds them.
func (q *Query) Sorted() *Query {
	if q.Root == nil {
		return q
	}
	return &Query{Root: q.Root.clause(true).sorted().node()}
}

// clause is a word, or an operator with any number of operands, the rightmost first.
type clause struct {
	head     *Node
	operands []*clause
	final    bool // final is set if the clause is a replacement, and isn't searched again
}

// clause converts a node. With flat, a run of AND or of OR becomes one clause.
func (n *Node) clause(flat bool) *clause {
	out := &clause{head: n}
	for _, side := range []*Node{n.Right, n.Left} {
		switch {
		case side == nil:
		case flat && side.Op == n.Op && (n.Op == And || n.Op == Or):
			out.operands = append(out.operands, side.clause(flat).operands...)
		default:
			out.operands = append(out.operands, side.clause(flat))
		}
	}
	return out
}

// compare orders as Query.AppendKey does, so that results read as in PostgreSQL.
func (c *clause) compare(d *clause) int {
	key := func(n *Node) []byte { return (&Node{Op: n.Op, Word: n.Word}).appendKey(nil) }
	if n := cmp.Or(bytes.Compare(key(c.head), key(d.head)), len(d.operands)-len(c.operands)); n != 0 {
		return n
	}
	n := slices.CompareFunc(c.operands, d.operands, (*clause).compare)
	if n == 0 && c.head.Op == Phrase {
		return d.head.Distance - c.head.Distance
	}
	return n
}

func (c *clause) sorted() *clause {
	for _, x := range c.operands {
		x.sorted()
	}
	if c.head.Op != Phrase {
		slices.SortStableFunc(c.operands, (*clause).compare)
	}
	return c
}

// without returns the operands of c that target lacks, or nil unless c has all of target's.
func (c *clause) without(target *clause) (rest []*clause) {
	wanted := target.operands
	for _, x := range c.operands {
		if len(wanted) > 0 && x.compare(wanted[0]) == 0 {
			wanted = wanted[1:]
		} else {
			rest = append(rest, x)
		}
	}
	if len(wanted) > 0 || c.head.Op != target.head.Op {
		return nil
	}
	return rest
}

// replace returns nil if nothing is left of c. by may be nil.
func (c *clause) replace(target *clause, by *Node) *clause {
	switch equal := c.compare(target) == 0; {
	case c.final, !equal && c.head.Op == Word:
		return c
	case equal && by == nil:
		return nil
	case equal:
		return by.clause(false)
	}
	if rest := c.without(target); rest != nil {
		if c.operands = rest; by != nil {
			c.operands = append(rest, &clause{head: by, operands: by.clause(false).operands, final: true})
			c.sorted()
		}
	}
	var kept []*clause
	for _, x := range c.operands {
		if x = x.replace(target, by); x != nil {
			kept = append(kept, x)
		}
	}
	switch {
	case kept == nil:
		return nil
	case len(kept) == 1 && c.head.Op != Not:
		return kept[0]
	}
	return &clause{head: c.head, operands: kept}
}

// node pairs the operands: the first two, and then the others from the last.
func (c *clause) node() *Node {
	if c == nil {
		return nil
	}
	switch c.head.Op {
	case Word:
		return c.head
	case Not:
		return &Node{Op: Not, Right: c.operands[0].node()}
	}
	out := &Node{Op: c.head.Op, Distance: c.head.Distance, Right: c.operands[0].node(), Left: c.operands[1].node()}
	for _, x := range slices.Backward(c.operands[2:]) {
		out = &Node{Op: out.Op, Right: out, Left: x.node()}
	}
	return out
}
