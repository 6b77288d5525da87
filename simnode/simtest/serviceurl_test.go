package simtest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestServiceAndClientSeeTheSameURL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	explorer := simtest.Explorer{Schema: counter, EachRequest: true, Jobs: 2, Budget: explore.Budget{Runs: 60}}
	explorer.Service = func(_ context.Context, c *simtest.Copy) (http.Handler, error) {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Header.Get("Origin") != c.ServiceURL() || "http://"+r.Host != c.ServiceURL() {
				t.Errorf("%s gets a request for %s from %s", c.ServiceURL(), r.Host, r.Header.Get("Origin"))
				w.WriteHeader(http.StatusForbidden)
			} else if _, err := c.Pool().Exec(r.Context(), "update counter set n = n + 1"); err != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
			_, _ = io.WriteString(w, c.ServiceURL()+"/next")
		}), nil
	}
	test := runInner(t, func(t testing.TB) {
		explorer.Run(t, func(ctx context.Context, c *simtest.Copy) (any, error) {
			var errs []error
			for _, path := range []string{"/first", "/second"} {
				link, err := simtest.Request("POST", path, "", "Origin: "+c.ServiceURL())(ctx, c)
				if errs = append(errs, err); link != c.ServiceURL()+"/next" {
					errs = append(errs, fmt.Errorf("the link is %v", link))
				}
			}
			return nil, errors.Join(errs...)
		})
	})
	require.NotContains(t, test.log.String(), "The client has failed")
	require.Contains(t, test.log.String(), "Not explored: 0 of 2 routes")
	require.Contains(t, test.log.String(), "POST /second")
}
