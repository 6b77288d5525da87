package cluster

import (
	"context"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/contention/hotrow"
	"github.com/anywriter/anywriter/cluster/internal/contention/keyqueue"
)

// keyState is what a session knows of keys: that of its transaction, and its turn.
type keyState struct {
	tx      txKey
	op      hotrow.Op      // what the statement or transaction began with
	row     string         // that it is about, if that was learned
	turn    *keyqueue.Turn // of the transaction, or of the statement
	queued  time.Duration  // how long the last statement waited for it
	parting bool           // the turn ends with the open rows
}

// txKey is what Begin said about keys.
type txKey struct {
	key     string
	row     string          // learned by the RunTx that it belongs to
	hasTurn bool            // it belongs to a RunTx that has its turn
	begun   context.Context // Begin's; nil without a key
}

// newMemory returns the memory of contended work.
func (c *Cluster) newMemory() *hotrow.Memory { return hotrow.New() }
