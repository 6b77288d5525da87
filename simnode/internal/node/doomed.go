package node

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/cache/index"
	"github.com/anywriter/anywriter/simnode/internal/cache/mvcc"
	"github.com/anywriter/anywriter/simnode/internal/quorum/origin"
)

// Doomed is 40001 if a commit has changed what a SERIALIZABLE transaction has read, so that its own
// commit would be rejected (rule 26). It asks no other node, and nil promises nothing.
func (n *Node) Doomed(ctx context.Context, tx *mvcc.Txn) error {
	keys := tx.Reads()
	if keys == nil {
		return nil
	}
	verdict := make(chan origin.Result, 1)
	n.inbox.put(item{run: func(time.Duration) {
		if v, outdated := n.core.certify.Outdated(keys); outdated {
			verdict <- origin.Result{Reason: v.Reason, Key: v.Key, Winner: v.Winner, WinnerLSN: v.WinnerLSN}
		}
		close(verdict)
	}})
	select {
	case r, outdated := <-verdict:
		if !outdated {
			return nil
		}
		a := answer{Result: r, key: index.Describe(r.Key, tx, time.UTC)}
		return sqlerr.Dependencies().WithDetail("%s", a.conflict())
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-n.done:
		return errEnded()
	}
}
