package plan

import (
	"math"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Guesses for the tables of pg_catalog, whose rows aren't made until a statement runs.
const (
	catalogRows = 10000 // pg_attribute with a few hundred tables
	// catalogFanout is by how much the rows multiply with each column of an index that has no value.
	catalogFanout = 5
)

// CatalogKey is a condition column = value by which a system catalog can be searched. Both are
// OIDs, or both are strings that are compared by their bytes.
type CatalogKey struct {
	Column int
	Value  tree.Expr // the same for the whole scan
}

// CatalogNames is a condition column IN (names) by which a system catalog can be searched.
type CatalogNames struct {
	Column int
	Names  []tree.Expr // the same for the whole scan
}

func isCatalog(r *tree.Rel) bool {
	return r.Table != nil && r.Table.System() && r.Table.Kind() == catalog.KindTable
}

// searchCatalog gives keys to the scan of a system catalog where PostgreSQL has an index for its
// conditions. Tools rely on those indexes when they send a query for each table.
func (p *search) searchCatalog(n *RelScan, quals []qual) {
	t := n.Of.Table
	values := map[string]tree.Expr{}
	for _, q := range quals {
		column, value := p.comparedColumn(q.expr, n.Rel)
		// A value from another row usually narrows more than a literal does.
		if column != nil && (values[t.Columns[column.Attr].Name] == nil || tree.Has[*tree.Column](value)) {
			values[t.Columns[column.Attr].Name] = value
		}
	}
	if len(values) == 0 {
		return
	}
	for _, ix := range pgdata.IndexesOf(t.OID) {
		var keys []CatalogKey
		open := len(ix.Columns)
		for _, name := range ix.Columns {
			i, ok := t.Column(name)
			if !ok || values[name] == nil {
				break
			}
			if open--; sameDatum(t.Columns[i].Type, values[name].Type()) {
				keys = append(keys, CatalogKey{i, values[name]})
			}
		}
		if !ix.Unique {
			open++
		}
		if rows := math.Pow(catalogFanout, float64(open)); keys != nil {
			n.Keys, n.Rows, n.Cost = append(n.Keys, keys...), min(n.Rows, rows), min(n.Cost, rows)
		}
	}
	// No index of PostgreSQL begins with these names, but migrations look for them. Many tables may
	// share one, so a search by the table is better.
	const rowsOfName = catalogRows / 10
	for _, name := range []string{"tgname", "polname"} {
		if value := values[name]; n.Keys == nil && value != nil && sameDatum(types.Name, value.Type()) {
			i, _ := t.Column(name)
			n.Keys = []CatalogKey{{i, value}}
			n.Cost = min(n.Cost, rowsOfName)
		}
	}
}

// searchCatalogByNames gives a list of names to the scan of a system catalog that has no keys, where an
// index of PostgreSQL begins with their column.
func (p *search) searchCatalogByNames(n *RelScan, quals []qual) {
	if n.Keys != nil {
		return
	}
	t := n.Of.Table
	for _, q := range quals {
		arg, names := p.comparedWithFixed(q.expr)
		column := ownColumn(arg, n.Rel)
		// There are few schemas, and a list of them says little about how many rows a join will find.
		if column == nil || column.T != types.Name || t.Name == "pg_namespace" {
			continue
		}
		for _, ix := range pgdata.IndexesOf(t.OID) {
			if ix.Columns[0] == t.Columns[column.Attr].Name {
				rows := float64(catalogFanout * len(names))
				n.Names = CatalogNames{column.Attr, names}
				n.Rows, n.Cost = min(n.Rows, rows), min(n.Cost, rows)
				return
			}
		}
	}
}

// comparedWithFixed takes apart arg = value and arg IN (values), where each value is a fixedString.
// It returns nil for any other condition.
func (p *search) comparedWithFixed(e tree.Expr) (arg tree.Expr, values []tree.Expr) {
	switch e := e.(type) {
	case *tree.Call:
		for side, value := range e.Args {
			if p.builtinEquality(e) && p.fixedString(value) {
				return e.Args[1-side], []tree.Expr{value}
			}
		}
	case *tree.In:
		for _, test := range e.Tests {
			left, value := p.comparedWithFixed(test)
			if e.Not || !held(left) {
				return nil, nil
			}
			values = append(values, value...)
		}
		return e.Arg, values
	}
	return nil, nil
}

// fixedString reports whether e is a name or a text that reads no row of the query, and is safe to compute early.
func (p *search) fixedString(e tree.Expr) bool {
	if !sameDatum(types.Name, e.Type()) {
		return false
	}
	switch e := bare(e).(type) {
	case *tree.Const, *tree.Param:
		return true
	case *tree.Cast:
		return e.TypMod < 0 && p.fixedString(e.Arg)
	case *tree.Call:
		return p.concatenates(e) && p.fixedString(e.Args[0]) && p.fixedString(e.Args[1])
	}
	return false
}

func (p *search) builtinEquality(c *tree.Call) bool {
	return c.Op == "=" && len(c.Args) == 2 && !p.usersOwn(c)
}

// ownColumn returns the column of rel that e is; otherwise nil.
func ownColumn(e tree.Expr, rel int) *tree.Column {
	if column, ok := bare(e).(*tree.Column); ok && column.Up == 0 && column.Rel == rel && column.Attr >= 0 {
		return column
	}
	return nil
}

// searchesByRow reports whether a node finds a few rows of a system catalog by a value of another row.
// No hash table beats that, because the session keeps the catalog's index.
func searchesByRow(n Node, fromRow func(tree.Expr) bool) bool {
	scan, ok := n.(*RelScan)
	return ok && scan.Cost <= catalogFanout*catalogFanout && slices.ContainsFunc(scan.Keys, func(k CatalogKey) bool { return fromRow(k.Value) })
}

// comparedColumn takes apart column = value, where the column is of rel and the value is the same
// for all its rows. It returns nil for any other condition.
func (p *search) comparedColumn(e tree.Expr, rel int) (*tree.Column, tree.Expr) {
	c, ok := e.(*tree.Call)
	if !ok || !p.builtinEquality(c) {
		return nil, nil
	}
	for side, arg := range c.Args {
		column := ownColumn(arg, rel)
		value := c.Args[1-side]
		if column != nil && RelsOf(value)&setOf(rel) == 0 && !tree.Volatile(value) {
			return column, value
		}
	}
	return nil, nil
}

// sameDatum reports whether a column and a value that are equal in SQL are equal in Go.
func sameDatum(column, value types.OID) bool {
	if column == types.Name {
		return value == types.Name || types.IsString(value)
	}
	return column == types.OidOID && value == types.OidOID
}
