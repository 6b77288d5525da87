package rewrite

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// A list of terms with UNION between them is a tree as deep as it is long. The planner looks at all that is below
// each level, and each row passes through all levels above its term, so such a tree has a quadratic cost. A
// list that keeps changing between UNION, INTERSECT and EXCEPT can't be regrouped, and still has that cost.

// longChain is the number of terms from which a list is regrouped. It exceeds the depth of any regrouped tree, and
// EXPLAIN shows shorter lists as they were written.
const longChain = 32

// BalanceSets regroups each long list of equal set operations among the relations of a query into a balanced tree.
// The rows and their order stay the same.
func BalanceSets(in *tree.Query) *tree.Query {
	q := in
	for i, r := range in.Rels {
		if r.Set == nil || !continuesChain(r.Set.Left, r) {
			continue
		}
		if chain := chainOf(r); len(chain.terms) >= longChain {
			copied, rel := *q, *r
			rel.Set = chain.balanced()
			copied.Rels = slices.Clone(q.Rels)
			copied.Rels[i], q = &rel, &copied
		}
	}
	return q
}

// setChain is a list of terms with the same set operation between them.
type setChain struct {
	rel   *tree.Rel
	terms []setTerm
}

// setTerm is a term of a setChain. depth counts the set operations around it.
type setTerm struct {
	query *tree.Query
	depth int
}

func chainOf(r *tree.Rel) setChain {
	var terms []setTerm
	set, depth := r.Set, 1
	for ; continuesChain(set.Left, r); set, depth = set.Left.Rels[0].Set, depth+1 {
		terms = append(terms, setTerm{set.Right, depth})
	}
	terms = append(terms, setTerm{set.Right, depth}, setTerm{set.Left, depth})
	slices.Reverse(terms)
	return setChain{r, terms}
}

// continuesChain reports whether q only passes on the rows of a set operation like that of r.
func continuesChain(q *tree.Query, r *tree.Rel) bool {
	if len(q.Rels) != 1 || q.Rels[0].Set == nil || !simple(q) || q.Where != nil || len(q.CTEs) > 0 {
		return false
	}
	inner := q.Rels[0]
	isCast := func(target tree.Expr) bool {
		_, isColumn := target.(*tree.Column)
		return !isColumn
	}
	comparesAlike := func(a, b tree.OutputColumn) bool { return a.Type == b.Type && a.Collation == b.Collation }
	absorbs := r.Set.Kind == ast.SetUnion && !r.Set.All // it removes the duplicates of a UNION ALL too
	return inner.Set.Kind == r.Set.Kind && (inner.Set.All == r.Set.All || absorbs) &&
		!slices.ContainsFunc(q.Targets, isCast) && slices.EqualFunc(inner.Columns, r.Columns, comparesAlike)
}

// balanced returns the regrouped operation. EXCEPT isn't associative, so it subtracts all later terms at once.
func (c setChain) balanced() *tree.SetOperation {
	set := *c.rel.Set
	inner, firsts := set, len(c.terms)/2
	if set.Kind == ast.SetExcept {
		inner.Kind, inner.All, firsts = ast.SetUnion, true, 1
	}
	set.Left, set.Right = c.group(c.terms[:firsts], inner, 1), c.group(c.terms[firsts:], inner, 1)
	return &set
}

// group returns a query that combines some terms by the kind of set, and stands inside depth set operations.
func (c setChain) group(terms []setTerm, set tree.SetOperation, depth int) *tree.Query {
	if len(terms) == 1 {
		levels := depth - terms[0].depth
		return moving(func(up, rel int) (int, int) { return up + levels, rel }).query(terms[0].query, 1)
	}
	half := len(terms) / 2
	set.Left, set.Right = c.group(terms[:half], set, depth+1), c.group(terms[half:], set, depth+1)
	q := *c.rel.Set.Left // it only passes rows on
	rel := *q.Rels[0]
	rel.Set, q.Rels = &set, []*tree.Rel{&rel}
	return &q
}
