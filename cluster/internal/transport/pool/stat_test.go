package pool

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestUsageSaysWhyConnectionsWereClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := func() int64 { return time.Now().UnixNano() }
		p := New(Config[int]{
			Constructor: func(context.Context) (int, error) { return 0, nil }, Destructor: func(int) {},
			MaxConns: 2, MaxConnLifetime: time.Hour, MaxConnIdleTime: time.Minute, Now: now,
		})
		p.Start()
		defer p.Close()
		old, err := p.Acquire(t.Context(), now(), false)
		require.NoError(t, err)
		unused, err := p.Acquire(t.Context(), now(), false)
		require.NoError(t, err)
		p.Release(unused, now())
		<-time.After(time.Hour)
		var before, after Usage
		p.AddUsage(&before)
		p.Release(old, now())
		p.AddUsage(&after)
		require.Equal(t, Usage{Acquired: 1, NewConns: 2, IdleDestroyed: 1}, before)
		require.Equal(t, Usage{NewConns: 2, IdleDestroyed: 1, LifetimeDestroyed: 1}, after)
	})
}
