package relation

import (
	"cmp"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/schema/privilege"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// Truncate deletes every row. Unlike PostgreSQL's it takes the rows' locks and not the
// table's.
func (c *Command) Truncate(n *ast.Truncate) error {
	var tables []*catalog.Table
	for _, name := range n.Tables {
		if name.Schema != "" {
			if err := catalog.CheckSchema(c.Tx, name.Schema); err != nil {
				return err
			}
		}
		t, err := catalog.FindTable(c.Tx, c.Env.Path, name.Schema, name.Name)
		switch {
		case err != nil:
			return err
		case t.Kind() != catalog.KindTable && t.Kind() != catalog.KindPartitioned:
			return sqlerr.New("42809", "\"%s\" is not a table", t.Name)
		case t.Kind() == catalog.KindPartitioned && slices.Contains(n.Only, name):
			return sqlerr.New("42809", "cannot truncate only a partitioned table").
				WithHint("Do not specify the ONLY keyword, or use TRUNCATE ONLY on the partitions directly.")
		case t.System():
			return sqlerr.New("42501", "permission denied: \"%s\" is a system catalog", t.Name)
		}
		tables = append(tables, t)
		if !slices.Contains(n.Only, name) {
			tables = append(tables, t.Heirs(c.Tx)...)
		}
	}
	named := len(tables)
	tables, err := c.withReferencing(tables, n.Cascade)
	if err != nil {
		return err
	}
	for _, t := range tables[min(named, len(tables)):] { // those that CASCADE has added
		if err := c.User().RequireColumns(t, "D", nil); err != nil {
			return err
		}
	}
	if err := cmp.Or(c.Env.Unread("TRUNCATE", tables...), c.Settled("TRUNCATE", tables...)); err != nil {
		return err
	}
	if err := c.fireTruncate(tables, "BEFORE"); err != nil {
		return err
	}
	if err := c.lockChildren(tables); err != nil {
		return err
	}
	for _, t := range tables {
		for _, used := range t.Lineage(c.Tx) { // a new foreign key may lead to any of them
			c.Tx.TouchCatalog(used)
		}
		if err := c.deleteAll(t); err != nil {
			return err
		}
		if err := c.probeIndexes(t, t.Own().Indexes, listedRows(nil)); err != nil && t.Kind() != catalog.KindPartitioned {
			return err
		}
		if n.Restart {
			if err := c.restartOwned(t); err != nil {
				return err
			}
		}
	}
	return c.fireTruncate(tables, "AFTER")
}

// lockChildren locks those of the tables that refer to others of them: a row that comes to one
// meanwhile would lose its parent.
func (c *Command) lockChildren(tables []*catalog.Table) error {
	var children []keyUser
	for _, t := range tables {
		children = append(children, rowUsers(c.Tx, t)...)
	}
	for i, t := range tables {
		if !slices.ContainsFunc(children, func(u keyUser) bool { return t.Covers(c.Tx, u.table.OID) }) {
			continue
		}
		var err error
		if tables[i], err = c.LockTable(t); err != nil {
			return err
		}
	}
	return nil
}

// withReferencing adds the tables whose foreign keys lead to those that are truncated, or
// refuses to.
func (c *Command) withReferencing(tables []*catalog.Table, cascade bool) ([]*catalog.Table, error) {
	for i := 0; i < len(tables); i++ {
		t := tables[i]
		for _, user := range rowUsers(c.Tx, t) {
			switch {
			case slices.ContainsFunc(tables, func(t *catalog.Table) bool { return t.Covers(c.Tx, user.table.OID) }):
			case !cascade:
				return nil, sqlerr.New("0A000", "cannot truncate a table referenced in a foreign key constraint").
					WithDetail("Table \"%s\" references \"%s\".", user.table.Name, t.Name).
					WithHint("Truncate table \"%s\" at the same time, or use TRUNCATE ... CASCADE.", user.table.Name)
			default:
				c.Env.Tell(sqlerr.New("00000", "truncate cascades to table \"%s\"", user.table.Name))
				tables = append(tables, user.table)
			}
		}
	}
	return tables, nil
}

// restartOwned restarts the sequences that a table's columns own.
func (c *Command) restartOwned(t *catalog.Table) error {
	for _, rel := range c.Tx.RelationsMentioning(t.OID) {
		if rel.Sequence == nil || rel.Sequence.OwnedByTable != t.OID {
			continue
		}
		if err := c.User().RequireOwner(privilege.On(c.Tx, rel)); err != nil {
			return err
		}
		if err := c.changeSequence(rel.Sequence, []ast.SequenceOption{{Name: "restart"}}, "sequence"); err != nil {
			return err
		}
	}
	return nil
}

func (c *Command) fireTruncate(tables []*catalog.Table, timing string) error {
	for _, t := range tables {
		if err := dml.FireTruncate(c.Ctx, c.Env, c.Tx, t, timing); err != nil {
			return err
		}
	}
	return nil
}

func (c *Command) deleteAll(t *catalog.Table) error {
	if t.IsPart() {
		return c.emptyPart(t, nil)
	}
	c.Tx.NextCommand() // the command may have emptied some of its partitions already
	if err := c.Tx.Unbuffer(c.Ctx, t); err != nil {
		return err
	}
	var keys []txlog.Key
	for key := range c.Tx.Scan(t, false) {
		keys = append(keys, key)
	}
	for _, key := range keys {
		locked, err := c.Tx.LockRow(c.Ctx, t, key, mvcc.LockOptions{Mode: mvcc.ForUpdate, Wait: mvcc.Block})
		if err != nil {
			return err
		}
		if locked.State == mvcc.Gone {
			continue
		}
		if err := c.Tx.Delete(c.Ctx, t, key); err != nil {
			return err
		}
	}
	return nil
}
