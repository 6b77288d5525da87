package define

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/syntax/ast"
)

// EndTransaction does what ON COMMIT says to the session's temporary tables. It belongs
// between the deferred triggers and the commit.
func EndTransaction(ctx context.Context, env *dml.Env, tx *mvcc.Txn) error {
	if !env.Temporary.OnCommit || !tx.HasWrites() {
		return nil
	}
	tx.NextCommand() // the last command's tables are seen too
	emptied, dropped := &ast.Truncate{}, &ast.Drop{Cascade: true}
	for _, rel := range tx.Relations() {
		switch {
		case rel.Schema != env.Temporary.Schema || rel.Table == nil || rel.Table.OnCommit == 0:
		case rel.Table.OnCommit == 'D':
			dropped.Objects = append(dropped.Objects, ast.Object{Kind: ast.ObjectTable, Schema: rel.Schema, Name: rel.Name})
		default:
			emptied.Tables = append(emptied.Tables, ast.TableName{Schema: rel.Schema, Name: rel.Name})
		}
	}
	if len(emptied.Tables) > 0 {
		if err := silently(ctx, env, tx, emptied); err != nil {
			return err
		}
	}
	if len(dropped.Objects) > 0 {
		return silently(ctx, env, tx, dropped)
	}
	return nil
}

// DropTemporary drops all temporary relations of the session.
func DropTemporary(ctx context.Context, env *dml.Env, tx *mvcc.Txn) error {
	if _, ok := catalog.FindSchema(tx, env.Temporary.Schema); !ok {
		return nil
	}
	return silently(ctx, env, tx, &ast.Drop{Objects: []ast.Object{{Kind: ast.ObjectSchema, Name: env.Temporary.Schema}}, Cascade: true})
}

// silently runs a command that the client hasn't sent, and that needs none of the present role's privileges.
// A DROP without a kind fires no event trigger.
func silently(ctx context.Context, env *dml.Env, tx *mvcc.Txn, n ast.Definition) error {
	notice := env.Notice
	env.Notice = nil
	defer func() { env.Notice = notice }()
	defer env.RunAs(catalog.Bootstrap)()
	_, err := (&definition{n}).Run(ctx, env, tx, nil, nil)
	return err
}
