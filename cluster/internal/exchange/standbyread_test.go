package exchange

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestLastingAtLeast(t *testing.T) {
	const least, never = time.Second, time.Hour
	for name, c := range map[string]struct{ deadline, canceledAt, want time.Duration }{
		"no deadline":                 {0, never, least},
		"an earlier deadline":         {least / 2, never, least},
		"a later deadline":            {20 * least, never, 20 * least},
		"a cancellation at once":      {20 * least, 0, least},
		"a cancellation after a time": {20 * least, 5 * least, 5 * least},
	} {
		synctest.Test(t, func(t *testing.T) {
			call, cancel := context.WithCancel(t.Context())
			defer time.AfterFunc(c.canceledAt, cancel).Stop()
			if c.deadline > 0 {
				var stop context.CancelFunc
				call, stop = context.WithTimeout(call, c.deadline)
				defer stop()
			}
			began := time.Now()
			ctx, release := lastingAtLeast(call, least)
			defer release()
			<-ctx.Done()
			assert.Equal(t, c.want, time.Since(began), name)
		})
	}
}
