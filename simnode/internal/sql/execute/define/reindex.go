package define

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/event"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/relation"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// RebuildIndexes does what REINDEX, CLUSTER and VACUUM FULL do to indexes that call a user's function, which may
// have been replaced. Other indexes would get the entries that they have.
func RebuildIndexes(ctx context.Context, env *dml.Env, tx *mvcc.Txn, n *ast.Maintenance) error {
	if n.Command != "REINDEX" && n.Command != "CLUSTER" && !n.Full {
		return nil
	}
	if n.Command == "REINDEX" && firesForReindex(env, tx) {
		return sqlerr.Unsupported("REINDEX while an event trigger would fire for it")
	}
	c := &relation.Command{Ctx: ctx, Env: env, Tx: tx}
	defer env.Enter(ctx, tx)()
	if n.Using != "" {
		if err := markClustered(c, n); err != nil {
			return err
		}
	}
	var tables []*catalog.Table
	for _, rel := range maintained(env.Path, tx, n) {
		if !rel.HasRows() || c.User().RequireMaintain(rel) != nil || !countsRowsOf(n, rel.Table) {
			continue
		}
		needsRebuild := func(ix catalog.Index) bool { return namesIndex(env.Path, tx, n, &ix) && callsUserFunction(tx, &ix) }
		if top, _ := rel.Table.Within(tx); slices.ContainsFunc(rel.Table.Indexes, needsRebuild) && !slices.Contains(tables, top) {
			tables = append(tables, top)
		}
	}
	for _, t := range tables {
		err := tx.Change(lock.TableExclusive, func() error {
			tx.NextCommand()
			return c.RebuildIndexes(t)
		})
		if sqlerr.HasCode(err, "23505") && n.Command != "REINDEX" { // PostgreSQL stores the duplicates
			return sqlerr.Unsupported(n.Command + " of a table whose unique index gets duplicates from a replaced function")
		}
		if err != nil {
			return err
		}
		tx.NextCommand()
	}
	return nil
}

// markClustered notes the index of CLUSTER … USING, for the catalogs and the next CLUSTER.
func markClustered(c *relation.Command, n *ast.Maintenance) error {
	t, err := c.FindTable(n.Tables[0].TableName)
	if err != nil || t.Kind() == catalog.KindPartitioned {
		return err
	}
	return c.Tx.Change(lock.AccessExclusive, func() error {
		defer c.Tx.NextCommand()
		return c.MarkClustered(t, n.Using)
	})
}

// firesForReindex reports whether PostgreSQL would fire an event trigger for REINDEX, as it does since version 17.
func firesForReindex(env *dml.Env, r catalog.Reader) bool {
	if catalog.ServerVersion(r) < pgdata.V17 || eventTriggersAreOff(env) {
		return false
	}
	triggers := catalog.EventTriggers(r)
	return event.Due(triggers, event.Start, "REINDEX", env.Replica) != nil || event.Due(triggers, event.End, "REINDEX", env.Replica) != nil
}

// namesIndex reports whether a command is about an index of a table that maintained has returned.
func namesIndex(path catalog.Path, r catalog.Reader, n *ast.Maintenance, ix *catalog.Index) bool {
	if !n.Index {
		return true
	}
	named, ok := path.Lookup(r, n.Tables[0].Schema, n.Tables[0].Name)
	return ok && (ix.OID == named.OID || ix.Parent == named.OID)
}

func callsUserFunction(r catalog.Reader, ix *catalog.Index) bool {
	return slices.ContainsFunc(catalog.BoundObjects(append([]string{ix.Where}, ix.Exprs...)...), func(oid uint32) bool {
		f, ok := catalog.FunctionByOID(r, oid)
		return ok && f.Language != "c"
	})
}
