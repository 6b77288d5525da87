package tree

import (
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/function/core"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/collation"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// OutputColumn describes one column of a result, as RowDescription needs it.
type OutputColumn struct {
	Name      string
	Type      types.OID
	TypMod    int32
	TableOID  uint32 // 0 if the column is not a table's
	Attr      int16  // number of the column in its table, from 1
	Collation collation.Collation
	// Domain is the column's own type, if Type has been replaced by that domain's base for a client.
	Domain types.OID
}

// Field gives the column as a field of a record.
func (c OutputColumn) Field() types.Field {
	if c.Domain != 0 {
		return types.Field{Name: c.Name, Type: c.Domain, TypMod: types.NoTypmod}
	}
	return types.Field{Name: c.Name, Type: c.Type, TypMod: c.TypMod, Collation: c.Collation}
}

// Query is a query. Its steps in their order: the rows of From that meet Where; groups,
// if it is Grouped, and those that meet Having; window calls; Targets; DISTINCT; Sort;
// Offset and Limit. Set operations and VALUES are relations, so that they need no other
// form.
type Query struct {
	CTEs []*CTE
	// Rels are the relations of this level, by their numbers in Column.Rel.
	Rels  []*Rel
	From  []FromItem // with commas between
	Where Expr
	// Guards is how many of the first conjuncts of Where hide rows of relation 0 from the others.
	// Only the query of an UPDATE or DELETE has any.
	Guards int
	// CurrentOf limits relation 0 to the row of a cursor. It is a Const or Param of type refcursor.
	CurrentOf Expr

	Grouped    bool
	Groups     []Expr
	Sets       [][]int // grouping sets: positions in Groups; nil means one of all of them
	Aggregates []*Aggregate
	Having     Expr

	Windows     []*Window
	WindowCalls []*WindowCall

	// Targets may be longer than Columns: the rest are sort keys that the client doesn't
	// see.
	Targets []Expr
	Columns []OutputColumn
	// SetCalls are the set-returning calls in Targets, which read them as SetRef: there is
	// a row for every value of the longest.
	SetCalls []*Call

	Distinct   bool
	DistinctOn []int // positions in Targets; nil means all of Columns
	Sort       []SortKey
	Limit      Expr // int8
	Ties       bool
	Offset     Expr // int8
	Locks      []Lock
}

// Rel is a relation of a query. One of Table, Query, Command, CTE, Set, Calls and Values is
// set.
type Rel struct {
	Name    string // as the query calls it, for EXPLAIN and messages
	Table   *catalog.Table
	Query   *Query // a subquery, or that of View
	View    *catalog.Table
	CTE     *CTE
	Set     *SetOperation
	Calls   []*FromCall // functions, side by side
	Values  [][]Expr
	Lateral bool
	// Ordinality adds the number of the row to Calls.
	Ordinality bool
	Columns    []OutputColumn
	Aliases    []string // that the query gives the first columns
}

// FromCall is a function in FROM. Width is how many columns it gives: a result that is a
// composite is taken apart if Spread is set.
type FromCall struct {
	Call    Expr
	Width   int
	Spread  bool
	Defined bool // Defined is set if the columns come from a definition list
}

// CTE is a query of WITH. One of Query and Command is set.
type CTE struct {
	Name    string
	Query   *Query
	Command Command // INSERT, UPDATE or DELETE
	Columns []OutputColumn
	// Recursive ones have a Query whose only relation is a union: its right side reads
	// the CTE, which is the rows of the round before.
	Recursive bool
	// Uses counts the relations that read it.
	Uses int
	// Listed counts the columns that were named in a list.
	Listed int
	// Materialized is what was written, nil if nothing was.
	Materialized *bool
	// Trail is nil without SEARCH and CYCLE.
	Trail *Trail
}

// Trail is SEARCH and CYCLE of a recursive query. Their columns follow those of the query: the
// sequence of SEARCH, then the mark and the path of CYCLE.
type Trail struct {
	// Hidden counts the added columns while the recursive term is analysed, in which * leaves them out.
	Hidden        int
	Rel           int   // the relation of the union's right side that reads the CTE
	Search, Cycle []int // positions of the columns that the clause names; nil without it
	Breadth       bool
	// Marked and Unmarked are the constants for rows that close a cycle and for the others.
	Marked, Unmarked Expr
}

// SetOperation combines two queries of equal width.
type SetOperation struct {
	Kind        ast.SetKind
	All         bool
	Left, Right *Query
}

// FromItem is *RelItem or *Join.
type FromItem interface{ from() }

// RelItem is a relation in FROM.
type RelItem struct{ Rel int }

// Join joins two items. On nil joins everything.
type Join struct {
	Kind        ast.JoinKind
	Left, Right FromItem
	On          Expr
	Using       []string // the names that On was made of, by USING or NATURAL
}

func (*RelItem) from() {}
func (*Join) from()    {}

// Aggregate is one aggregate call of a query.
type Aggregate struct {
	Name     string
	OID      uint32 // in pg_proc if a user or an extension has made the aggregate, otherwise 0
	New      func(c *core.Context, direct []types.Datum) core.Accumulator
	Args     []Expr // none for count(*)
	Direct   []Expr // of an ordered-set aggregate
	Distinct bool
	Sort     []SortExpr
	Filter   Expr
	JSON     JSON // the zero value, unless it is written as JSON_ARRAYAGG or JSON_OBJECTAGG
}

// SortExpr is a key of an order inside a query.
type SortExpr struct {
	Expr             Expr
	Desc, NullsFirst bool
}

// SortKey orders by an output of Query.Targets.
type SortKey struct {
	Target     int // position in Query.Targets
	Desc       bool
	NullsFirst bool
	Implied    bool // by DISTINCT ON; such keys come last
}

// OrderBy returns the keys of Sort that ORDER BY has.
func (q *Query) OrderBy() []SortKey {
	for i, k := range q.Sort {
		if k.Implied {
			return q.Sort[:i]
		}
	}
	return q.Sort
}

// Window is a window of a query.
type Window struct {
	Partition []Expr
	Sort      []SortExpr
	Frame     *ast.WindowFrame // Frame has offsets that the fields below replace
	Start     Expr
	End       Expr
}

// Keys gives the order in which the window needs its rows: by partition, and then by Sort.
func (w *Window) Keys() []SortExpr {
	var keys []SortExpr
	for _, e := range w.Partition {
		keys = append(keys, SortExpr{Expr: e})
	}
	return append(keys, w.Sort...)
}

// WindowCall is one call with OVER. One of Aggregate and Name is set.
type WindowCall struct {
	Window    int
	Aggregate *Aggregate
	Name      string // of a window function
	T         types.OID
	Args      []Expr
	// Most, if set, ends the query before the first row in which the call gives more. It is an int8
	// that is not NULL and reads no row. Only the planner sets it, for a call whose values never fall.
	Most Expr
}

// Lock locks the rows of some relations.
type Lock struct {
	Rels     []int
	Strength ast.LockStrength
	Wait     ast.LockWait
}
