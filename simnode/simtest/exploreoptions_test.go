package simtest_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestOnceCallsTheFunctionOnce(t *testing.T) {
	var token string
	runInner(t, func(t testing.TB) { token = simtest.Explorer{Schema: counter}.Report(t, countAgain).Finding.Token })
	var calls atomic.Int32
	counted := func(ctx context.Context, c *simtest.Copy) (any, error) {
		calls.Add(1)
		return countAgain(ctx, c)
	}
	t.Setenv("ANYWRITER_ONCE", "1")
	test := runInner(t, func(t testing.TB) { simtest.Explore(t, counter, counted) })
	require.Contains(t, test.log.String(), "ANYWRITER_ONCE needs the token of a run in ANYWRITER_REPLAY")

	t.Setenv("ANYWRITER_REPLAY", "2:"+token)
	test = runInner(t, func(t testing.TB) {
		simtest.Explore(t, counter, countOnce) // the token isn't for this exploration
		simtest.Explore(t, counter, counted)
	})
	require.Equal(t, int32(1), calls.Load(), test.log.String())
}

func TestKeepGoingFailsTheTestWithEachFinding(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	test := runInner(t, func(t testing.TB) {
		simtest.Explorer{Schema: counter, KeepGoing: true, Jobs: 2}.Run(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
			_, _ = c.Pool().Exec(ctx, "insert into log (n) values (1)")
			return countAgain(ctx, c)
		})
	})
	require.True(t, test.failed)
	require.Contains(t, test.log.String(), "written twice")
	require.Contains(t, test.log.String(), "lost write")
}

func TestAStubRecordsACallThatIsRepeated(t *testing.T) {
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	charge := func(ctx context.Context, c *simtest.Copy) (any, error) {
		response, err := client.Post(c.StubURL("payments")+"/charges", "", nil)
		if err != nil {
			return nil, err
		}
		_ = response.Body.Close()
		_, err = c.Pool().Exec(ctx, "update counter set n = 1")
		return nil, err
	}
	r := simtest.Explorer{Schema: counter, Stubs: []explore.Stub{{Name: "payments"}}}.Report(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
		if _, err := charge(ctx, c); err != nil {
			return charge(ctx, c)
		}
		return nil, nil
	})
	require.NotNil(t, r.Finding, r)
	require.Contains(t, r.String(), "/charges")
}
