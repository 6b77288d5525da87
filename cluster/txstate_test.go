package cluster

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTransactionSteps(t *testing.T) {
	// Columns: begin, BEGIN sent, error, loss, recovery, restart, COMMIT sent, close.
	table := [txEnded + 1][onClose + 1]txState{
		txNone:    {txPending, txNone, txNone, txNone, txNone, txNone, txNone, txNone},
		txPending: {txPending, txOpen, txPending, txLost, txPending, txPending, txEnded, txNone},
		txOpen:    {txOpen, txOpen, txFailed, txLost, txOpen, txPending, txEnded, txNone},
		txFailed:  {txFailed, txFailed, txFailed, txLost, txOpen, txPending, txEnded, txNone},
		txLost:    {txLost, txLost, txLost, txLost, txLost, txPending, txEnded, txNone},
		txEnded:   {txEnded, txEnded, txEnded, txEnded, txEnded, txEnded, txEnded, txNone},
	}
	for from, row := range table {
		for event, want := range row {
			require.Equal(t, want.String(), txState(from).step(txEvent(event)).String(), "%v, event %d", txState(from), event)
		}
	}
}

func TestTransactionKeepsItsFirstError(t *testing.T) {
	first, second := errors.New("first"), errors.New("second")
	var tx transaction
	tx.fail(first, true)
	require.Zero(t, tx, "an autocommit statement has failed")

	tx.begin("begin", "")
	tx.beginSent()
	require.Empty(t, tx.unsentBegin())
	tx.fail(first, false)
	tx.fail(second, false)
	require.Same(t, first, tx.err)

	tx.restart()
	require.NoError(t, tx.err)
	require.Equal(t, "begin", tx.unsentBegin())
	tx.close()
	require.Zero(t, tx)
}
