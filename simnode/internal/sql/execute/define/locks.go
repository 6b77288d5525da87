package define

import (
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/lock"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// A command locks the tables that it changes in the modes of PostgreSQL's manual, "Table-Level
// Locks". Building or dropping an index writes the table anew here, and so takes EXCLUSIVE at least.

// lockMode gives the mode in which a command locks the tables and sequences that it changes.
//
// So FOR UPDATE and the checks of foreign keys wait for CREATE INDEX and ATTACH PARTITION, and for a REINDEX of an
// index that calls a user's function. Two changes of one object wait for each other, even with GRANT. In REPEATABLE
// READ, a transaction gets 40001 if it writes to a table that was altered since its snapshot. If one transaction
// changes a type while another defines an object that uses it, one of them gets 40001 at COMMIT. A node that is cut
// off refuses schema changes and advisory locks with 40001.
func lockMode(n ast.Definition) lock.Mode {
	switch n := n.(type) {
	case *ast.Grant:
		return lock.Unknown
	case *ast.Comment, *ast.CreateStatistics, *ast.Publication:
		return lock.ShareUpdateExclusive
	case *ast.CreateIndex:
		return lock.TableExclusive
	case *ast.DropIndex:
		return exclusiveIf(n.Concurrently)
	case *ast.RefreshView:
		return exclusiveIf(n.Concurrently)
	case *ast.AlterTable:
		mode := lock.Unknown
		for i := range n.Commands {
			mode = max(mode, alterMode(&n.Commands[i], n.What))
		}
		return mode
	case *ast.RenameTable:
		if n.What == "INDEX" {
			return lock.ShareUpdateExclusive
		}
		return lock.AccessExclusive
	case *ast.Truncate, *ast.Drop, *ast.DropTrigger, *ast.DropRoutine, *ast.Policy, *ast.CreateView, *ast.Owned,
		*ast.Rename, *ast.SetSchema, *ast.SetOwner, *ast.DropDatabase:
		return lock.AccessExclusive
	}
	return lock.ShareRowExclusive
}

func exclusiveIf(concurrently bool) lock.Mode {
	if concurrently {
		return lock.TableExclusive
	}
	return lock.AccessExclusive
}

func alterMode(a *ast.AlterCommand, what string) lock.Mode {
	switch a.Action {
	case ast.AlterNothing, ast.SetStatistics, ast.ValidateConstraint, ast.ClusterOn:
		return lock.ShareUpdateExclusive
	case ast.SetParameters:
		if what != "VIEW" {
			return lock.ShareUpdateExclusive
		}
	case ast.EnableTrigger, ast.DisableTrigger:
		return lock.ShareRowExclusive
	case ast.AddConstraint:
		if a.Constraints[0].References.Table.Name != "" {
			return lock.ShareRowExclusive
		}
	case ast.AttachPartition:
		return lock.TableExclusive
	case ast.DetachPartition:
		return exclusiveIf(a.Concurrently)
	}
	return lock.AccessExclusive
}

// lockNamed takes the locks that lockMode doesn't describe, and sets the modes of tables that
// differ from it. Names that mean no table are left to the command.
func (c *command) lockNamed(n ast.Definition) error {
	switch n := n.(type) {
	case *ast.CreateTable:
		if n.PartitionOf != nil {
			c.changeIn(lock.AccessExclusive, *n.PartitionOf)
		}
		c.changeIn(lock.ShareUpdateExclusive, n.Inherits...)
		c.changeReferenced(n.Constraints, ast.TableName{})
	case *ast.AlterTable:
		return c.lockAltered(n)
	case *ast.CreateIndex:
		if n.Concurrently {
			return c.lockConcurrently(n.Table)
		}
	case *ast.DropIndex:
		if n.Concurrently {
			return c.lockConcurrently(n.Indexes[0])
		}
	case *ast.Truncate:
		return c.lockTruncated(n)
	}
	return nil
}

// named gives the table that a name means, or the table of the index; nil if there is none.
func (c *command) named(name ast.TableName) *catalog.Table {
	rel, ok := c.Env.Path.Lookup(c.Tx, name.Schema, name.Name)
	if ok && rel.Kind == catalog.KindIndex {
		rel, ok = c.Tx.RelationByOID(rel.IndexOf)
	}
	if !ok {
		return nil
	}
	return rel.Table
}

func (c *command) changeIn(mode lock.Mode, names ...ast.TableName) {
	for _, name := range names {
		if t := c.named(name); t != nil {
			c.Tx.Locks.ChangeIn(t, mode)
		}
	}
}

// changeReferenced sets the mode of the tables that new foreign keys of a table lead to.
func (c *command) changeReferenced(constraints []ast.Constraint, of ast.TableName) {
	for i := range constraints {
		if to := constraints[i].References.Table; to.Name != "" && c.named(to) != c.named(of) {
			c.changeIn(lock.ShareRowExclusive, to)
		}
	}
}

func (c *command) lockAltered(n *ast.AlterTable) error {
	for i := range n.Commands {
		a := &n.Commands[i]
		if c.changeReferenced(a.Constraints, n.Table); a.Concurrently {
			return c.lockConcurrently(n.Table)
		}
		if a.Action == ast.Inherit {
			c.changeIn(lock.ShareUpdateExclusive, a.Partition)
		}
	}
	return nil
}

func (c *command) lockConcurrently(name ast.TableName) error {
	t := c.named(name)
	if t == nil {
		return nil
	}
	top, _ := t.Within(c.Tx)
	return c.Tx.Locks.LockConcurrently(c.Ctx, top)
}

// lockTruncated locks the tables that lose their rows.
func (c *command) lockTruncated(n *ast.Truncate) error {
	var tables []*catalog.Table
	add := func(more ...*catalog.Table) {
		for _, t := range more {
			if top, _ := t.Within(c.Tx); !slices.Contains(tables, top) {
				tables = append(tables, top)
			}
		}
	}
	for _, name := range n.Tables {
		t := c.named(name)
		if t == nil || t.System() {
			return nil
		}
		if add(t); !slices.Contains(n.Only, name) {
			add(t.Heirs(c.Tx)...)
		}
	}
	for i := 0; i < len(tables); i++ {
		if err := c.Tx.Locks.LockTable(c.Ctx, tables[i], lock.AccessExclusive, mvcc.Block); err != nil {
			return err
		}
		if n.Cascade {
			add(catalog.Tables(c.Tx, tables[i].Referencing)...)
		}
	}
	return nil
}

// locking runs a command under mvcc.Txn.Change. The client gets the notices of the last run only.
func (c *command) locking(n ast.Definition, run func() error) error {
	switch n.(type) {
	case *ast.Do, *ast.SetConstraints: // they change nothing themselves
		return run()
	}
	var notices []*sqlerr.Error
	if tell := c.Env.Notice; tell != nil {
		c.Env.Notice = func(e *sqlerr.Error) { notices = append(notices, e) }
		defer func() {
			c.Env.Notice = tell
			for _, e := range notices {
				tell(e)
			}
		}()
	}
	return c.Tx.Change(lockMode(n), func() error {
		notices = nil
		return run()
	})
}
