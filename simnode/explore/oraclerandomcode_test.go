package explore_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
)

// A short code in hexadecimal may have only digits in the first two runs of its serial order.
func TestACodeThatWasANumberByChanceIsNoRace(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var stored atomic.Int32
	inviting := func(ctx context.Context, c explore.Copy) (string, error) {
		code := "x" + rand.Text()[:6]
		if n := stored.Load(); n == 1 || n == 2 { // the run in question comes before its reference
			code = fmt.Sprint(7000 - 1234*n)
		}
		steps := stepList{"begin", "need select not used from users for update", "insert into invitations values ('bob', '" + code + "') returning code", "commit"}
		result, err := steps.program(false)(ctx, c)
		if result == code {
			stored.Add(1)
		}
		return result, err
	}
	r := explored(t, programs(stepList{"update users set used = true"}.program(false), inviting))
	require.Nil(t, r.Finding, "%v", r)
	require.Greater(t, stored.Load(), int32(3))
}
