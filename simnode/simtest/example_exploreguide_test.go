package simtest_test

import (
	"context"
	"testing"

	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestTwoVisits(t *testing.T) {
	visit := func(ctx context.Context, c *simtest.Copy) (any, error) {
		var n int
		err := c.Pool().QueryRow(ctx, "update counter set n = n + 1 returning n").Scan(&n)
		return n, err
	}
	simtest.Explore(t, counter, visit, visit)
}
