package simtest_test

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestEachRequestExploresWhatAFailedTestHasSent(t *testing.T) {
	t.Parallel()
	service := serviceOf(func(ctx context.Context, c *simtest.Copy, _ *http.Request) (any, error) {
		var n int
		if err := c.Pool().QueryRow(ctx, "select n from counter").Scan(&n); err != nil {
			return nil, err
		}
		return c.Pool().Exec(ctx, "update counter set n = $1", n+1)
	})
	test := runInner(t, func(t testing.TB) {
		simtest.EachRequest(t, counter, service, func(ctx context.Context, c *simtest.Copy) error {
			_, err := c.SQL().ExecContext(ctx, "update counter set n = 40")
			require.NoError(t, err)
			_, err = simtest.Request("POST", "/count", "")(ctx, c)
			t.Fatal("an assertion fails")
			return err
		})
	})
	require.Contains(t, test.log.String(), "POST /count: lost update: counter.n is 41 instead of 42")
	require.Contains(t, test.log.String(), "The client has failed")
}

func TestAServiceThatNeverReconnectsHasOneFinding(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	explorer := simtest.Explorer{Schema: counter, EachRequest: true, Timeout: 2 * time.Second}
	explorer.Service = func(ctx context.Context, c *simtest.Copy) (http.Handler, error) {
		conn, err := pgx.Connect(ctx, c.DSN())
		if err != nil {
			return nil, err
		}
		var mu sync.Mutex
		return serviceOf(func(ctx context.Context, _ *simtest.Copy, _ *http.Request) (any, error) {
			mu.Lock()
			defer mu.Unlock()
			return conn.Exec(ctx, "update counter set n = n + 1")
		})(ctx, c)
	}
	test := runInner(t, func(t testing.TB) {
		explorer.Run(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
			_, err := simtest.Request("POST", "/a", "")(ctx, c)
			require.NoError(t, err)
			return simtest.Request("POST", "/b", "")(ctx, c)
		})
	})
	require.Contains(t, test.log.String(), "FOUND POST /a: outage")
	require.Regexp(t, `POST /b .* 1\n`, test.log.String())
}
