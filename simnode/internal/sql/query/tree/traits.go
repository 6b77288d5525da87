package tree

import "slices"

// Traits are what a cursor must know of its query.
type Traits struct {
	// Backward says that PostgreSQL's plan could run backward, so that a cursor scrolls
	// without being asked.
	Backward bool
	Locks    bool // SELECT … FOR UPDATE and its kin
	Writes   bool // INSERT, UPDATE or DELETE in WITH
}

// TraitsOf gives those of a query.
func TraitsOf(q *Query) Traits {
	return Traits{
		Backward: backward(q),
		Locks:    len(q.Locks) > 0,
		Writes:   slices.ContainsFunc(q.CTEs, func(c *CTE) bool { return c.Command != nil }),
	}
}

// backward knows the plans that run backward: scans, and a sort over anything.
func backward(q *Query) bool {
	switch {
	case q.Distinct, len(q.SetCalls) > 0, len(q.Locks) > 0:
		return false
	case len(q.Sort) > 0:
		return true
	case q.Grouped, len(q.WindowCalls) > 0, len(q.From) != 1, len(q.Rels) != 1:
		return false
	}
	rel := q.Rels[0]
	switch {
	case rel.Query != nil:
		return backward(rel.Query)
	case rel.Set != nil:
		return rel.Set.All && backward(rel.Set.Left) && backward(rel.Set.Right)
	}
	return true
}
