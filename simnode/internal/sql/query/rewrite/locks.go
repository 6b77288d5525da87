package rewrite

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// lockInside passes FOR UPDATE and its kin on to the subqueries that they name and that are
// still there, if each row of those stands for rows of tables.
func lockInside(q *tree.Query) {
	for _, l := range q.Locks {
		for _, rel := range l.Rels {
			r := q.Rels[rel]
			if r.Query == nil || obstacle(r.Query) != "" {
				continue
			}
			sub, inner := *r.Query, tree.Lock{Strength: l.Strength, Wait: l.Wait}
			for i, r := range sub.Rels {
				if r.CTE == nil && (r.Query == nil || obstacle(r.Query) == "") {
					inner.Rels = append(inner.Rels, i)
				}
			}
			sub.Locks = append(slices.Clip(sub.Locks), inner)
			r.Query = &sub
		}
	}
}

// CheckLocks fails with 0A000 if FOR UPDATE or its kin name a subquery or a view whose rows
// don't stand for rows of tables.
func CheckLocks(q *tree.Query) error {
	for _, l := range q.Locks {
		for _, rel := range l.Rels {
			if what := obstacleIn(q.Rels[rel], false); what != "" {
				return sqlerr.New("0A000", "%v is not allowed with %s", l.Strength, what)
			}
		}
	}
	return nil
}

// CheckOuterLocks fails with 0A000 if a query locks a table that an outer join may leave without
// a row. q is a result of Query, so that joins that are inner ones in effect don't count.
func CheckOuterLocks(q *tree.Query) error {
	for _, l := range q.Locks {
		for _, rel := range l.Rels {
			if q.Rels[rel].Table != nil && nullableBy(q.From, rel) != ast.JoinInner {
				return sqlerr.New("0A000", "%v cannot be applied to the nullable side of an outer join", l.Strength)
			}
		}
	}
	return nil
}

// obstacleIn looks for an obstacle at all levels of a relation. Inside a view PostgreSQL accepts,
// and doesn't lock, a set operation or a query that reads only functions.
func obstacleIn(r *tree.Rel, inView bool) string {
	if r.Query == nil {
		return ""
	}
	inView = inView || r.View != nil
	if inView && !slices.ContainsFunc(r.Query.Rels, func(r *tree.Rel) bool { return r.Table != nil || r.Query != nil }) {
		return ""
	}
	what := obstacle(r.Query)
	for _, inner := range r.Query.Rels {
		if what == "" {
			what = obstacleIn(inner, inView)
		}
	}
	return what
}

// obstacle names what keeps the rows of a query from being locked, "" if nothing does.
func obstacle(q *tree.Query) string {
	switch {
	case len(q.Rels) > 0 && q.Rels[0].Set != nil:
		return "UNION/INTERSECT/EXCEPT"
	case q.Distinct:
		return "DISTINCT clause"
	case len(q.Groups) > 0:
		return "GROUP BY clause"
	case q.Having != nil:
		return "HAVING clause"
	case q.Grouped:
		return "aggregate functions"
	case len(q.WindowCalls) > 0:
		return "window functions"
	case len(q.SetCalls) > 0:
		return "set-returning functions in the target list"
	}
	return ""
}
