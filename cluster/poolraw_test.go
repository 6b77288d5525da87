package cluster_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster"
	"github.com/anywriter/anywriter/simnode"
)

func TestTxConnAfterRefusedBegin(t *testing.T) {
	onRig(t, "", func(t *testing.T, r *rig) {
		_, err := r.node.Fail(simnode.Commands("begin"), "57014", 1)
		require.NoError(t, err)
		tx, err := r.Begin(r.ctx)
		require.NoError(t, err)
		_, err = tx.Conn().Exec(r.ctx, insertItem, 1)
		end := tx.Commit(r.ctx)
		requireItems(t, r)
		require.Error(t, err)
		requireSQLState(t, end, "57014")
	})
}

func TestTxConnWithoutNode(t *testing.T) {
	onRig(t, "", func(t *testing.T, r *rig) {
		for _, node := range r.sim.Nodes() {
			node.Freeze()
		}
		<-time.After(5 * time.Second)
		tx := begin(t, r)
		require.NotNil(t, tx.Conn())
		require.ErrorContains(t, tx.Conn().QueryRow(r.ctx, "select 1").Scan(nil), "closed")
		require.ErrorIs(t, tx.Commit(r.ctx), cluster.ErrNoNode)
	})
}
