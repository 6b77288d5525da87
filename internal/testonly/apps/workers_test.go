package apps_test

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ThreeDotsLabs/watermill"
	watermillsql "github.com/ThreeDotsLabs/watermill-sql/v4/pkg/sql"
	"github.com/ThreeDotsLabs/watermill/message"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"
	"github.com/stretchr/testify/require"
	"github.com/vgarvardt/gue/v5"
	guepgx "github.com/vgarvardt/gue/v5/adapter/pgxv5"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

// The workers use their libraries with the default settings, and never exit unless a test says so.

// handlerStyle is where a handler writes.
type handlerStyle string

const (
	inTransaction handlerStyle = "transaction"
	withKey       handlerStyle = "key"
	outside       handlerStyle = "outside"
)

const (
	creditSQL     = "update accounts set balance = balance + 10 where id = 1"
	creditOnceSQL = `with first as (insert into credits (key) values ('p1') on conflict do nothing returning key)
		update accounts set balance = balance + 10 from first where id = 1`
)

// creditOnPool is the handler of the styles that don't use the job's transaction.
func creditOnPool(ctx context.Context, pool *pgxpool.Pool, style handlerStyle) error {
	sql := creditSQL
	if style == withKey {
		sql = creditOnceSQL
	}
	_, err := pool.Exec(ctx, sql)
	return err
}

// goQueue is a queue library. setup creates its tables and one job.
type goQueue struct {
	// runs is the budget of a search, about a minute. A budget in time would fail on a busy machine.
	runs  int
	setup func(context.Context, *pgxpool.Pool) error
	work  func(context.Context, *pgxpool.Pool, handlerStyle) error
}

type creditArgs struct{}

func (creditArgs) Kind() string { return "credit" }

var riverQueue = goQueue{
	runs: 20,
	setup: func(ctx context.Context, pool *pgxpool.Pool) error {
		migrator, err := rivermigrate.New(riverpgxv5.New(pool), &rivermigrate.Config{Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			return err
		}
		if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
			return err
		}
		client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{})
		if err == nil {
			_, err = client.Insert(ctx, creditArgs{}, nil)
		}
		return err
	},
	work: riverWorker(func(ctx context.Context, _ *river.Client[pgx.Tx]) error {
		<-ctx.Done()
		return nil
	}),
}

// riverWorker returns a worker that calls serve once it has started.
func riverWorker(serve func(context.Context, *river.Client[pgx.Tx]) error) func(context.Context, *pgxpool.Pool, handlerStyle) error {
	return func(ctx context.Context, pool *pgxpool.Pool, style handlerStyle) error {
		workers := river.NewWorkers()
		river.AddWorker(workers, river.WorkFunc(func(ctx context.Context, job *river.Job[creditArgs]) error {
			if style != inTransaction {
				return creditOnPool(ctx, pool, style)
			}
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
				if _, err := tx.Exec(ctx, creditSQL); err != nil {
					return err
				}
				_, err := river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, job)
				return err
			})
		}))
		client, err := river.NewClient(riverpgxv5.New(pool), &river.Config{
			Workers: workers, Queues: map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: 2}}, Logger: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			return err
		}
		if err := client.Start(ctx); err != nil {
			return err
		}
		return serve(ctx, client)
	}
}

// stopWhenIdle stops a worker after a second without a job.
func stopWhenIdle(ctx context.Context, client *river.Client[pgx.Tx]) error {
	events, cancel := client.Subscribe(river.EventKindJobCompleted, river.EventKindJobFailed)
	defer cancel()
	for {
		select {
		case <-events:
		case <-ctx.Done():
			return nil
		case <-time.After(time.Second):
			return client.Stop(ctx)
		}
	}
}

var gueQueue = goQueue{
	runs: 50,
	setup: func(ctx context.Context, pool *pgxpool.Pool) error {
		_, err := pool.Exec(ctx, `create table gue_jobs (job_id text primary key, queue text, job_type text, args bytea, priority smallint,
			error_count int default 0, last_error text, run_at timestamptz, created_at timestamptz, updated_at timestamptz)`)
		if err != nil {
			return err
		}
		client, err := gue.NewClient(guepgx.NewConnPool(pool))
		if err != nil {
			return err
		}
		return client.Enqueue(ctx, &gue.Job{Type: "credit"})
	},
	work: func(ctx context.Context, pool *pgxpool.Pool, style handlerStyle) error {
		client, err := gue.NewClient(guepgx.NewConnPool(pool))
		if err != nil {
			return err
		}
		worker, err := gue.NewWorker(client, gue.WorkMap{"credit": func(ctx context.Context, job *gue.Job) error {
			if style != inTransaction {
				return creditOnPool(ctx, pool, style)
			}
			_, err := job.Tx().Exec(ctx, creditSQL)
			return err
		}})
		if err != nil {
			return err
		}
		return worker.Run(ctx)
	},
}

