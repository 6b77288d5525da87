package collection_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

var serviceSchema = simtest.Files(os.DirFS("testdata"), "service.sql")

// shopService is the state of one start of a service. It has a single endpoint.
type shopService struct {
	ctx        context.Context // ends when the service stops
	pool       *pgxpool.Pool
	background *sync.WaitGroup // joined at the end of the test
	slot       chan struct{}   // a semaphore of one

	mu       sync.Mutex
	requests int
	lastErr  error
	cached   *int
	loaded   bool
	failedAt time.Time
}

// serviceStep is an endpoint, or one round of a background loop.
type serviceStep func(s *shopService, ctx context.Context) error

// serviceCase is a service, and what the explorer must report about it.
type serviceCase struct {
	name     string
	endpoint serviceStep
	// loop, if not nil, runs in the background once per interval.
	loop     serviceStep
	interval time.Duration
	// poolSize is 4 and requests is 1 if they are zero.
	poolSize, requests int
	with               simtest.Explorer
	// kind is empty for a correct service.
	kind report.Kind
	// quick cases run at depth full, and the others at depth long.
	quick bool
}

// explorer returns the options that start the service, and the count of its starts.
func (c serviceCase) explorer(t *testing.T) (simtest.Explorer, *atomic.Int32) {
	var starts atomic.Int32
	var background sync.WaitGroup
	t.Cleanup(background.Wait)
	e := c.with
	e.Schema = serviceSchema
	e.Service = func(ctx context.Context, own *simtest.Copy) (http.Handler, error) {
		starts.Add(1)
		cfg, err := pgxpool.ParseConfig(own.DSN())
		if err != nil {
			return nil, err
		}
		cfg.MaxConns = int32(cmp.Or(c.poolSize, 4))
		pool, err := pgxpool.NewWithConfig(ctx, cfg)
		if err != nil {
			return nil, err
		}
		context.AfterFunc(ctx, pool.Close)
		s := &shopService{ctx: ctx, pool: pool, background: &background, slot: make(chan struct{}, 1)}
		if c.loop != nil {
			background.Go(func() { s.repeat(c.loop, c.interval) }) // ends with ctx
		}
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := c.endpoint(s, r.Context()); err != nil {
				http.Error(w, err.Error(), http.StatusInternalServerError)
			}
		}), nil
	}
	return e, &starts
}

func (c serviceCase) funcs() []simtest.Func {
	return copies(c.requests, simtest.Request(http.MethodPost, "/", ""))
}

func (c serviceCase) check(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	if !c.quick {
		longtest.SkipBelow(t, longtest.Long)
	}
	e, _ := c.explorer(t)
	if c.kind != "" {
		finds(t, e, c.kind, c.funcs()...)
		return
	}
	r := e.Report(t, c.funcs()...)
	t.Log(r)
	require.Nil(t, r.Finding, "a false alarm")
	require.Positive(t, r.Faults)
	if e.Budget == (explore.Budget{}) { // a request that waits in the service leaves the search incomplete
		require.NotEqual(t, report.OutOfBudget, r.End)
	}
}

func checkServices(t *testing.T, cases []serviceCase) {
	t.Parallel()
	for _, c := range cases {
		t.Run(c.name, c.check)
	}
}

func (s *shopService) repeat(step serviceStep, interval time.Duration) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-ticker.C:
			_ = step(s, s.ctx) // the next round tries again
		}
	}
}

const (
	serviceDebit  = "update accounts set balance = balance - 10 where id = 1"
	serviceRead   = "select balance from accounts where id = 1"
	serviceWrite  = "update accounts set balance = $1 where id = 1"
	serviceRecord = "insert into charges (cents) values (10)"
)

// execStep returns a step that runs the statements in autocommit mode.
func execStep(statements ...string) serviceStep {
	return func(s *shopService, ctx context.Context) error {
		for _, sql := range statements {
			if _, err := s.pool.Exec(ctx, sql); err != nil {
				return err
			}
		}
		return nil
	}
}

// txStep returns a step that runs the statements in one transaction.
func txStep(statements ...string) serviceStep {
	return func(s *shopService, ctx context.Context) error {
		return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
			for _, sql := range statements {
				if _, err := tx.Exec(ctx, sql); err != nil {
					return err
				}
			}
			return nil
		})
	}
}

// parallelStep returns a step that sends the statements at once, and fails if one of them does.
func parallelStep(statements ...string) serviceStep {
	return func(s *shopService, ctx context.Context) error {
		errs := make([]error, len(statements))
		var wg sync.WaitGroup
		for i, sql := range statements {
			wg.Go(func() { _, errs[i] = s.pool.Exec(ctx, sql) }) // ends with its statement
		}
		wg.Wait()
		return errors.Join(errs...)
	}
}

