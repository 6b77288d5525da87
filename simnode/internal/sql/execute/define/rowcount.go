package define

import (
	"cmp"
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/relation"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// RowCount is the number of rows that a table has.
type RowCount struct {
	Table uint32
	Count catalog.RowCount
	// Clustered is the new value of catalog.ClusteredColumns.
	Clustered int16
}

// CountRows returns the counts that ANALYZE, VACUUM, REINDEX or CLUSTER makes.
func CountRows(ctx context.Context, env *dml.Env, tx *mvcc.Txn, n *ast.Maintenance) (out []RowCount, _ error) {
	c := relation.Command{Ctx: ctx, Env: env, Tx: tx}
	defer env.Enter(ctx, tx)()
	for _, rel := range maintained(env.Path, tx, n) {
		if !rel.HasRows() || rel.Table.System() || !countsRowsOf(n, rel.Table) {
			continue
		}
		rows, err := c.Count(rel.Table)
		if err = cmp.Or(err, context.Cause(ctx)); err != nil {
			return nil, err
		}
		if last := catalog.CountedRows(tx, rel.Table); n.Command != "REINDEX" || last.ReplacedByBuild(rows) {
			out = append(out, RowCount{rel.OID, catalog.RowCount{Rows: rows, Build: last.Build}, clusteredColumns(tx, n, rel.Table)})
		}
	}
	return out, nil
}

// clusteredColumns returns what catalog.ClusteredColumns is after a command.
func clusteredColumns(r catalog.Reader, n *ast.Maintenance, t *catalog.Table) int16 {
	if rewrites := n.Full || n.Command == "CLUSTER"; rewrites && len(t.Columns) > 0 {
		return t.Number(len(t.Columns) - 1)
	}
	return catalog.ClusteredColumns(r, t)
}

// maintained returns the tables that a command names, with their partitions. Without names it returns
// all descriptors.
func maintained(path catalog.Path, r catalog.Reader, n *ast.Maintenance) (all []*catalog.Relation) {
	if len(n.Tables) == 0 {
		return r.Relations()
	}
	for _, name := range n.Tables {
		rel, ok := path.Lookup(r, name.Schema, name.Name)
		if ok && n.Index {
			rel, ok = r.RelationByOID(rel.IndexOf)
		}
		if !ok {
			continue
		}
		all = append(all, rel)
		if rel.Kind == catalog.KindPartitioned {
			for _, part := range rel.Table.AllParts(r) {
				all = append(all, part.Relation())
			}
		}
		if rel.Table != nil && reachesHeirs(r, n) {
			for _, heir := range rel.Table.Heirs(r) {
				all = append(all, heir.Relation())
			}
		}
	}
	return all
}

// reachesHeirs reports whether a command also processes the heirs of the tables that it names.
func reachesHeirs(r catalog.Reader, n *ast.Maintenance) bool {
	return (n.Command == "ANALYZE" || n.Command == "VACUUM") && catalog.ServerVersion(r) >= pgdata.V18
}

// countsRowsOf reports whether a command counts the rows of a table that maintained has returned.
func countsRowsOf(n *ast.Maintenance, t *catalog.Table) bool {
	indexed := len(t.Indexes) > 0 && t.Kind() != catalog.KindPartitioned
	switch n.Command {
	case "REINDEX":
		return indexed && cmp.Or(n.Schema, t.Schema) == t.Schema && n.Alone != "REINDEX SYSTEM"
	case "CLUSTER":
		return indexed && (len(n.Tables) > 0 || t.ClusterOn != 0)
	}
	return true
}

// StoreCounts writes counts for pg_class. They have descriptors of their own, since a change of
// the table's would conflict with its writers.
func StoreCounts(ctx context.Context, env *dml.Env, tx *mvcc.Txn, counts []RowCount) error {
	c := &command{Ctx: ctx, Env: env, Tx: tx}
	for _, n := range counts {
		e := catalog.FindEntry(tx, catalog.ClassRowCount, "", n.Table)
		options := n.Count.Options()
		if n.Clustered != 0 {
			options = append(options, catalog.ClusteredOption(n.Clustered))
		}
		if slices.Equal(e.Options, options) {
			continue
		}
		e.OIDs, e.Options = []uint32{n.Table}, options
		if err := c.storeEntry(e); err != nil {
			return err
		}
	}
	return nil
}
