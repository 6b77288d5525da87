package plan

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/cache/rowsample"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Database is what a Planner knows of tables and types.
type Database interface {
	// Rows estimates how many rows a table has.
	Rows(t *catalog.Table) int
	// Sample gives up to n of them, drawn at random.
	Sample(t *catalog.Table, n int) *rowsample.Sample
	RelationByOID(oid uint32) (*catalog.Relation, bool)
}

// Planner plans the queries of one statement. It is not safe for concurrent use.
type Planner struct {
	DB Database
	// Ctx ends the planning with its cause. It may be nil.
	Ctx context.Context
	// Functions are those of users that the statement calls. Their names promise nothing.
	Functions []*catalog.Function
	// Sizes has the tables whose size a plan rests on.
	Sizes Sizes
	// Actuals, if not nil, asks that the plans be measured when they run.
	Actuals    Actuals
	needed     map[*tree.Query]*tree.Query
	existence  map[*tree.Query]bool // the queries of which only the presence of a row matters
	plans      map[*tree.Query]*Plan
	samples    map[*catalog.Table]*Sample
	candidates map[*tree.Subquery]*tree.Subquery
	rounds     []*tree.CTE // the recursive queries that are being planned
	// filtered counts the open subqueries whose full joins PostgreSQL may reduce; see inFilteredSubquery.
	filtered int
	err      error
}

// stopped reports whether planning has failed or was cancelled. Any plan will do from then on.
func (pl *Planner) stopped() bool {
	if pl.err == nil && pl.Ctx != nil && pl.Ctx.Err() != nil {
		pl.err = context.Cause(pl.Ctx)
	}
	return pl.err != nil
}

// usersOwn reports whether a call is of a function that a user has defined.
func (pl *Planner) usersOwn(c *tree.Call) bool {
	return slices.ContainsFunc(pl.Functions, func(f *catalog.Function) bool { return f.OID == c.Fn.OID })
}

// Sizes are tables with the number of rows that they had.
type Sizes []tableSize

type tableSize struct {
	table *catalog.Table
	rows  int
}

// Hold reports whether no table has grown or shrunk so much that plans should be made anew.
func (s Sizes) Hold(db Database) bool {
	// A table that grows to a million rows causes about ten new plans.
	const factor, few = 3, 50
	for _, t := range s {
		if now := db.Rows(t.table); max(now, t.rows) > factor*max(min(now, t.rows), few) {
			return false
		}
	}
	return true
}

func (pl *Planner) rows(t *catalog.Table) int {
	for _, known := range pl.Sizes {
		if known.table == t {
			return known.rows
		}
	}
	pl.Sizes = append(pl.Sizes, tableSize{t, pl.DB.Rows(t)})
	return pl.Sizes[len(pl.Sizes)-1].rows
}

// sample gives nil for a table with too few rows.
func (pl *Planner) sample(t *catalog.Table) *Sample {
	s, ok := pl.samples[t]
	if !ok {
		if drawn := pl.DB.Sample(t, sampleSize); len(drawn.Rows) > 1 {
			s = &Sample{drawn: drawn, size: float64(max(pl.rows(t), len(drawn.Rows)))}
		}
		put(&pl.samples, t, s)
	}
	return s
}

// put stores in a map that is made when it is first needed.
func put[K comparable, V any](m *map[K]V, key K, value V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[key] = value
}

// Base gives the type that a domain is made of, and any other type as it is.
func (pl *Planner) Base(t types.OID) types.OID {
	if t >= catalog.FirstUserOID && pl.DB != nil {
		if rel, ok := pl.DB.RelationByOID(t); ok && rel.Type != nil && rel.Type.Kind == 'd' {
			return pl.Base(rel.Type.Base)
		}
	}
	return t
}

// Inside says that the queries planned until leave is called are part of a recursive CTE.
func (pl *Planner) Inside(c *tree.CTE) (leave func()) {
	pl.rounds = append(pl.rounds, c)
	return func() { pl.rounds = pl.rounds[:len(pl.rounds)-1] }
}

// Varies reports whether a query's result depends on where the statement stands: on a row
// around it or a round of a recursion, also by way of a CTE.
func (pl *Planner) Varies(q *tree.Query) bool { return pl.varies(q, map[*tree.CTE]bool{}) }

func (pl *Planner) varies(q *tree.Query, seen map[*tree.CTE]bool) bool {
	found := q.Correlated()
	tree.Walk(&tree.Subquery{Query: q}, nil, func(q *tree.Query) {
		for _, c := range q.CTEs {
			seen[c] = true
		}
		for _, r := range q.Rels {
			if c := r.CTE; c != nil && !seen[c] {
				seen[c] = true
				found = found || slices.Contains(pl.rounds, c) || c.Query != nil && pl.varies(c.Query, seen)
			}
		}
	})
	return found
}
