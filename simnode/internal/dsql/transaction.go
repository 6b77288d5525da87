package dsql

import (
	"context"
	"errors"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/dsql/dialect"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// content is what a transaction has done. It can do only one of these.
type content uint8

const (
	onlyReads content = iota
	writesRows
	changesSchema
)

// transaction holds one transaction to DSQL's rules. It implements session.Rules.
type transaction struct {
	commits *commitQueue
	content content
	rows    int // a row that is changed twice counts twice
	bytes   int
}

// add refuses content that doesn't go with what the transaction has.
func (t *transaction) add(c content) error {
	switch {
	case t.content == changesSchema && c == changesSchema:
		return dialect.SecondDDL.Err()
	case t.content != onlyReads && t.content != c:
		return dialect.DDLWithWrites.Err()
	}
	t.content = c
	return nil
}

// CheckStatement implements session.Rules.
func (t *transaction) CheckStatement(stmt *ast.Statement, writes, inBlock bool) error {
	if m, ok := stmt.Node.(*ast.Maintenance); ok && m.Command == "ANALYZE" && inBlock {
		return dialect.AnalyzeInBlock.Err()
	}
	_, isCall := stmt.Node.(*ast.Call)
	switch {
	case !writes || isCall:
		return nil
	case stmt.Kind == ast.KindDefinition:
		return t.add(changesSchema)
	}
	return t.add(writesRows)
}

// CheckWrite implements session.Rules.
func (t *transaction) CheckWrite(r catalog.Reader, table *catalog.Table, row types.Row) error {
	if err := t.add(writesRows); err != nil { // a query may have called a function that writes
		return err
	}
	size, err := dialect.StoredSize(r, table, row)
	if err != nil {
		return err
	}
	t.rows, t.bytes = t.rows+1, t.bytes+size
	switch {
	case t.rows > dialect.MaxTransactionRows:
		return dialect.TooManyRows.Err()
	case t.bytes > dialect.MaxTransactionBytes:
		return dialect.TooManyBytes.Err()
	}
	return nil
}

// Commit implements session.Rules.
//
// On DSQL a schema change doesn't lose to writes. Here it may have copied its table's rows from the
// snapshot. So it runs again when its turn has come, while later writers of the table are queued.
//
// A schema change that can't run again loses to such writes: its transaction has called nextval or setval after it.
func (t *transaction) Commit(ctx context.Context, c session.Commit) error {
	if t.content == writesRows && c.Txn.ChangesSchema() { // a query has called a function with DDL
		return dialect.DDLWithWrites.Err()
	}
	turn := t.commits.enter(c.Txn.ProposalKeys(), c.Node)
	defer t.commits.leave(turn)
	if err := t.commits.wait(ctx, turn); err != nil {
		return err
	}
	// An autocommit statement has had no time in which its client could see the schema change.
	if c.Txn.TablesOutdated() || c.Explicit && c.Txn.Visibility.SchemaOutdated() {
		return dialect.SchemaConflict.Err()
	}
	if t.content == changesSchema && c.Txn.ExcludesWriters() && c.Node.Applied() > c.Txn.Snapshot() {
		if err := c.Rerun(); err != nil {
			return err
		}
	}
	return t.reword(c.Propose())
}

// reword gives a conflict DSQL's message. The detail still names the key and the winner, and the
// message the fault that has caused it.
func (t *transaction) reword(err error) error {
	lost, ok := errors.AsType[*sqlerr.Error](err)
	if !ok || lost.Code != "40001" {
		return err
	}
	if t.content == changesSchema && lost.Rival != 0 {
		return dialect.SchemaConflict.Err().WithDetail("%s", lost.Detail)
	}
	return dialect.RowConflict.Err().WithCause(lost.Cause).WithDetail("%s", lost.Detail)
}