// thenStep returns a step that runs second if first succeeds.
func thenStep(first, second serviceStep) serviceStep {
	return func(s *shopService, ctx context.Context) error {
		if err := first(s, ctx); err != nil {
			return err
		}
		return second(s, ctx)
	}
}

// retriedStep returns a step that repeats step once after any error.
func retriedStep(step serviceStep) serviceStep {
	return func(s *shopService, ctx context.Context) error {
		if step(s, ctx) == nil {
			return nil
		}
		return step(s, ctx)
	}
}

// detachedStep returns a step that succeeds at once, and runs step after the delay.
func detachedStep(delay time.Duration, step serviceStep) serviceStep {
	return func(s *shopService, _ context.Context) error {
		s.background.Go(func() { // ends with the step or the service
			select {
			case <-time.After(delay):
				_ = step(s, s.ctx)
			case <-s.ctx.Done():
			}
		})
		return nil
	}
}

func (s *shopService) readThenWrite(ctx context.Context) error {
	var balance int
	if err := s.pool.QueryRow(ctx, serviceRead).Scan(&balance); err != nil {
		return err
	}
	_, err := s.pool.Exec(ctx, serviceWrite, balance-10)
	return err
}

func (s *shopService) readThenWriteLocked(ctx context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.readThenWrite(ctx)
}

func (s *shopService) readThenWriteInTx(ctx context.Context) error {
	return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
		var balance int
		if err := tx.QueryRow(ctx, serviceRead).Scan(&balance); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, serviceWrite, balance-10)
		return err
	})
}

func (s *shopService) registerIfAbsent(ctx context.Context) error {
	var exists bool
	err := s.pool.QueryRow(ctx, "select exists (select from users where email = 'ann@example.com')").Scan(&exists)
	if err == nil && !exists {
		_, err = s.pool.Exec(ctx, "insert into users (email) values ('ann@example.com')")
	}
	return err
}

func (s *shopService) leakOnError(ctx context.Context) error {
	conn, err := s.pool.Acquire(ctx)
	if err != nil {
		return err
	}
	if _, err := conn.Exec(ctx, serviceDebit); err != nil {
		context.AfterFunc(s.ctx, conn.Release) // only so that the test can close the pool
		return err
	}
	conn.Release()
	return nil
}

// limitRate admits more requests than the clean runs make, and fewer than a search makes.
func (s *shopService) limitRate(context.Context) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.requests++; s.requests > 12 {
		return errors.New("too many requests")
	}
	return nil
}

func TestServiceRaces(t *testing.T) {
	readInParallel := parallelStep("select count(*) from charges", "select count(*) from users", "select max(id) from accounts")
	checkServices(t, []serviceCase{
		{name: "read then write", endpoint: (*shopService).readThenWrite, requests: 2, kind: report.LostUpdate, quick: true},
		{name: "check then insert", endpoint: (*shopService).registerIfAbsent, requests: 2, kind: report.Duplicate},
		{name: "atomic update", endpoint: execStep(serviceDebit), requests: 2, quick: true},
		{name: "three transactions", endpoint: txStep(serviceDebit), requests: 3, with: within(100)},
		{name: "under the service's mutex", endpoint: (*shopService).readThenWriteLocked, requests: 2, quick: true},
		{
			name: "mutex around the write only", requests: 2, kind: report.LostUpdate,
			endpoint: func(s *shopService, ctx context.Context) error {
				var balance int
				if err := s.pool.QueryRow(ctx, serviceRead).Scan(&balance); err != nil {
					return err
				}
				s.mu.Lock()
				defer s.mu.Unlock()
				_, err := s.pool.Exec(ctx, serviceWrite, balance-10)
				return err
			},
		},
		{name: "transaction on a pool of four", endpoint: (*shopService).readThenWriteInTx, requests: 2, kind: report.LostUpdate},
		{name: "transaction on a pool of one", endpoint: (*shopService).readThenWriteInTx, requests: 2, poolSize: 1},
		{name: "autocommit on a pool of one", endpoint: (*shopService).readThenWrite, requests: 2, poolSize: 1, kind: report.LostUpdate},
		{
			name: "key checked in memory", requests: 2, kind: report.NotSerial,
			endpoint: func(s *shopService, ctx context.Context) error {
				s.mu.Lock()
				charged := s.loaded
				s.mu.Unlock()
				if charged {
					return nil
				}
				_, err := s.pool.Exec(ctx, serviceDebit)
				s.mu.Lock()
				defer s.mu.Unlock()
				s.loaded = true
				return err
			},
		},
		{
			name: "pool query inside a transaction", requests: 2, poolSize: 2, with: simtest.Explorer{Timeout: 3 * time.Second}, kind: report.Hang,
			endpoint: func(s *shopService, ctx context.Context) error {
				return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
					if _, err := tx.Exec(ctx, serviceDebit); err != nil {
						return err
					}
					_, err := s.pool.Exec(ctx, "select count(*) from charges")
					return err
				})
			},
		},
		{name: "parallel reads, atomic update", endpoint: thenStep(readInParallel, execStep(serviceDebit)), requests: 2, with: within(100)},
		{name: "parallel reads, read then write", endpoint: thenStep(readInParallel, (*shopService).readThenWrite), requests: 2, kind: report.LostUpdate},
		{name: "parallel writes", endpoint: parallelStep(serviceDebit, serviceRecord)},
		{name: "parallel writes, retried", endpoint: retriedStep(parallelStep(serviceDebit, serviceRecord)), kind: report.WrittenTwice, quick: true},
	})
}

