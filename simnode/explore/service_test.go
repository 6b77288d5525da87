package explore_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// The schema has everything that makes a reset by SQL hard.
const serviceSchema = `
create schema "my.app";
create table accounts (id int generated always as identity primary key, balance int not null, twice int generated always as (2 * balance) stored);
create table "my.app"."Ledger" (id serial primary key, account int not null references accounts on delete cascade, note text);
create table events (kind text not null, n int) partition by list (kind);
create table other_events partition of events default;
create function audit() returns trigger language plpgsql as $$ begin insert into events values (tg_op, 1); return null; end $$;
insert into accounts (balance) values (100);
insert into "my.app"."Ledger" (account, note) values (1, E'tab\there'), (1, null);
create trigger audit after insert or update or delete on accounts for each row execute function audit();`

// testService is what a handler can use.
type testService struct {
	*pgxpool.Pool
	explore.Copy
	exit func()
}

func serviceConfig(copies int, starts *atomic.Int32, handle func(context.Context, *testService) (string, error)) explore.Config {
	cfg := explore.Config{
		Init: func(ctx context.Context, url string) error {
			conn, err := pgx.Connect(ctx, url)
			if err != nil {
				return err
			}
			_, err = conn.Exec(ctx, serviceSchema)
			return errors.Join(err, conn.Close(ctx))
		},
		Service: func(ctx context.Context, c explore.Copy) error {
			starts.Add(1)
			ctx, exit := context.WithCancel(ctx)
			defer exit()
			pool, err := pgxpool.New(ctx, c.URL)
			if err != nil {
				return err
			}
			defer pool.Close()
			listener, err := net.Listen("tcp", strings.TrimPrefix(c.ServiceURL, "http://"))
			if err != nil {
				return err
			}
			server := http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				body, err := handle(ctx, &testService{pool, c, exit})
				if err != nil {
					http.Error(w, err.Error(), http.StatusInternalServerError)
					return
				}
				_, _ = io.WriteString(w, body)
			})}
			context.AfterFunc(ctx, func() { _ = server.Close() })
			return server.Serve(listener)
		},
	}
	for range copies {
		cfg.Programs = append(cfg.Programs, post)
	}
	return cfg
}

func post(ctx context.Context, c explore.Copy) (string, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.ServiceURL, nil)
	if err != nil {
		return "", err
	}
	request.Close = true
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}

// chargeAndCount returns all that a faulty reset would change.
func chargeAndCount(ctx context.Context, pool *testService) (state string, err error) {
	err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, "update accounts set balance = balance - 10"); err != nil {
			return err
		}
		if _, err := tx.Exec(ctx, `insert into "my.app"."Ledger" (account, note) values (1, 'charge')`); err != nil {
			return err
		}
		return tx.QueryRow(ctx, `select concat_ws(' ', twice, (select count(*) from events),
			(select string_agg(coalesce(note, 'null'), ',' order by id) from "my.app"."Ledger")) from accounts`).Scan(&state)
	})
	return state, err
}

func TestServiceIsStartedOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	check := func(t *testing.T, postgres string) {
		var starts atomic.Int32
		cfg := serviceConfig(1, &starts, func(ctx context.Context, pool *testService) (string, error) {
			state, err := chargeAndCount(ctx, pool)
			if want := "180 1 tab\there,null,charge"; err == nil && state != want {
				t.Errorf("a request sees %q instead of %q", state, want)
			}
			return state, err
		})
		cfg.Postgres = postgres
		cfg.Budget.Runs = 2000 // a busy machine may use up the default minute
		r, err := explore.Run(t.Context(), cfg)
		require.NoError(t, err)
		require.Nil(t, r.Finding, r)
		require.Equal(t, report.Complete, r.End, r)
		require.Empty(t, r.Notes)
		require.EqualValues(t, 1, starts.Load())
	}
	t.Run("simulated", func(t *testing.T) { check(t, "") })
	t.Run("PostgreSQL", func(t *testing.T) {
		longtest.SkipBelow(t, longtest.Long)
		check(t, pgtest.Start(t, pgtest.Options{}).DSN())
	})
}

