package analyze

import (
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/query/tree"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// ATTACH PARTITION gives a table its parent's order of columns, where PostgreSQL keeps the table's own. A statement
// that goes by that order is refused. Stored SQL isn't, because it knows the order that it was made with.

func (a *analyzer) readsStoredSQL() bool { return !a.FollowsPath && a.Found == nil }

// requireOwnOrder refuses a use of all of an item's columns, if they have another order in PostgreSQL.
func (s *scope) requireOwnOrder(it *item, use string) error {
	if it.opened != nil { // a view has its own order
		return nil
	}
	if it.reordered != nil {
		return it.reordered.RequireOwnOrder(use)
	}
	// A write to a partition has the item of its topmost table.
	if s.clause == "RETURNING" && s.written != nil && s.written.Reordered && !s.readsStoredSQL() {
		if top, _ := s.written.Within(s.Catalog); top.OID == it.oid {
			return s.written.RequireOwnOrder(use)
		}
	}
	return nil
}

// requireOrderedRow is requireOwnOrder for the whole row of a name that wholeRow has found.
func (s *scope) requireOrderedRow(schema, table string) error {
	it, _ := s.named(schema, table)
	return s.requireOwnOrder(it, "a whole row")
}

// requireOrderedCast refuses to make a value of such a table's row type from fields or from a text.
func (s *scope) requireOrderedCast(arg tree.Expr, to types.OID) error {
	if c, ok := arg.(*tree.Const); ok && c.Value == nil || to < catalog.FirstUserOID || arg.Type() == to || s.readsStoredSQL() {
		return nil
	}
	rowType, ok := s.Catalog.RelationByOID(to)
	if !ok || rowType.Type == nil || rowType.Type.Table == 0 {
		return nil
	}
	if rel, ok := s.Catalog.RelationByOID(rowType.Type.Table); ok && rel.Table != nil {
		return rel.Table.RequireOwnOrder("a cast to the row type")
	}
	return nil
}