func TestServiceWorkAfterTheResponse(t *testing.T) {
	debit := execStep(serviceDebit)
	recordOnce := retriedStep(retriedStep(execStep("insert into charges (key, cents) values ('order-17', 10) on conflict do nothing")))
	var cases []serviceCase
	for _, delay := range []time.Duration{0, 20 * time.Millisecond} {
		cases = append(cases,
			serviceCase{name: fmt.Sprint("error dropped after ", delay), endpoint: thenStep(debit, detachedStep(delay, execStep(serviceRecord))), kind: report.LostWrite},
			serviceCase{name: fmt.Sprint("retried with a key after ", delay), endpoint: thenStep(debit, detachedStep(delay, recordOnce))},
		)
	}
	checkServices(t, cases)
}

func TestServiceBackgroundStatements(t *testing.T) {
	const enqueue = "insert into outbox (topic) values ('charged')"
	loops := map[string]serviceStep{
		"poller":    execStep(serviceRead),
		"heartbeat": execStep("update instances set seen = now(), beats = beats + 1"),
		"metrics":   execStep("insert into samples (total) select sum(balance) from accounts"),
		"relay": func(s *shopService, ctx context.Context) error {
			return pgx.BeginFunc(ctx, s.pool, func(tx pgx.Tx) error {
				var id int64
				if err := tx.QueryRow(ctx, "select id from outbox where not sent order by id limit 1 for update skip locked").Scan(&id); err != nil {
					return err
				}
				_, err := tx.Exec(ctx, "update outbox set sent = true where id = $1", id)
				return err
			})
		},
	}
	var cases []serviceCase
	for name, loop := range loops {
		for _, interval := range []time.Duration{5 * time.Millisecond, 150 * time.Millisecond, time.Second} {
			add := func(form string, c serviceCase) {
				c.name, c.loop, c.interval = fmt.Sprintf("%s every %v, %s", name, interval, form), loop, interval
				cases = append(cases, c)
			}
			add("correct", serviceCase{endpoint: txStep(serviceDebit, enqueue), requests: 2, with: within(150)})
			add("race", serviceCase{endpoint: thenStep((*shopService).readThenWrite, execStep(enqueue)), requests: 2, kind: report.LostUpdate})
			add("retried", serviceCase{endpoint: retriedStep(txStep(serviceDebit, enqueue)), kind: report.WrittenTwice})
		}
	}
	checkServices(t, cases)
}

