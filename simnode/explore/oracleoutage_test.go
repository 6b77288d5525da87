package explore_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// serveUntilAWriteFails leaves a read open in each request, and refuses all requests after a failed write.
func serveUntilAWriteFails(ctx context.Context, c explore.Copy) error {
	var isBroken atomic.Bool
	server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, err := stepList{"begin", "select name from users"}.program(true)(ctx, c)
		if err == nil && !isBroken.Load() {
			_, err = stepList{addNote}.program(false)(ctx, c)
			isBroken.Store(err != nil)
		}
		if err != nil || isBroken.Load() {
			w.WriteHeader(http.StatusInternalServerError)
		}
	})}
	listener, err := net.Listen("tcp", strings.TrimPrefix(c.ServiceURL, "http://"))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, func() { _ = server.Close() })
	return server.Serve(listener)
}

func TestAnOpenReadIsNotListedForTheOtherRouteOfAPair(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := api(
		route{pattern: "POST /peek", steps: stepList{"begin", addPoint, "commit", "begin", "select points from users"}},
		route{pattern: "POST /add", steps: stepList{"begin", "update users set points = points + 2", "commit"}})
	cfg.Budget.Runs = 120
	r := explored(t, cfg)
	require.Positive(t, r.Routes[0].Pairs, "%v", r)
	require.Equal(t, []string{"POST /peek"}, listed(t, r, "open transaction that has only read").Routes)
}

func TestAnOutageIsFoundBesideAnOpenRead(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := api(route{pattern: "POST /a"})
	cfg.Service, cfg.Timeout, cfg.Budget.Runs = serveUntilAWriteFails, 5*time.Second, 20
	r := explored(t, cfg)
	var kinds []report.Kind
	for _, f := range r.Findings {
		kinds = append(kinds, f.Kind)
	}
	require.Contains(t, kinds, report.Outage, "%v", r)
}
