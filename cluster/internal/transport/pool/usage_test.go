package pool

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/virtualtime"
)

func TestUsageSaysWhyConnectionsWereClosed(t *testing.T) {
	virtualtime.Test(t, func(t *testing.T) {
		now := func() int64 { return time.Now().UnixNano() }
		p := New(Config[int]{
			Open: func(context.Context) (int, error) { return 0, nil }, Close: func(int) {},
			Max: 2, MaxAge: time.Hour, MaxIdle: time.Minute, Now: now,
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
		p.AddTo(&before)
		p.Release(old, now())
		p.AddTo(&after)
		require.Equal(t, Usage{Lent: 1, counts: counts{Opened: 2, Unused: 1}}, before)
		require.Equal(t, Usage{counts: counts{Opened: 2, Unused: 1, Aged: 1}}, after)
	})
}
