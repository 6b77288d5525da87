package cluster

import (
	"context"
	"errors"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
	"github.com/anywriter/anywriter/simnode"
)

func TestDeprecatedSessionMethodsWork(t *testing.T) {
	sim, err := simnode.Start(t.Context(), simnode.Config{Nodes: 1})
	require.NoError(t, err)
	defer sim.Close()
	virtualtime.Test(t, func(t *testing.T) {
		ctx := t.Context()
		c, err := New(ctx, sim.DSN()+"&max_conns_per_node=1&acquire_timeout=1m")
		require.NoError(t, err)
		defer c.Close()
		c.KeepIdle(true)
		s := c.NewSession()
		defer s.Release()

		var rows Rows
		require.NoError(t, s.QueryInto(ctx, &rows, "select 1", nil))
		require.True(t, rows.Next())
		require.NoError(t, rows.Close())
		require.True(t, c.Busy())
		s.Revive()
		require.NotEmpty(t, s.Node(), "a working connection stays")

		var room Room
		defer room.Close()
		require.False(t, s.StepAside(&room))
		require.Empty(t, s.Node(), "the only connection is released")

		txCtx, watch := WatchTx(ctx)
		watch.Pin()
		require.NoError(t, s.Begin(txCtx, TxOptions{}))
		_, err = s.Exec(ctx, "create table t (id int)", nil)
		require.NoError(t, err)
		require.ErrorIs(t, watch.Verdict(ctx, nil, s.Rollback()), ErrTxEnded)
		watch.Wait()

		s.Break(errors.New("panic"))
		_, err = s.Exec(ctx, "select 1", nil)
		require.ErrorIs(t, err, ErrSessionLost)
	})
}

func TestDeprecatedAccessorsWork(t *testing.T) {
	require.True(t, HasKey(WithKey(context.Background(), "k")))
	require.Equal(t, "23505", (&OpError{SQLState: "23505"}).SQLStateCode())
	_ = (*Node).Addr

	plain, err := ParseConfig("host=a sslmode=verify-full conflict_affinity=off")
	require.NoError(t, err)
	set, err := ParseConfig("host=a acquire_timeout=1s retry_max_attempts=30 balancer=p2c dial_timeout=10s discover=dns " +
		"fence_resolve_timeout=2s commit_fence=xid conflict_affinity=on hedge=p95 weights=1")
	require.NoError(t, err)
	for i, reports := range []func(*Settings) bool{
		(*Settings).AcquireLimited, (*Settings).AttemptsLimited, (*Settings).BalancerNamed, (*Settings).DialLimited,
		(*Settings).Discovers, (*Settings).FenceResolveLimited, (*Settings).Fenced, (*Settings).FollowsRows,
		(*Settings).Hedges, (*Settings).LearnsConflicts,
	} {
		require.False(t, reports(&plain.Settings), i)
		require.True(t, reports(&set.Settings), i)
	}
	require.Error(t, set.Settings.CheckNodes(2))
	require.Len(t, set.Settings.Unused(), 1)

	a := plain.Nodes[0]
	b := a.At("b", 5433, "")
	require.Equal(t, []string{"b:5433", "b"}, []string{b.Name, b.ServerName()})
	require.False(t, a.Equal(b))
	require.True(t, a.Equal(b.At("a", a.Conn.Port, "")))
}
