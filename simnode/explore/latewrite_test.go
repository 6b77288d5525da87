package explore_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore"
)

// routedService is a service whose routes a test adds.
type routedService struct {
	*http.ServeMux
	explore.Copy
	ctx  context.Context
	pool *pgxpool.Pool
}

// exec runs a statement for a request, and responds with status 500 if that fails.
func (s routedService) exec(w http.ResponseWriter, sql string) (rows int64) {
	tag, err := s.pool.Exec(s.ctx, sql)
	if err != nil {
		w.WriteHeader(http.StatusInternalServerError)
	}
	return tag.RowsAffected()
}

// execLater runs a statement after a pause, and ignores its error.
func (s routedService) execLater(pause time.Duration, sql string) {
	time.AfterFunc(pause, func() { _, _ = s.pool.Exec(s.ctx, sql) })
}

// routedConfig is apiConfig for other routes on the same schema.
func routedConfig(addRoutes func(routedService), tests func(*apiClient)) explore.Config {
	cfg := apiConfig(tests)
	cfg.Service = func(ctx context.Context, c explore.Copy) error {
		pool, err := pgxpool.New(ctx, c.URL)
		if err != nil {
			return err
		}
		defer pool.Close()
		s := routedService{http.NewServeMux(), c, ctx, pool}
		addRoutes(s)
		listener, err := net.Listen("tcp", strings.TrimPrefix(c.ServiceURL, "http://"))
		if err != nil {
			return err
		}
		server := http.Server{Handler: s}
		context.AfterFunc(ctx, func() { _ = server.Close() })
		return server.Serve(listener)
	}
	return cfg
}

func addLateRoutes(s routedService) {
	_ = s.pool.Ping(s.ctx) // on a busy machine, a late write has no time for a login
	s.HandleFunc("POST /orders", func(w http.ResponseWriter, _ *http.Request) {
		if s.exec(w, "insert into lists default values") > 0 {
			s.execLater(60*time.Millisecond, "insert into items (list) values (1)")
		}
	})
	s.HandleFunc("POST /ship", func(w http.ResponseWriter, _ *http.Request) {
		if s.exec(w, "delete from items") > 0 {
			_, _ = w.Write([]byte("shipped"))
		}
	})
	s.HandleFunc("GET /track", func(http.ResponseWriter, *http.Request) {
		s.execLater(60*time.Millisecond, "insert into audit values ('seen')")
	})
	s.HandleFunc("POST /slow", func(http.ResponseWriter, *http.Request) {
		s.execLater(300*time.Millisecond, "insert into audit values ('slow')")
	})
}

// The late writes must come before the recording's watch ends, so no other test runs beside this one.
func TestWriteAfterTheResponseBelongsToItsRequest(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	for name, c := range map[string]struct {
		line     string
		postgres bool
	}{
		"after another write": {line: "POST /orders"},
		"after a GET":         {line: "GET /track"},
		"after a long pause":  {line: "POST /slow"},
		"on PostgreSQL":       {line: "POST /orders", postgres: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var shipped []string
			cfg := routedConfig(addLateRoutes, func(client *apiClient) {
				for range 2 { // the second request has a shape that is known by then
					client.send(c.line, "")
					shipped = append(shipped, client.send("POST /ship", ""))
				}
			})
			cfg.Budget.Runs = 45
			if c.postgres {
				cfg.Postgres = pgtest.Start(t, pgtest.Options{}).DSN()
			}
			r, findings := sweep(t, cfg)
			if c.line == "POST /orders" {
				require.Equal(t, []string{"shipped", "shipped"}, shipped, "the next request sees the write")
			}
			require.Len(t, findings, 1, r.String())
			require.Regexp(t, "^(lost write|half done): "+c.line+"$", findings[0])
			require.Empty(t, routeOf(t, r, "POST /ship").NotExplored)
		})
	}
}

// The client gets the end of a response when the watch for late work is over, so it knows which beats have come
// in time to be mistaken for such work. On a busy machine a beat may also come before the recording has seen a
// pause, and then is the request's. So the test collects several, and one that isn't is enough.
func TestHeartbeatAfterAResponseBelongsToNoRequest(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const wantedBeats, pause = 5, 100 * time.Millisecond
	var beats sync.Map // by the request that each has followed
	var watched []string
	keepBeating := make(chan struct{}, 1)
	cfg := routedConfig(func(s routedService) {
		beat := func() {
			select {
			case <-time.After(pause):
				_, _ = s.pool.Exec(s.ctx, "insert into audit values ('alive')")
			case <-s.ctx.Done():
			}
		}
		s.HandleFunc("POST /lists", s.addList)
		s.HandleFunc("GET /bans/", func(w http.ResponseWriter, r *http.Request) {
			s.exec(w, "select from bans")
			go func() { // ends with the beat
				beat()
				beats.Store("GET "+r.URL.Path, true)
			}()
		})
		go func() { // ends with the service
			select {
			case <-keepBeating:
			case <-s.ctx.Done():
			}
			for s.ctx.Err() == nil {
				beat()
			}
		}()
	}, func(c *apiClient) {
		c.send("POST /lists", "")
		for name := 'a'; name <= 'z' && len(watched) < wantedBeats; name++ {
			line := "GET /bans/" + string(name)
			c.send(line, "")
			if _, ok := beats.Load(line); ok {
				watched = append(watched, line)
			}
		}
		keepBeating <- struct{}{}
	})
	cfg.Budget.Runs = 12
	r, _ := sweep(t, cfg)
	var covered []string
	for _, line := range watched {
		covered = append(covered, routeOf(t, r, line).Covered())
	}
	require.Contains(t, covered, "writes nothing", r.String())
}

// On a busy machine, a new process may take long to open the connection for its work after the response.
func TestKnownWorkIsAwaitedForLonger(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var processes atomic.Int32
	cfg := routedConfig(func(s routedService) {
		var isSlow atomic.Bool
		isSlow.Store(processes.Add(1) > 1)
		s.HandleFunc("POST /orders", func(w http.ResponseWriter, _ *http.Request) {
			pause := 100 * time.Millisecond // the recording must see a pause before the write
			if isSlow.Swap(false) {
				pause = 700 * time.Millisecond
			}
			if s.exec(w, "insert into lists default values") > 0 {
				s.execLater(pause, "insert into items (list) values (1)")
			}
		})
	}, send("POST /orders"))
	cfg.Budget.Runs = 20
	r, findings := sweep(t, cfg)
	require.Equal(t, []string{"lost write: POST /orders"}, findings, r.String())
	require.NotContains(t, r.String(), "restarted for each run")
}
