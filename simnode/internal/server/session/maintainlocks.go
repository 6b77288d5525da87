package session

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/define/relation"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// VACUUM, ANALYZE, REINDEX and CLUSTER change little here, but wait as they do in PostgreSQL.

// lockMaintained takes the locks of such a command. Without names it is about all tables that the
// user owns, in its schema if it has one.
func (s *Session) lockMaintained(ctx context.Context, node *ast.Maintenance, named []*catalog.Table) error {
	txn := s.tx.txn()
	txn.Locks.SetTimeout(s.settings.Cached.LockTimeout)
	tables := named
	if len(node.Tables) == 0 && (node.Command == "VACUUM" || node.Command == "ANALYZE" || node.Command == "REINDEX") {
		for _, rel := range txn.Relations() {
			if rel.HasRows() && !catalog.IsTemporary(rel.Schema) && cmp.Or(node.Schema, rel.Schema) == rel.Schema {
				tables = append(tables, rel.Table)
			}
		}
	}
	for _, t := range tables {
		var parts []*catalog.Table
		if t.Partition != nil {
			parts = t.AllParts(txn)
		}
		for _, part := range append(parts, t) {
			skipped, err := s.lockToMaintain(ctx, node, part)
			if err != nil {
				return err
			}
			if skipped != "" && part == t && named != nil {
				s.env.notice(&sqlerr.Error{Severity: "WARNING", Code: "01000", Message: "skipping " + skipped})
			}
		}
	}
	return nil
}

// lockToMaintain locks one table, or says why it is skipped. Outside a block each table has a
// transaction of its own, so the lock goes at once.
func (s *Session) lockToMaintain(ctx context.Context, node *ast.Maintenance, t *catalog.Table) (skipped string, err error) {
	txn, err := s.tx.snapshot(ctx)
	if err != nil {
		return "", err
	}
	verb, user := strings.ToLower(node.Command), s.identity.currentUser(txn)
	rel, ok := txn.RelationByOID(t.OID)
	if !ok {
		return fmt.Sprintf("%s of \"%s\" --- relation no longer exists", verb, t.Name), nil
	}
	if user.RequireMaintain(rel) != nil && user.RequireOwner(privilege.OnDatabase(txn.Database())) != nil {
		return fmt.Sprintf("\"%s\" --- only table or database owner can %s it", t.Name, verb), nil
	}
	if !s.tx.inBlock() {
		defer txn.RollbackTo(txn.Savepoint())
	}
	mode, wait := maintenanceMode(node), mvcc.Block
	if node.SkipLocked {
		wait = mvcc.NoWait
	}
	if t.Kind() == catalog.KindPartitioned && node.Analyze { // it reads the partitions, whatever the options say
		err = txn.Locks.LockTable(ctx, t, lock.AccessShare, mvcc.Block)
	}
	if err == nil {
		err = txn.Locks.LockTable(ctx, t, mode, wait)
	}
	if node.SkipLocked && sqlerr.HasCode(err, "55P03") {
		if t.Kind() == catalog.KindPartitioned { // the lock of any partition is one of this table too
			return "", nil
		}
		return fmt.Sprintf("%s of \"%s\" --- lock not available", verb, t.Name), nil
	}
	if err == nil {
		err = s.probeIndexes(ctx, txn, node, t)
	}
	// PostgreSQL waits for the users of the old index twice: before it is marked dead, and dropped.
	for i := 0; i < 2 && err == nil && node.Alone == "REINDEX CONCURRENTLY"; i++ {
		err = txn.Locks.Outlast(ctx, t, lock.AccessExclusive)
	}
	return "", err
}

// probeIndexes fails if PostgreSQL couldn't compute the indexes that a command builds again or samples.
func (s *Session) probeIndexes(ctx context.Context, txn *mvcc.Txn, node *ast.Maintenance, t *catalog.Table) error {
	if !dml.HasSafePath(txn) {
		return nil
	}
	indexes := slices.Clone(t.Indexes)
	switch {
	case node.Index:
		named, _ := s.env.searchPath().Lookup(txn, node.Tables[0].Schema, node.Tables[0].Name)
		indexes = slices.DeleteFunc(indexes, func(ix catalog.Index) bool { return named == nil || ix.OID != named.OID && ix.Parent != named.OID })
	case node.Full || node.Command == "REINDEX" || node.Command == "CLUSTER":
	case !node.Analyze:
		return nil
	case slices.ContainsFunc(node.Tables, func(n ast.MaintainedTable) bool { return n.Columns != nil }):
		return nil // ANALYZE of some columns samples no index's keys
	}
	s.env.refresh(ctx)
	defer s.env.Enter(ctx, txn)()
	c := &relation.Command{Ctx: ctx, Env: &s.env.Env, Tx: txn}
	if err := c.ProbeIndexes(t, indexes); err != nil || !node.Analyze {
		return err
	}
	return c.ProbeStatistics(t)
}

func maintenanceMode(node *ast.Maintenance) lock.Mode {
	switch {
	case node.Full || node.Command == "CLUSTER":
		return lock.AccessExclusive
	case node.Command == "REINDEX" && node.Alone != "REINDEX CONCURRENTLY":
		return lock.TableShare
	}
	return lock.ShareUpdateExclusive
}
