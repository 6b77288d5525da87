package explore_test

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
)

func addInsertRoute(s routedService) {
	s.HandleFunc("POST /lists", func(w http.ResponseWriter, _ *http.Request) { s.exec(w, "insert into lists default values") })
}

func TestServiceMayListenAtItsPublicURL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := routedConfig(addInsertRoute, send("POST /lists"))
	serve := cfg.Service
	cfg.Budget.Runs, cfg.Jobs, cfg.Service = 30, 2, func(ctx context.Context, c explore.Copy) error {
		c.ServiceURL = c.PublicURL
		return serve(ctx, c)
	}
	r, findings := sweep(t, cfg)
	require.Empty(t, findings)
	require.Equal(t, 1, routeOf(t, r, "POST /lists").Explored)
}

func TestServiceReachesItselfAtItsPublicURL(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var fetches atomic.Int32
	cfg := routedConfig(func(s routedService) {
		s.HandleFunc("GET /keys", func(http.ResponseWriter, *http.Request) { fetches.Add(1) })
		s.HandleFunc("POST /lists", func(w http.ResponseWriter, r *http.Request) {
			client := &apiClient{ServiceURL: s.PublicURL, ctx: r.Context()}
			if client.send("GET /keys", ""); client.err != nil {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			s.exec(w, "insert into lists default values")
		})
	}, send("POST /lists"))
	cfg.Budget.Runs, cfg.Timeout = 30, 4*time.Second
	r, findings := sweep(t, cfg)
	require.Empty(t, findings)
	require.Equal(t, 1, routeOf(t, r, "POST /lists").Explored, r.String())
	require.Empty(t, routeOf(t, r, "POST /lists").NotExplored)
	require.Greater(t, fetches.Load(), int32(2))
}