func TestServiceDamagedByAFault(t *testing.T) {
	impatient := simtest.Explorer{Timeout: time.Second}
	checkServices(t, []serviceCase{
		{
			name: "recovers from a panic", // net/http ends only the request
			endpoint: func(s *shopService, ctx context.Context) error {
				if _, err := s.pool.Exec(ctx, serviceDebit); err != nil {
					panic(err)
				}
				return nil
			},
		},
		{
			name: "remembers an error", with: impatient, kind: report.Outage,
			endpoint: func(s *shopService, ctx context.Context) error {
				s.mu.Lock()
				defer s.mu.Unlock()
				if s.lastErr == nil {
					_, s.lastErr = s.pool.Exec(ctx, serviceDebit)
				}
				return s.lastErr
			},
		},
		{
			name: "remembers an error of its first request", with: impatient, kind: report.Outage,
			endpoint: thenStep(func(s *shopService, ctx context.Context) error {
				s.mu.Lock()
				defer s.mu.Unlock()
				if !s.loaded {
					s.loaded = true
					_, s.lastErr = s.pool.Exec(ctx, "select count(*) from users")
				}
				return s.lastErr
			}, execStep(serviceDebit)),
		},
		{name: "leaks its only connection", endpoint: (*shopService).leakOnError, poolSize: 1, with: impatient, kind: report.Outage},
		{name: "leaks one of ten connections", endpoint: (*shopService).leakOnError, poolSize: 10, with: impatient, kind: report.Outage},
		{
			name: "opens a circuit breaker for five seconds", with: within(8), // each fault costs that time
			endpoint: func(s *shopService, ctx context.Context) error {
				s.mu.Lock()
				defer s.mu.Unlock()
				if time.Since(s.failedAt) < 5*time.Second {
					return errors.New("the circuit is open")
				}
				_, err := s.pool.Exec(ctx, serviceDebit)
				if err != nil {
					s.failedAt = time.Now()
				}
				return err
			},
		},
		{name: "limits its rate", endpoint: thenStep((*shopService).limitRate, execStep(serviceRead, "select count(*) from users", serviceDebit))},
		{
			name: "limits its rate, and retries", kind: report.WrittenTwice,
			endpoint: thenStep((*shopService).limitRate, thenStep(execStep(serviceRead, "select count(*) from users"), retriedStep(execStep(serviceDebit)))),
		},
		{
			name: "leaks its semaphore", with: impatient, kind: report.Outage,
			endpoint: func(s *shopService, ctx context.Context) error {
				select {
				case s.slot <- struct{}{}:
				case <-ctx.Done():
					return ctx.Err()
				}
				if _, err := s.pool.Exec(ctx, serviceDebit); err != nil {
					return err
				}
				<-s.slot
				return nil
			},
		},
		{
			name: "leaks an advisory lock", with: impatient, kind: report.Outage,
			endpoint: func(s *shopService, ctx context.Context) error {
				conn, err := s.pool.Acquire(ctx)
				if err != nil {
					return err
				}
				var locked bool
				if err := conn.QueryRow(ctx, "select pg_try_advisory_lock(1)").Scan(&locked); err != nil || !locked {
					conn.Release()
					return cmp.Or(err, errors.New("busy"))
				}
				if _, err := conn.Exec(ctx, serviceDebit+"; select pg_advisory_unlock(1)"); err != nil {
					context.AfterFunc(s.ctx, conn.Release) // only so that the test can close the pool
					return err
				}
				conn.Release()
				return nil
			},
		},
		{
			// A pool that doesn't test its connections fails the next request too, and then recovers.
			name: "fails once more",
			endpoint: func(s *shopService, ctx context.Context) error {
				s.mu.Lock()
				defer s.mu.Unlock()
				if err := s.lastErr; err != nil {
					s.lastErr = nil
					return err
				}
				_, err := s.pool.Exec(ctx, serviceDebit)
				if _, ok := errors.AsType[*pgconn.PgError](err); !ok {
					s.lastErr = err
				}
				return err
			},
		},
	})
}

// Explorer.Service has no way to exit, so this test uses package explore.
func TestServiceThatExitsIsACrash(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	schema, err := os.ReadFile("testdata/service.sql")
	require.NoError(t, err)
	exec := func(ctx context.Context, url, sql string) error {
		conn, err := pgx.Connect(ctx, url)
		if err != nil {
			return err
		}
		defer conn.Close(ctx)
		_, err = conn.Exec(ctx, sql)
		return err
	}
	r, err := explore.Run(t.Context(), explore.Config{
		Init: func(ctx context.Context, url string) error { return exec(ctx, url, string(schema)) },
		Service: func(ctx context.Context, c explore.Copy) error {
			ctx, exit := context.WithCancelCause(ctx)
			defer exit(nil)
			server := &http.Server{Addr: strings.TrimPrefix(c.ServiceURL, "http://")}
			server.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
				if err := exec(ctx, c.URL, serviceDebit); err != nil {
					exit(fmt.Errorf("fatal: %w", err))
					_ = server.Close()
				}
			})
			context.AfterFunc(ctx, func() { _ = server.Close() })
			err := server.ListenAndServe()
			return cmp.Or(context.Cause(ctx), err)
		},
		Programs: []explore.Program{func(_ context.Context, c explore.Copy) (string, error) {
			client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
			response, err := client.Post(c.ServiceURL, "", nil)
			if err != nil {
				return "", err
			}
			return "", response.Body.Close()
		}},
	})
	require.NoError(t, err)
	require.NotNil(t, r.Finding, "a miss")
	require.Equal(t, report.Crash, r.Finding.Kind)
	require.Contains(t, r.String(), "fatal: ")
}

