package simnode_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/anywriter/anywriter/simnode"
	"github.com/anywriter/anywriter/simnode/internal/simbed"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// writeThenRead writes on one node and reads it on all others.
func writeThenRead(t *testing.T, sim *simnode.Sim) {
	ctx := context.Background()
	writer := simbed.Connect(t, sim, 1)
	_, err := writer.Exec(ctx, "create table t(id int primary key, v text)")
	require.NoError(t, err)
	_, err = writer.Exec(ctx, "insert into t values ($1, $2)", 1, "hello")
	require.NoError(t, err)
	for n := range sim.Nodes() {
		var v string
		require.NoError(t, simbed.Connect(t, sim, n+1).QueryRow(ctx, "select v from t where id = $1", 1).Scan(&v))
		require.Equal(t, "hello", v)
	}
}

func TestWriteOnOneNodeReadOnAll(t *testing.T) {
	writeThenRead(t, simbed.Start(t, simnode.Config{}))
}

func TestInVirtualTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writeThenRead(t, simbed.Start(t, simnode.Config{InMemory: true, Latency: time.Millisecond}))
	})
}