func subscriberOn(pool *pgxpool.Pool) (*watermillsql.Subscriber, error) {
	return watermillsql.NewSubscriber(watermillsql.BeginnerFromPgx(pool), watermillsql.SubscriberConfig{
		SchemaAdapter: watermillsql.DefaultPostgreSQLSchema{}, OffsetsAdapter: watermillsql.DefaultPostgreSQLOffsetsAdapter{},
	}, watermill.NopLogger{})
}

var watermillQueue = goQueue{
	runs: 50,
	setup: func(_ context.Context, pool *pgxpool.Pool) error {
		subscriber, err := subscriberOn(pool)
		if err != nil {
			return err
		}
		if err := subscriber.SubscribeInitialize("credits"); err != nil {
			return err
		}
		config := watermillsql.PublisherConfig{SchemaAdapter: watermillsql.DefaultPostgreSQLSchema{}}
		publisher, err := watermillsql.NewPublisher(watermillsql.BeginnerFromPgx(pool), config, watermill.NopLogger{})
		if err != nil {
			return err
		}
		return publisher.Publish("credits", message.NewMessage(watermill.NewUUID(), []byte("{}")))
	},
	work: func(ctx context.Context, pool *pgxpool.Pool, style handlerStyle) error {
		subscriber, err := subscriberOn(pool)
		if err != nil {
			return err
		}
		messages, err := subscriber.Subscribe(ctx, "credits")
		if err != nil {
			return err
		}
		for m := range messages {
			if tx, ok := watermillsql.TxFromContext(m.Context()); ok && style == inTransaction {
				_, err = tx.ExecContext(ctx, creditSQL)
			} else {
				err = creditOnPool(ctx, pool, style)
			}
			if err != nil {
				m.Nack()
			} else {
				m.Ack()
			}
		}
		return subscriber.Close()
	},
}

func (q goQueue) explore(t *testing.T, style handlerStyle, copies int) *report.Report {
	schema := simtest.Migrate(func(ctx context.Context, dsn string) error {
		bank, readErr := os.ReadFile(filepath.Join("testdata", "workers", "bank.sql"))
		pool, err := pgxpool.New(ctx, dsn)
		if err := errors.Join(readErr, err); err != nil {
			return err
		}
		defer pool.Close()
		if _, err := pool.Exec(ctx, string(bank)); err != nil {
			return err
		}
		return q.setup(ctx, pool)
	})
	work := func(ctx context.Context, c *simtest.Copy) (any, error) { return nil, q.work(ctx, c.Pool(), style) }
	return simtest.Explorer{Schema: schema, Worker: true, Budget: explore.Budget{Runs: q.runs}}.Report(t, slices.Repeat([]simtest.Func{work}, copies)...)
}

// requireVerdict requires that only a handler which writes outside the job's transaction is reported.
func requireVerdict(t *testing.T, style handlerStyle, r *report.Report) {
	t.Log(r)
	if style != outside {
		require.Nil(t, r.Finding, "a false alarm")
		require.Positive(t, r.Faults)
		return
	}
	require.NotNil(t, r.Finding, "a miss")
	require.Equal(t, report.WrittenTwice, r.Finding.Kind)
	for _, row := range r.Finding.Rows {
		require.True(t, strings.HasPrefix(row.Text, "id=1 balance="), "the queue's rows differ: %v", row)
	}
}

func TestWorkersInGo(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	for name, q := range map[string]goQueue{"River": riverQueue, "gue": gueQueue, "watermill": watermillQueue} {
		for _, style := range []handlerStyle{inTransaction, withKey, outside} {
			t.Run(name+"/"+string(style), func(t *testing.T) {
				t.Parallel()
				requireVerdict(t, style, q.explore(t, style, 1))
			})
		}
		t.Run(name+"/two copies", func(t *testing.T) {
			t.Parallel()
			requireVerdict(t, withKey, q.explore(t, withKey, 2))
		})
	}
}

// River's rescuer and scheduler start at random times in the first second of a leader, so this worker
// runs them only in some of its starts.
func TestRiverWorkerThatExitsWhenIdle(t *testing.T) {
	longtest.SkipBelow(t, longtest.Long)
	q := riverQueue
	q.work = riverWorker(stopWhenIdle)
	for _, style := range []handlerStyle{inTransaction, withKey, outside} {
		t.Run(string(style), func(t *testing.T) {
			t.Parallel()
			requireVerdict(t, style, q.explore(t, style, 1))
		})
	}
}
