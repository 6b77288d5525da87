package simtest_test

import (
	"context"
	"fmt"
	"testing"

	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestExplorerWithOptions(t *testing.T) {
	explorer := simtest.Explorer{
		Schema:       counter,
		Ignore:       []string{"log"},
		AllOrNothing: true,
		Invariant: func(ctx context.Context, c *simtest.Copy) error {
			var n int
			if err := c.SQL().QueryRowContext(ctx, "select n from counter").Scan(&n); err != nil || n <= 2 {
				return err
			}
			return fmt.Errorf("two calls have counted to %d", n)
		},
	}
	explorer.Run(t, countOnce, countOnce)
}
