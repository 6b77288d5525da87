package session

import (
	"cmp"
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// maintain is VACUUM, ANALYZE, REINDEX, CLUSTER and CHECKPOINT. Nodes keep their data in
// memory and collect garbage by themselves, so they only check names and take locks.
func (s *Session) maintain(ctx context.Context, node *ast.Maintenance) error {
	if node.Before16 != nil && s.cfg.ServerVersion < 16 {
		return node.Before16
	}
	if node.Alone != "" && s.tx.inBlock() {
		return sqlerr.New("25001", "%s cannot run inside a transaction block", node.Alone)
	}
	txn, err := s.tx.snapshot(ctx)
	if err != nil || node.NoTables {
		return err
	}
	if node.Schema != "" {
		if _, ok := catalog.FindSchema(txn, node.Schema); !ok {
			return sqlerr.New("3F000", "schema \"%s\" does not exist", node.Schema)
		}
	}
	if node.Database != "" && node.Database != s.start.Database {
		return sqlerr.New("0A000", "can only reindex the currently open database")
	}
	user := s.identity.currentUser(txn)
	if node.Command == "CHECKPOINT" && !user.MayCheckpoint() {
		return sqlerr.New("42501", "must be superuser or have privileges of pg_checkpoint to do CHECKPOINT")
	}
	var named []*catalog.Table
	for i := range node.Tables {
		t := &node.Tables[i]
		rel, ok := s.env.searchPath().Lookup(txn, t.Schema, t.Name)
		if !ok {
			return cmp.Or(missingSchema(txn, t.TableName), missingRelation(t.TableName))
		}
		if err := user.RequireMaintain(rel); err != nil && (node.Command == "REINDEX" || node.Command == "CLUSTER") {
			return err
		}
		if err := s.maintainOne(node, rel, t.Columns); err != nil {
			return err
		}
		if rel.Kind == catalog.KindIndex && node.Index {
			rel, ok = txn.RelationByOID(rel.IndexOf)
		}
		if ok && rel.Kind == catalog.KindPartitioned {
			if err := s.mayMaintainParts(txn, node); err != nil {
				return err
			}
		}
		if ok && rel.Table != nil && rel.Kind != catalog.KindView && !rel.Table.System() {
			named = append(named, rel.Table)
		}
	}
	return s.lockMaintained(ctx, node, named)
}

// mayMaintainParts is 25001 for REINDEX or CLUSTER of a partitioned table, unless the command can have a
// transaction for each partition.
func (s *Session) mayMaintainParts(txn *mvcc.Txn, node *ast.Maintenance) error {
	name := node.Command
	switch {
	case name != "REINDEX" && name != "CLUSTER", !s.tx.inBlock():
		return nil
	case name == "REINDEX" && node.Index:
		name = "REINDEX INDEX"
	case name == "REINDEX":
		name = "REINDEX TABLE"
	}
	if txn.Visibility.Nested() {
		return sqlerr.New("25001", "%s cannot be executed from a function", name)
	}
	return sqlerr.New("25001", "%s cannot run inside a transaction block", name)
}

func missingRelation(t ast.TableName) error {
	name := t.Name
	if t.Schema != "" {
		name = t.Schema + "." + name
	}
	return sqlerr.New("42P01", "relation \"%s\" does not exist", name)
}

func (s *Session) maintainOne(node *ast.Maintenance, rel *catalog.Relation, columns []string) error {
	table := rel.Kind == catalog.KindTable || rel.Kind == catalog.KindMaterialized || rel.Kind == catalog.KindPartitioned
	switch node.Command {
	case "REINDEX":
		if node.Index && rel.Kind != catalog.KindIndex {
			return sqlerr.New("42809", "\"%s\" is not an index", rel.Name)
		}
		if !node.Index && !table {
			return sqlerr.New("42809", "\"%s\" is not a table or materialized view", rel.Name)
		}
		return nil
	case "CLUSTER":
		if err := clusterable(node, rel); err != nil {
			return err
		}
		return s.env.Unread(node.Command, rel.Table)
	}
	if !table {
		what := map[string]string{"VACUUM": "vacuum", "ANALYZE": "analyze"}[node.Command]
		s.env.notice(&sqlerr.Error{
			Severity: "WARNING", Code: "01000",
			Message: "skipping \"" + rel.Name + "\" --- cannot " + what + " non-tables or special system tables",
		})
		return nil
	}
	if columns != nil && !node.Analyze {
		return sqlerr.New("0A000", "ANALYZE option must be specified when a column list is provided")
	}
	for i, name := range columns {
		if _, ok := rel.Table.Column(name); !ok {
			return sqlerr.New("42703", "column \"%s\" of relation \"%s\" does not exist", name, rel.Name)
		}
		if slices.Contains(columns[:i], name) {
			return sqlerr.New("42701", "column \"%s\" of relation \"%s\" appears more than once", name, rel.Name)
		}
	}
	return nil
}

func clusterable(node *ast.Maintenance, rel *catalog.Relation) error {
	switch {
	case rel.Table == nil || !rel.HasRows():
		return sqlerr.New("42809", "\"%s\" is not a table or materialized view", rel.Name)
	case node.Using == "" && rel.Table.Index(rel.Table.ClusterOn) == nil:
		return sqlerr.New("42704", "there is no previously clustered index for table \"%s\"", rel.Name)
	case node.Using == "":
	case !slices.ContainsFunc(rel.Table.Indexes, func(i catalog.Index) bool { return i.Name == node.Using }):
		return sqlerr.New("42704", "index \"%s\" for table \"%s\" does not exist", node.Using, rel.Name)
	}
	return nil
}

// missingSchema is 3F000 if a command names a schema that doesn't exist.
func missingSchema(r catalog.Reader, n ast.TableName) error {
	if n.Schema == "" {
		return nil
	}
	return catalog.CheckSchema(r, n.Schema)
}
