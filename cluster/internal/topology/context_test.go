package topology

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/virtualtime"
)

// lateContext reports an earlier deadline than the one that ends it, as any context does whose timer runs late.
type lateContext struct {
	context.Context
	deadline time.Time
}

func (c lateContext) Deadline() (time.Time, bool) { return c.deadline, true }

func TestWithinEndsWithAContextThatOutlastsItsDeadline(t *testing.T) {
	for name, wrap := range map[string]func(context.Context) context.Context{
		"as it is":             func(ctx context.Context) context.Context { return ctx },
		"without its deadline": WithoutFalseDeadline,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				timed, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				both, release := Within(t.Context(), wrap(lateContext{timed, time.Now().Add(-time.Second)}))
				defer release()
				require.NoError(t, both.Err())
				virtualtime.Sleep(2 * time.Second)
				require.Error(t, both.Err())
			})
		})
	}
}