func TestRaceBetweenRequests(t *testing.T) {
	t.Parallel()
	r, err := explore.Run(t.Context(), serviceConfig(2, new(atomic.Int32), func(ctx context.Context, pool *testService) (string, error) {
		var balance int
		if err := pool.QueryRow(ctx, "select balance from accounts").Scan(&balance); err != nil {
			return "", err
		}
		_, err := pool.Exec(ctx, "update accounts set balance = $1", balance-10)
		return "", err
	}))
	require.NoError(t, err)
	require.NotNil(t, r.Finding, r)
	require.Equal(t, report.LostUpdate, r.Finding.Kind, r)
}

func TestServiceThatDiesAfterTheRun(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r, err := explore.Run(t.Context(), serviceConfig(1, new(atomic.Int32), func(ctx context.Context, s *testService) (string, error) {
		_, err := s.Exec(ctx, "update accounts set balance = balance - 10")
		if err != nil {
			time.AfterFunc(500*time.Millisecond, s.exit)
		}
		return "", err
	}))
	require.NoError(t, err)
	require.NotNil(t, r.Finding, r)
	require.Equal(t, report.Crash, r.Finding.Kind, r)
}

// Another program may take the service's port between two of its starts.
func TestServiceLosesItsPort(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	var starts, strayRequests atomic.Int32
	cfg := serviceConfig(1, &starts, func(ctx context.Context, s *testService) (string, error) {
		_, err := s.Exec(ctx, "create table if not exists restarts ()") // only a restart undoes this
		return "", err
	})
	other := http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) { strayRequests.Add(1) })}
	defer other.Close()
	serve := cfg.Service
	cfg.Service = func(ctx context.Context, c explore.Copy) error {
		ended := serve(ctx, c)
		if listener, err := net.Listen("tcp", strings.TrimPrefix(c.ServiceURL, "http://")); err == nil {
			go other.Serve(listener) //nolint:errcheck // ends with other.Close
		}
		return ended
	}
	cfg.Budget.Runs = 30
	r, err := explore.Run(t.Context(), cfg)
	require.NoError(t, err)
	require.Nil(t, r.Finding, r)
	require.Greater(t, starts.Load(), int32(2))
	require.Zero(t, strayRequests.Load())
}

// The late call must come before Explore stops waiting for it, so no other test runs beside this one.
func TestCallAfterTheResponse(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	cfg := serviceConfig(1, new(atomic.Int32), func(ctx context.Context, s *testService) (string, error) {
		charge := func() error {
			time.AfterFunc(30*time.Millisecond, func() { _, _ = post(ctx, explore.Copy{ServiceURL: s.StubURL("MAIL")}) })
			_, err := s.Exec(ctx, "update accounts set balance = 90")
			return err
		}
		if charge() != nil {
			return "", charge()
		}
		return "", nil
	})
	cfg.Stubs = []explore.Stub{{Name: "MAIL"}}
	r, err := explore.Run(t.Context(), cfg)
	require.NoError(t, err)
	require.NotNil(t, r.Finding, r)
	require.Equal(t, report.WrittenTwice, r.Finding.Kind, r)
}

func TestServiceThatDoesNotServe(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for want, service := range map[string]explore.Service{
		"the service never listens": func(ctx context.Context, _ explore.Copy) error {
			<-ctx.Done()
			return ctx.Err()
		},
		"has ended before any request: no license": func(context.Context, explore.Copy) error { return errors.New("no license") },
		"panic: broken": func(context.Context, explore.Copy) error { panic("broken") },
	} {
		_, err := explore.Run(t.Context(), explore.Config{Service: service, Programs: []explore.Program{post}, Timeout: 200 * time.Millisecond})
		require.ErrorContains(t, err, want)
	}
}
