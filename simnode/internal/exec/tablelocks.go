package exec

import (
	"context"
	"slices"

	"github.com/anywriter/anywriter/simnode/internal/catalog"
	"github.com/anywriter/anywriter/simnode/internal/lock"
	"github.com/anywriter/anywriter/simnode/internal/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/tree"
)

// usesOf lists the locks of tables that a statement takes, the strong ones first. A subquery
// with FOR UPDATE takes its own when it locks a row.
func usesOf(tx *mvcc.Txn, s *tree.Statement) []mvcc.TableUse {
	uses := appendTargets(tx, nil, s.Command)
	for _, t := range s.Tables {
		uses = append(uses, tx.Use(t, lock.AccessShare))
	}
	return uses
}

// appendTargets adds the tables whose rows a command writes or locks.
func appendTargets(tx *mvcc.Txn, uses []mvcc.TableUse, command tree.Command) []mvcc.TableUse {
	var written *catalog.Table
	var with []*tree.CTE
	switch c := command.(type) {
	case *tree.Insert:
		written, with = c.Table, c.CTEs
	case *tree.Update:
		written, with = c.Table, c.Query.CTEs
	case *tree.Delete:
		written, with = c.Table, c.Query.CTEs
	case *tree.Merge:
		written, with = c.Table, c.Query.CTEs
	case *tree.Query:
		uses, with = appendLocked(tx, uses, c), c.CTEs
	}
	if written != nil {
		uses = append(uses, tx.Use(written, lock.RowExclusive))
	}
	for _, cte := range with {
		uses = appendTargets(tx, uses, cte.Command)
	}
	return uses
}

func appendLocked(tx *mvcc.Txn, uses []mvcc.TableUse, q *tree.Query) []mvcc.TableUse {
	for _, l := range q.Locks {
		for _, rel := range l.Rels {
			if t := q.Rels[rel].Table; t != nil {
				uses = append(uses, tx.Use(t, lock.RowShare))
			}
		}
	}
	return uses
}

// UseTables takes the locks of the program's tables. It takes none if the search path has changed:
// the program is invalid, and its names may mean other tables.
func (p *Program) UseTables(ctx context.Context, env *Env, tx *mvcc.Txn) error {
	if !slices.Equal(p.path, env.Path) {
		return nil
	}
	for _, u := range p.uses {
		if err := tx.UseTable(ctx, u); err != nil {
			return err
		}
	}
	return nil
}

// Ready comes before a prepared statement runs. It waits for the locks of the tables and only then
// calls snapshot, so that the statement sees what their holders have committed. If the statement
// is outdated by then, it calls renew for a new one, which the caller keeps and runs instead.
func Ready(ctx context.Context, env *Env, tx *mvcc.Txn, s Statement, snapshot func() error, renew func() (Statement, error)) error {
	for renewed := false; ; renewed = true {
		held := tx.TablesUsed()
		err := s.UseTables(ctx, env, tx)
		if err != nil || renewed && tx.TablesUsed() == held {
			return err
		}
		if err := snapshot(); err != nil {
			return err
		}
		if env.Host != nil {
			env.Host.FollowRoles()
		}
		if s.Valid(env, tx) {
			return nil
		}
		if s, err = renew(); err != nil {
			return err
		}
	}
}
