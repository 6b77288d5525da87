package simtest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// serviceOf returns a service that responds with a function's result, or with status 500.
func serviceOf(f func(context.Context, *simtest.Copy, *http.Request) (any, error)) func(context.Context, *simtest.Copy) (http.Handler, error) {
	return func(_ context.Context, c *simtest.Copy) (http.Handler, error) {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if result, err := f(r.Context(), c, r); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			} else {
				fmt.Fprint(w, result)
			}
		}), nil
	}
}

func TestAHandlersPanicOnlyFailsItsRequest(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	test := runInner(t, func(t testing.TB) {
		simtest.Explorer{Schema: counter, Service: serviceOf(func(ctx context.Context, c *simtest.Copy, _ *http.Request) (any, error) {
			if _, err := c.SQL().ExecContext(ctx, "update counter set n = n + 1"); err != nil {
				panic(err)
			}
			return nil, nil
		})}.Run(t, simtest.Request("POST", "/count", ""))
	})
	require.False(t, test.failed, test.log.String())
	require.Equal(t, 1, strings.Count(test.log.String(), "http: panic serving"), test.log.String())
}

// The service's counter makes the runs differ, so it is restarted for each.
func TestAClientKeepsNoConnectionAcrossARestart(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	client := &http.Client{Transport: new(http.Transport)}
	var starts, keptAlive atomic.Int32
	explorer := simtest.Explorer{Schema: counter, Service: func(ctx context.Context, c *simtest.Copy) (http.Handler, error) {
		starts.Add(1)
		var requests atomic.Int32
		return serviceOf(func(ctx context.Context, c *simtest.Copy, _ *http.Request) (any, error) {
			_, err := c.Pool().Exec(ctx, "update counter set n = $1", requests.Add(1))
			return nil, err
		})(ctx, c)
	}}
	explorer.Run(t, func(_ context.Context, c *simtest.Copy) (any, error) {
		response, err := client.Post(c.ServiceURL(), "", nil)
		if err != nil {
			return nil, explore.Abort(err)
		}
		defer response.Body.Close()
		if !response.Close {
			keptAlive.Add(1)
		}
		if body, _ := io.ReadAll(response.Body); response.StatusCode != http.StatusOK {
			return nil, errors.New(string(body))
		}
		return nil, nil
	})
	require.Greater(t, starts.Load(), int32(3))
	require.Zero(t, keptAlive.Load())
}

func TestRequestSendsWhatItIsGiven(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var mu sync.Mutex
	seen := map[string]bool{}
	requests := func(ctx context.Context, c *simtest.Copy) (any, error) {
		for _, request := range []simtest.Func{
			simtest.Request("POST", "/a?b=c", "item=tea", "Key: 7"),
			simtest.Request("PUT", "/", `{"item": "tea"}`),
			simtest.Request("POST", "/", "{}", "Content-Type: text/plain"),
		} {
			if _, err := request(ctx, c); err != nil {
				return nil, err
			}
		}
		return simtest.Request("GET", "/fail", "")(ctx, c)
	}
	test := runInner(t, func(t testing.TB) {
		simtest.Explorer{Service: serviceOf(func(_ context.Context, _ *simtest.Copy, r *http.Request) (any, error) {
			if r.URL.Path == "/fail" {
				return nil, errors.New("out of tea")
			}
			body, err := io.ReadAll(r.Body)
			mu.Lock()
			defer mu.Unlock()
			seen[fmt.Sprint(r.Method, r.URL, r.Header["Content-Type"], r.Header["Key"], string(body))] = true
			return nil, err
		})}.Run(t, requests)
	})
	require.Contains(t, test.log.String(), "GET /fail: 500 Internal Server Error: out of tea")
	require.Equal(t, map[string]bool{
		"POST/a?b=c [application/x-www-form-urlencoded] [7]item=tea": true,
		`PUT/ [application/json] []{"item": "tea"}`:                  true,
		"POST/ [text/plain] []{}":                                    true,
	}, seen)
}

func TestAnUnusableServiceEndsTheTest(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	type newHandler = func(context.Context, *simtest.Copy) (http.Handler, error)
	notFound := func(context.Context, *simtest.Copy) (http.Handler, error) { return http.NotFoundHandler(), nil }
	get := simtest.Request("GET", "/", "")
	for want, c := range map[string]struct {
		service newHandler
		request simtest.Func
	}{
		"no config":               {func(context.Context, *simtest.Copy) (http.Handler, error) { return nil, errors.New("no config") }, get},
		"panic: no config":        {func(context.Context, *simtest.Copy) (http.Handler, error) { panic("no config") }, get},
		"returned is nil":         {func(context.Context, *simtest.Copy) (http.Handler, error) { return nil, nil }, get},
		"needs Explorer.Service":  {nil, get},
		"must begin with a slash": {notFound, simtest.Request("GET", "orders", "")},
		"header 1 must have":      {notFound, simtest.Request("GET", "/", "", "Key 7")},
	} {
		test := runInner(t, func(t testing.TB) { simtest.Explorer{Service: c.service}.Run(t, c.request) })
		require.True(t, test.failed, want)
		require.Contains(t, test.log.String(), want)
	}
}
