package simnode

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/simnode/hook"
	"github.com/anywriter/anywriter/simnode/internal/base/txlog"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/node"
	"github.com/anywriter/anywriter/simnode/internal/schema/catalog"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dump"
)

// Dump returns the committed rows and the schema of a database. It waits for no lock and calls no
// hook. On the simulated storage it has every commit that was decided before the call, so a call
// from hook.Set.AfterCommit includes that commit. It waits for a node that has them until ctx ends.
//
// In front of PostgreSQL, a table that a session holds exclusively has the rows of the last Dump.
// If no Dump has seen the table, that is an error.
func (s *Sim) Dump(ctx context.Context, database string) (hook.Dump, error) {
	if s.isClosed() {
		return hook.Dump{}, ErrClosed
	}
	d, err := s.dump(ctx, database)
	if err != nil {
		return hook.Dump{}, fmt.Errorf("simnode: Dump: %w", err)
	}
	return d, nil
}

func (s *Sim) dump(ctx context.Context, database string) (hook.Dump, error) {
	if s.postgres != nil {
		return s.postgres.Dump(ctx, database)
	}
	core, err := s.currentNode(ctx)
	if err != nil {
		return hook.Dump{}, err
	}
	tx := core.Begin(mvcc.RepeatableRead, true)
	defer tx.Finish()
	d, err := catalog.FindDatabase(tx, database)
	if err != nil {
		return hook.Dump{}, err
	}
	tx.SetDatabase(d.OID)
	return dump.Database(ctx, tx, s.roles)
}

// currentPoll is after how long currentNode looks whether another node has overtaken the one that it
// waits for.
const currentPoll = 10 * time.Millisecond

// currentNode returns a node that has applied the whole log, as it was at the call.
func (s *Sim) currentNode(ctx context.Context) (*node.Node, error) {
	end := txlog.LSN(s.volume.VDL())
	for ctx.Err() == nil {
		var ahead *node.Node
		for _, p := range s.running() {
			if ahead == nil || p.node.Applied() > ahead.Applied() {
				ahead = p.node
			}
		}
		if ahead == nil {
			return nil, errors.New("no node is running")
		}
		slice, cancel := context.WithTimeout(ctx, currentPoll)
		err := ahead.WaitApplied(slice, end)
		cancel()
		if err == nil {
			return ahead, nil
		}
	}
	return nil, fmt.Errorf("no node has applied the whole log: %w", context.Cause(ctx))
}

// running returns the processes of the nodes that aren't killed.
func (s *Sim) running() (out []*process) {
	for _, n := range s.everyNode() {
		if p := n.process.Load(); p != nil {
			out = append(out, p)
		}
	}
	return out
}
