package plan

import (
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// Node finds rows: it sets some relations of a query to one combination after the other.
// It is *Result, *Scan, *RelScan, *Lookup, *Ends, *Loop, *HashJoin or *MergeJoin.
type Node interface {
	// Estimate guesses how many combinations there are, and what finding them costs.
	Estimate() Estimate
}

// Estimate is a guess: Rows, and Cost in rows that are looked at. Startup is the part of
// Cost that is spent before the first row.
type Estimate struct{ Rows, Cost, Startup float64 }

// costOf is the cost of finding a fraction of the rows.
func (e Estimate) costOf(fraction float64) float64 { return e.Startup + (e.Cost-e.Startup)*fraction }

// Result is one combination of no relations, if Filter is true.
type Result struct{ Filter tree.Expr }

// Scan reads a table.
type Scan struct {
	Rel   int
	Table *catalog.Table
	Path  Path
	// Shortcuts are better paths that not every execution can take, the best first.
	Shortcuts []Shortcut
	Filter    tree.Expr // nil: none
	// KeyOrder keeps even a small table in the order of the path's keys, and not in that of insertion. A
	// merge join needs that, and it is quicker where the order can't show.
	KeyOrder bool
	Estimated
}

// Shortcut is the path for a condition such as $1 IS NULL OR id = $1. It finds all rows unless
// the part that reads no row is true. A partial index is a shortcut unless a parameter is outside
// its condition.
type Shortcut struct {
	Unless tree.Expr
	Path   Path
	cost   float64
}

// RelScan reads a relation that is no stored table: a subquery, functions, values.
type RelScan struct {
	Rel int
	// Of is the relation with the conditions that it checks itself.
	Of *tree.Rel
	// Keys are conditions of Filter by which a system catalog can be searched.
	Keys []CatalogKey
	// Names is such a condition for a scan without Keys, or zero.
	Names  CatalogNames
	Filter tree.Expr
	Estimated
}

// Lookup finds rows by equalities that no index serves, in a relation that is searched many
// times. It reads Direct until that has cost more than Budget. Then it hashes the rows of
// Input by Keys, once for the statement, and looks for Values there.
type Lookup struct {
	Rel          int
	Direct       Node // nil: Input with Filter
	Input        Node // depends on no other row
	Budget       float64
	Keys, Values []tree.Expr
	Filter       tree.Expr // what Direct checks and Input doesn't
	Estimated
}

// Ends gives the first row of each input: all that min and max need to see.
type Ends struct {
	Inputs []Node
	Estimated
}

// Loop reads Inner again for each row of Outer. Inner may look at Outer's relations.
type Loop struct {
	Kind         ast.JoinKind // JoinInner or JoinLeft
	Outer, Inner Node
	// On decides whether two rows are partners; what Inner checks itself isn't in it.
	On tree.Expr
	// Filter must hold for what comes out.
	Filter tree.Expr
	// Keep says that Inner doesn't depend on Outer, so that its rows can be kept.
	Keep bool
	Estimated
}

// HashJoin reads Inner once into a table by its keys, and looks there for each row of
// Outer.
type HashJoin struct {
	Kind                 ast.JoinKind // JoinFull, too
	Outer, Inner         Node
	OuterKeys, InnerKeys []tree.Expr
	On                   tree.Expr // beside the keys
	Filter               tree.Expr
	Estimated
}

// MergeJoin reads both sides in step. Each comes in the ascending order of its key.
type MergeJoin struct {
	Kind               ast.JoinKind // JoinInner or JoinLeft
	Outer, Inner       Node
	OuterKey, InnerKey tree.Expr
	On                 tree.Expr // beside the keys
	Filter             tree.Expr
	Estimated
}

// Estimated is the estimate of a node.
type Estimated Estimate

// Estimate implements Node.
func (e Estimated) Estimate() Estimate { return Estimate(e) }

// Estimate implements Node.
func (*Result) Estimate() Estimate { return Estimate{Rows: 1, Cost: 1} }

// Inputs gives the nodes that a node reads.
func Inputs(n Node) []Node {
	switch n := n.(type) {
	case *Loop:
		return []Node{n.Outer, n.Inner}
	case *HashJoin:
		return []Node{n.Outer, n.Inner}
	case *MergeJoin:
		return []Node{n.Outer, n.Inner}
	case *Lookup:
		return []Node{n.Input}
	case *Ends:
		return n.Inputs
	default:
		return nil
	}
}
