package session

import (
	"cmp"
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/server/session/txblock"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// host is the session as the statements of functions see it. It implements dml.Host.
type host struct{ *Session }

func (h host) InBlock() bool { return h.inBlock() }

func (h host) CheckSetting(name, value string) error {
	key, _, err := h.settings.Check(name, value)
	return cmp.Or(err, h.maySet(key))
}

func (h host) Prepared(name string) (ast.Statement, []types.OID, error) {
	p, err := h.statement(name)
	if err != nil {
		return ast.Statement{}, nil, err
	}
	if p.program == nil {
		return ast.Statement{}, nil, sqlerr.Unsupported("EXECUTE of a statement that is not a query")
	}
	return *p.stmt, p.params, nil
}

func (h host) FollowRoles() { h.followRoles() }

func (h host) Aside(ctx context.Context, f func(*mvcc.Txn) error) error {
	side := h.newTxn(mvcc.RepeatableRead, false)
	side.SetOptimistic(func(*catalog.Table, types.Row) error { return nil })
	_, err := h.runAside(ctx, side, f)
	return err
}

func (h host) Mark() func() {
	mark := h.settings.Mark()
	return func() {
		h.settings.RollbackTo(mark)
		h.refreshSettings()
	}
}

func (h host) Restart(ctx context.Context, commit, chain bool) (*mvcc.Txn, error) {
	before := h.tx
	var err error
	if commit {
		err = h.commit(ctx)
	} else {
		h.rollback()
	}
	h.tx = h.newTransaction()
	if err != nil {
		return nil, err
	}
	if chain {
		h.tx.isolation, h.tx.readOnly, h.tx.deferrable = before.isolation, before.readOnly, before.deferrable
	}
	h.env.TxTime = h.tx.began
	h.refreshSettings()
	return h.snapshot(ctx)
}

func (h host) Utility(ctx context.Context, stmt ast.Statement) ([]Column, []types.Row, string, error) {
	switch n := stmt.Node.(type) {
	case *ast.Maintenance:
		if n.Alone != "" {
			return nil, nil, "", sqlerr.New("25001", "%s cannot be executed from a function", n.Alone)
		}
	case *ast.Set, *ast.Show, *ast.LockTable, *ast.Listen, *ast.Unlisten, *ast.Notify, *ast.Explain,
		*ast.Declare, *ast.Fetch, *ast.CloseCursor, *ast.Prepare, *ast.Deallocate:
	case ast.Utility:
		return nil, nil, "", sqlerr.Unsupported(n.Tag() + " in a function")
	default:
		return nil, nil, "", sqlerr.Unsupported(stmt.Kind.String() + " in a function")
	}
	// A function counts as a transaction block for LOCK TABLE and SET LOCAL.
	defer func(before txblock.State) { h.block = before }(h.block)
	h.block = txblock.Open
	out := &collector{}
	tag, err := h.utility(ctx, stmt, out, false, nil)
	if stmt.Kind == ast.KindSet {
		h.refreshSettings()
	}
	return out.columns, out.rows, tag, err
}

// collector keeps the result of a command. Utility runs none that needs the other methods.
type collector struct {
	Output
	columns []Column
	rows    []types.Row
}

func (c *collector) Begin(r Result) { c.columns = r.Columns }

func (c *collector) Row(row types.Row) error {
	c.rows = append(c.rows, row)
	return nil
}