func TestServiceRetry(t *testing.T) {
	const keyed = `with new as (insert into charges (key, cents) values ('order-17', 10) on conflict do nothing returning key) ` +
		serviceDebit + " and exists (select from new)"
	retry := simtest.Explorer{Retry: true}
	checkServices(t, []serviceCase{
		{name: "no key, not retried", endpoint: txStep(serviceRecord, serviceDebit), quick: true},
		{name: "no key", endpoint: txStep(serviceRecord, serviceDebit), with: retry, kind: report.WrittenTwice, quick: true},
		{name: "key", endpoint: execStep(keyed), with: retry, quick: true},
		{name: "key, two requests", endpoint: txStep(keyed), requests: 2, with: simtest.Explorer{Retry: true, Budget: explore.Budget{Runs: 100}}},
		{
			name: "key committed before the work", with: retry, kind: report.LostWrite, quick: true,
			endpoint: func(s *shopService, ctx context.Context) error {
				tag, err := s.pool.Exec(ctx, "insert into charges (key, cents) values ('order-17', 10) on conflict do nothing")
				if err == nil && tag.RowsAffected() == 1 {
					_, err = s.pool.Exec(ctx, serviceDebit)
				}
				return err
			},
		},
	})
}

func TestServiceIsStartedOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	c := serviceCase{endpoint: txStep(serviceRecord, serviceDebit)}
	e, starts := c.explorer(t)
	r := e.Report(t, c.funcs()...)
	require.Nil(t, r.Finding, "%s", r)
	require.Equal(t, report.Complete, r.End)
	require.EqualValues(t, 1, starts.Load(), "starts in %d runs", r.Runs)
	require.Empty(t, r.Notes)
}

func TestServiceWithStateIsRestarted(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	for name, endpoint := range map[string]serviceStep{
		"counter": func(s *shopService, ctx context.Context) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.requests++
			_, err := s.pool.Exec(ctx, "insert into charges (cents) values ($1)", 10*s.requests)
			return err
		},
		"cache": func(s *shopService, ctx context.Context) error {
			s.mu.Lock()
			defer s.mu.Unlock()
			if s.cached == nil {
				var balance int
				if err := s.pool.QueryRow(ctx, serviceRead).Scan(&balance); err != nil {
					return err
				}
				s.cached = &balance
			}
			*s.cached -= 10
			_, err := s.pool.Exec(ctx, serviceWrite, *s.cached)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := serviceCase{endpoint: endpoint}
			e, starts := c.explorer(t)
			r := e.Report(t, c.funcs()...)
			require.Nil(t, r.Finding, "%s", r)
			require.Contains(t, strings.Join(r.Notes, "\n"), "restarted")
			require.GreaterOrEqual(t, int(starts.Load()), r.Faults)

			c.endpoint = retriedStep(endpoint)
			e, _ = c.explorer(t)
			require.NotNil(t, e.Report(t, c.funcs()...).Finding, "the state hides a retry")
		})
	}
}

// A dropped error combined with a later, honest error is still one finding.
func TestServiceReportsABestEffortWriteOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	c := serviceCase{with: simtest.Explorer{KeepGoing: true}, endpoint: func(s *shopService, ctx context.Context) error {
		_, _ = s.pool.Exec(ctx, "update instances set seen = now()")
		_, err := s.pool.Exec(ctx, serviceRecord)
		return err
	}}
	e, _ := c.explorer(t)
	r := e.Report(t, c.funcs()...)
	require.Len(t, r.Findings, 1, "%s", r)
	require.Contains(t, r.String(), "instances.seen")
}

func TestServiceWithJobs(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	t.Parallel()
	for _, c := range []serviceCase{
		{name: "race", endpoint: (*shopService).readThenWrite, requests: 2, kind: report.LostUpdate},
		{name: "retried", endpoint: retriedStep(txStep(serviceRecord, serviceDebit)), kind: report.WrittenTwice},
		{name: "correct", endpoint: execStep(serviceDebit), requests: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			serial, _ := c.explorer(t)
			parallel := serial
			parallel.Jobs = 3
			if c.kind == "" {
				findsNothing(t, parallel, c.funcs()...)
				return
			}
			require.Equal(t, finds(t, serial, c.kind, c.funcs()...).Token, finds(t, parallel, c.kind, c.funcs()...).Token)
		})
	}
}
