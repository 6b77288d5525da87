package explore_test

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// runWithToken runs statements after a login with a new token. It repeats a statement that loses a
// conflict if it may.
func runWithToken(ctx context.Context, database string, retries bool, statements ...string) error {
	cfg, err := pgx.ParseConfig(database)
	if err != nil {
		return err
	}
	cfg.Password = "localhost/?X-Amz-Expires=900&X-Amz-Date=" + time.Now().UTC().Format("20060102T150405Z")
	conn, err := pgx.ConnectConfig(ctx, cfg)
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	for i := 0; i < len(statements); i++ {
		var failure *pgconn.PgError
		if _, err := conn.Exec(ctx, statements[i]); retries && errors.As(err, &failure) && failure.Code == "40001" {
			i--
		} else if err != nil {
			return err
		}
	}
	return nil
}

func TestOnDSQLAServiceIsResetBeyondTheLimitsOfATransaction(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	const fill = "insert into events (n) select generate_series(1, 1600)"
	var recorded atomic.Bool
	cfg := explore.Config{
		DSQL: true, EachRequest: true, Budget: explore.Budget{Runs: 30},
		Init: func(ctx context.Context, database string) error {
			return runWithToken(ctx, database, false, "create table events (id bigint generated always as identity (cache 1) primary key, n int)",
				"create index async on events (n)", fill, fill)
		},
		Service: func(ctx context.Context, c explore.Copy) error {
			if runWithToken(ctx, c.URL, false, "create table at_first_start (n int)") == nil && recorded.Load() {
				t.Error("the service has restarted without what its first start has stored")
			}
			address, _ := url.Parse(c.ServiceURL)
			listener, err := net.Listen("tcp", address.Host)
			if err != nil {
				return err
			}
			server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if err := runWithToken(ctx, c.URL, false, "begin", "update events set n = 0 where id <= 600", "insert into events (n) values (0)", "commit"); err != nil {
					w.WriteHeader(http.StatusInternalServerError)
				}
			})}
			server.SetKeepAlivesEnabled(false)
			context.AfterFunc(ctx, func() { _ = server.Close() })
			return server.Serve(listener)
		},
		Programs: []explore.Program{func(_ context.Context, c explore.Copy) (string, error) {
			recorded.Store(true)
			response, err := http.Post(c.ServiceURL+"/events", "", nil)
			if err != nil {
				return "", err
			}
			return "", response.Body.Close()
		}},
	}
	r, err := explore.Run(t.Context(), cfg)
	require.NoError(t, err)
	require.Equal(t, []report.Kind{report.NotRetried}, kindsOf(r), r)
}

func TestOnDSQLAWorkersTokenSurvivesTheJumpOfTheClock(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	r, err := explore.Run(t.Context(), explore.Config{
		DSQL: true, Worker: true, Budget: explore.Budget{Runs: 30},
		Init: func(ctx context.Context, database string) error {
			return runWithToken(ctx, database, false, "create table jobs (id int primary key, done bool, due text)",
				"insert into jobs values (1, false, 'at ' || to_hex(extract(epoch from now())::int8 + 7200))")
		},
		Programs: []explore.Program{func(ctx context.Context, c explore.Copy) (string, error) {
			err := runWithToken(ctx, c.URL, true, "update jobs set done = true where not done and due < 'at ' || to_hex(extract(epoch from now())::int8)")
			if failure, ok := errors.AsType[*pgconn.PgError](err); ok && failure.Code == "08006" {
				return "", explore.Abort(err)
			}
			return "", err
		}},
	})
	require.NoError(t, err)
	require.Nil(t, r.Finding, r)
}
