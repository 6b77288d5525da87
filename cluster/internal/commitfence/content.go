package commitfence

import (
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/engine"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

// Content is what a transaction has done, as far as an engine may refuse the fence's row because
// of it. The zero value is an empty transaction.
type Content struct {
	// ChangedRows is the sum of the command tags. They don't count cascaded changes.
	ChangedRows int64
	// changesSchema is set by DDL, and changesData by a text that shows a change of rows.
	changesSchema, changesData bool
	// mayChangeSchema is set by work that the engine may count as DDL.
	mayChangeSchema bool
}

// AddStatement records a statement that is sent.
func (c *Content) AddStatement(info *stmtclass.Info) {
	c.changesSchema = c.changesSchema || info.Schema
	c.mayChangeSchema = c.mayChangeSchema || info.Utility
	c.changesData = c.changesData || (info.Changes || info.CopyIn) && !info.Utility
}

// AddUnseen records that the application may have used the connection itself.
func (c *Content) AddUnseen() { c.mayChangeSchema = true }

// AcceptsRow reports whether the fence's row can be added without making the transaction fail. A
// transaction that has changed rows can't have run DDL on an engine that forbids the mixture.
func (c *Content) AcceptsRow(profile *engine.Profile) bool {
	mayHaveDDL := c.changesSchema || c.mayChangeSchema && !c.changesData
	full := profile.RowLimit > 0 && c.ChangedRows >= profile.RowLimit
	return !full && !(profile.ExclusiveDDL && mayHaveDDL)
}

// ChangedRows returns the number of rows that a command has changed, by its tag.
func ChangedRows(tag pgconn.CommandTag) int64 {
	if tag.Select() {
		return 0
	}
	return tag.RowsAffected()
}
