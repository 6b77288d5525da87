package exec

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/catalog"
	"github.com/anywriter/anywriter/simnode/internal/lock"
	"github.com/anywriter/anywriter/simnode/internal/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/tree"
)

// usesOf lists the locks of tables that a statement takes, the strong ones first. A subquery
// with FOR UPDATE takes its own when it locks a row.
func usesOf(s *tree.Statement) []mvcc.TableUse {
	uses := appendTargets(nil, s.Command)
	for _, t := range s.Tables {
		uses = append(uses, mvcc.Use(t, lock.AccessShare))
	}
	return uses
}

// appendTargets adds the tables whose rows a command writes or locks.
func appendTargets(uses []mvcc.TableUse, command tree.Command) []mvcc.TableUse {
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
		uses, with = appendLocked(uses, c), c.CTEs
	}
	if written != nil {
		uses = append(uses, mvcc.Use(written, lock.RowExclusive))
	}
	for _, cte := range with {
		uses = appendTargets(uses, cte.Command)
	}
	return uses
}

func appendLocked(uses []mvcc.TableUse, q *tree.Query) []mvcc.TableUse {
	for _, l := range q.Locks {
		for _, rel := range l.Rels {
			if t := q.Rels[rel].Table; t != nil {
				uses = append(uses, mvcc.Use(t, lock.RowShare))
			}
		}
	}
	return uses
}

// TableUser is a program that knows its tables.
type TableUser interface {
	UseTables(ctx context.Context, tx *mvcc.Txn) error
}

// UseTables takes the locks of the program's tables. Run does so too, but a caller that does it
// first can take its snapshot after the wait.
func (p *Program) UseTables(ctx context.Context, tx *mvcc.Txn) error {
	for _, u := range p.uses {
		if err := tx.UseTable(ctx, u); err != nil {
			return err
		}
	}
	return nil
}
