package collection_test

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/internal/testonly/pgtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
)

// The columns of the table jobs have names that tell nothing, so their behaviour has to.

const (
	oneJob  = "insert into jobs (cents) values (10)"
	twoJobs = "insert into jobs (cents) values (10), (7)"

	claimJob = `update jobs set state = 'running', n = n + 1, taken_on = $1, until = now() + interval '10 minutes'
		where id = (select id from jobs where state = 'queued' and run_at <= now() or state = 'running' and until < now()
		order by id limit 1 for update skip locked) returning id, cents`
	finishJob   = "update jobs set state = 'done' where id = $1"
	creditCents = "update accounts set balance = balance + $1 where id = 1"
)

type connOrTx interface {
	Exec(ctx context.Context, sql string, args ...any) (pgconn.CommandTag, error)
}

// delivery is a job that a worker has claimed.
type delivery struct {
	*pgx.Conn
	explore.Copy
	id, cents int
}

func (d delivery) run(ctx context.Context, on connOrTx, statements ...string) error {
	for _, sql := range statements {
		arg := d.id
		if sql == creditCents {
			arg = d.cents
		}
		if _, err := on.Exec(ctx, sql, arg); err != nil {
			return err
		}
	}
	return nil
}

type jobHandler func(ctx context.Context, d delivery) error

func separately(statements ...string) jobHandler {
	return func(ctx context.Context, d delivery) error { return d.run(ctx, d.Conn, statements...) }
}

func atomically(statements ...string) jobHandler {
	return func(ctx context.Context, d delivery) error {
		return pgx.BeginFunc(ctx, d.Conn, func(tx pgx.Tx) error { return d.run(ctx, tx, statements...) })
	}
}

// queueWorker works on the table jobs until it is empty.
type queueWorker struct {
	handle jobHandler
	// start has a statement on each line. claim and fail replace the usual statements.
	start, claim, fail string
	// polls and listens keep the worker running when it has no job.
	polls, listens bool
}

func (w queueWorker) program(ctx context.Context, c explore.Copy) (string, error) {
	return connected(ctx, c, func(conn *pgx.Conn) error {
		for sql := range strings.Lines(w.start) {
			if _, err := conn.Exec(ctx, sql); err != nil {
				return err
			}
		}
		for name := rand.Text(); ; {
			err := w.deliver(ctx, delivery{Conn: conn, Copy: c}, name)
			switch {
			case !errors.Is(err, pgx.ErrNoRows):
			case w.listens:
				_, err = conn.WaitForNotification(ctx)
			case w.polls:
				_, err = conn.Exec(ctx, "insert into runners values ($1, now()) on conflict (name) do update set seen = now()", name)
				pauseFor(ctx, 20*time.Millisecond)
			default:
				return nil
			}
			if err != nil {
				return err
			}
		}
	})
}

func (w queueWorker) deliver(ctx context.Context, d delivery, name string) error {
	claim, fail := claimJob, "update jobs set state = 'queued', run_at = now() + interval '1 hour', problem = $2 where id = $1 and state = 'running'"
	if w.claim != "" {
		claim = w.claim
	}
	if w.fail != "" {
		fail = w.fail
	}
	if err := d.QueryRow(ctx, claim, name).Scan(&d.id, &d.cents); err != nil {
		return err
	}
	if failure := w.handle(ctx, d); failure != nil {
		_, err := d.Exec(ctx, "with logged as (insert into job_errors values ($1, $2)) "+fail, d.id, failure.Error())
		return err
	}
	return nil
}

// pauseFor is a worker's own pause: its poll interval, or the work of a handler.
func pauseFor(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// connected gives a worker its connection. The result is random, since a worker's output isn't compared.
func connected(ctx context.Context, c explore.Copy, work func(*pgx.Conn) error) (string, error) {
	conn, err := pgx.Connect(ctx, c.URL)
	if err != nil {
		return "", err
	}
	defer conn.Close(ctx)
	return rand.Text(), work(conn)
}

// script returns a worker that sends statements for the number that a poll finds, and exits without one.
func script(poll string, batches ...string) explore.Program {
	return func(ctx context.Context, c explore.Copy) (string, error) {
		return connected(ctx, c, func(conn *pgx.Conn) error {
			for {
				if found, err := takeOne(ctx, conn, poll, batches); !found || err != nil {
					return err
				}
			}
		})
	}
}

func takeOne(ctx context.Context, conn *pgx.Conn, poll string, batches []string) (found bool, err error) {
	var n int
	if err := conn.QueryRow(ctx, poll).Scan(&n); errors.Is(err, pgx.ErrNoRows) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	for _, sql := range batches {
		if _, err := conn.Exec(ctx, strings.ReplaceAll(sql, "$n", fmt.Sprint(n))); err != nil {
			return true, err
		}
	}
	return true, nil
}

// consumesOne returns a worker that takes one event of the stream at each start.
func consumesOne(poll string, batches ...string) explore.Program {
	return func(ctx context.Context, c explore.Copy) (string, error) {
		return connected(ctx, c, func(conn *pgx.Conn) error {
			_, err := takeOne(ctx, conn, poll, batches)
			return err
		})
	}
}

// compensates returns a worker that bills an invoice in a table, and sends a statement on a new
// connection after an error.
func compensates(table, afterError string) explore.Program {
	bills := script("select id from "+table+" where not is_billed limit 1", "update "+table+" set is_billed = true where id = $n")
	return func(ctx context.Context, c explore.Copy) (string, error) {
		if _, err := bills(ctx, c); err == nil {
			return "", nil
		}
		return connected(ctx, c, func(conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, afterError)
			return err
		})
	}
}

// callsPayments returns a handler that posts to the stub, with the job's id as its key or without one.
func callsPayments(withKey bool) jobHandler {
	return func(ctx context.Context, d delivery) error {
		request, err := http.NewRequestWithContext(ctx, http.MethodPost, d.StubURL("PAYMENTS")+"/charges", strings.NewReader("cents=10"))
		if err != nil {
			return err
		}
		if request.Close = true; withKey {
			request.Header.Set("Idempotency-Key", fmt.Sprint("job-", d.id))
		}
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		return errors.Join(response.Body.Close(), d.run(ctx, d.Conn, finishJob))
	}
}

const (
	// exitingTimeout is the Timeout for a worker that exits. No run waits for it, so it can allow for a
	// busy machine. The other workers keep the default, from which their waits derive.
	exitingTimeout = 5 * time.Minute
	// slowHandlerPause is longer than the default wait for an idle worker, 2.5 s.
	slowHandlerPause = 3 * time.Second
)

// workerBug is a worker in a wrong and a correct form.
type workerBug struct {
	name           string
	seed           string
	wrong, correct explore.Program
	kind           report.Kind
	// mentions is a part of the report on the wrong form.
	mentions string
	// leftOut is a part of the note on what isn't compared for the correct form.
	leftOut string
	// ignore is what the correct form needs beside job_errors, which all workers ignore.
	ignore []string
	copies int
	// runs bounds the search of the correct form; 0 means that it must be complete.
	runs int
	// waits is set if the worker never exits or is slow, so that a search takes ten seconds or more.
	waits bool
}

func (b workerBug) config(program explore.Program) explore.Config {
	cfg := explore.Config{Worker: true, Stubs: []explore.Stub{{Name: "PAYMENTS"}}, Budget: explore.Budget{Runs: 2000}}
	cfg.Ignore = []string{"job_errors"}
	if !b.waits {
		cfg.Timeout = exitingTimeout
	}
	for range max(b.copies, 1) {
		cfg.Programs = append(cfg.Programs, program)
	}
	cfg.Init = func(ctx context.Context, url string) error {
		schema, err := os.ReadFile("testdata/queue.sql")
		if err != nil {
			return err
		}
		_, err = connected(ctx, explore.Copy{URL: url}, func(conn *pgx.Conn) error {
			_, err := conn.Exec(ctx, string(schema)+b.seed)
			return err
		})
		return err
	}
	return cfg
}

func exploreWorker(t *testing.T, cfg explore.Config) *report.Report {
	t.Helper()
	r, err := explore.Run(t.Context(), cfg)
	require.NoError(t, err)
	t.Log(r)
	return r
}

func (b workerBug) requireFound(t *testing.T, cfg explore.Config) {
	r := exploreWorker(t, cfg)
	require.NotNil(t, r.Finding, "a miss")
	logToken(t, r.Finding)
	require.Equal(t, b.kind, r.Finding.Kind)
	require.Contains(t, strings.Join(strings.Fields(r.String()), " "), b.mentions)
}

func (b workerBug) requireNothing(t *testing.T, cfg explore.Config) {
	if !longtest.AtLeast(t, longtest.Long) {
		b.runs = sampleRuns
	}
	cfg.Ignore = append(cfg.Ignore, b.ignore...)
	if b.runs > 0 {
		cfg.Budget.Runs = b.runs
	}
	r := exploreWorker(t, cfg)
	require.Nil(t, r.Finding, "a false alarm")
	require.Positive(t, r.Faults)
	require.Contains(t, strings.Join(r.Notes, " "), b.leftOut)
	if b.runs == 0 {
		requireEndAfterAllRuns(t, r)
	}
}

var (
	creditsOutside = separately(creditCents, finishJob)
	creditsInside  = atomically(creditCents, finishJob)
	creditsWithKey = separately(`with first as (insert into processed values ('job ' || $1::int) on conflict do nothing returning 1)
		update accounts set balance = balance + 10 from first`, finishJob)
	outsideTransaction = workerBug{
		name: "writes outside the job's transaction", seed: twoJobs, kind: report.WrittenTwice, mentions: "accounts.balance",
		wrong: queueWorker{handle: creditsOutside}.program, correct: queueWorker{handle: creditsInside}.program,
	}
)

func workerBugs() []workerBug {
	const (
		booking   = "insert into ledger (job, cents) values ($1, 10)"
		extension = "update accounts set paid_until = paid_until + interval '30 days' where $1::int > 0"
		// The lease is a Unix time inside JSON, so only the jump of the clock ends it.
		claimByJSON = `update jobs set state = 'running', taken_on = json_build_object('by', $1::text, 'until', extract(epoch from now()) + 600)
			where state = 'queued' or state = 'running' and (taken_on::json->>'until')::numeric < extract(epoch from now()) returning id, cents`
		nextInvoice    = "select id from invoices where not is_billed limit 1"
		bill           = "update invoices set billed = billed + 1 where id = $n"
		addTokens      = "update invoices set token_balance = token_balance + 10 where id = $n"
		markBilled     = "update invoices set is_billed = true where id = $n"
		nextEvent      = "select position from stream where position > (select position from checkpoint) order by 1 limit 1"
		applyEvent     = "update accounts set balance = balance + (select cents from stream where position = $n)"
		advance        = "update checkpoint set position = $n"
		newInvoice     = "insert into invoices default values"
		enqueueInvoice = "insert into jobs (cents) values (lastval())"
		timedEvents    = `alter table stream add at timestamptz; create table reader (id int primary key, at timestamptz);
			insert into stream values (1, 10, now() - interval '1 second'), (2, 7, now()); insert into reader values (1, '2020-01-01Z')`
		nextByTime  = "select position from stream where at > (select at from reader) order by at limit 1"
		advanceTime = "update reader set at = (select at from stream where position = $n)"
		logAttempt  = "insert into job_runs values ($1)"
		archive     = "with job as (delete from jobs where id = $1 returning *) insert into old_jobs select * from job"
	)
	billsInvoice := separately("update invoices set billed = 1 where id = (select cents from jobs where id = $1)", finishJob)
	claimWithAccount := strings.Replace(claimJob, "where id = (", "where exists (select from accounts) and id = (", 1)
	slowly := func(ctx context.Context, d delivery) error {
		pauseFor(ctx, slowHandlerPause)
		return creditsInside(ctx, d)
	}
	withoutLease := strings.Replace(claimJob, "or state = 'running' and until < now()", "", 1)
	byOwnClock := func(handle jobHandler) explore.Program {
		return func(ctx context.Context, c explore.Copy) (string, error) {
			claim := strings.ReplaceAll(claimJob, "now()", "'"+time.Now().Add(time.Second).Format(time.RFC3339Nano)+"'::timestamptz")
			return queueWorker{handle: handle, claim: claim}.program(ctx, c)
		}
	}
	return []workerBug{
		outsideTransaction,
		{
			name: "has no key", seed: oneJob, kind: report.WrittenTwice, mentions: "ledger",
			wrong: queueWorker{handle: separately(booking, finishJob)}.program, correct: queueWorker{handle: creditsWithKey}.program,
		},
		{
			name: "acknowledges before it works", seed: oneJob, kind: report.LostWrite, mentions: "accounts.balance",
			wrong:   queueWorker{handle: separately("delete from jobs where id = $1", creditCents)}.program,
			correct: queueWorker{handle: atomically("delete from jobs where id = $1", creditCents)}.program,
		},
		{
			name: "claims without a lease", seed: oneJob, kind: report.LostWrite, mentions: "still claimed",
			wrong: queueWorker{handle: creditsInside, claim: withoutLease}.program, correct: byOwnClock(creditsInside),
		},
		{
			name: "gives up at the first error", seed: oneJob, kind: report.LostWrite, mentions: "failed",
			wrong:   queueWorker{handle: creditsInside, fail: "update jobs set state = 'failed' where id = $1"}.program,
			correct: queueWorker{handle: atomically(booking, finishJob), claim: claimByJSON}.program,
		},
		{
			name: "extends a subscription by a job that is due later", seed: "insert into jobs (cents, run_at) values (1, now() + interval '3 hours')",
			kind: report.WrittenTwice, mentions: "paid_until",
			wrong: queueWorker{handle: separately(extension, finishJob)}.program, correct: queueWorker{handle: atomically(extension, finishJob)}.program,
		},
		{
			name: "enqueues its own job", kind: report.WrittenTwice, mentions: "accounts.balance is 120 instead of 110",
			wrong: queueWorker{start: oneJob, handle: creditsOutside}.program, correct: queueWorker{start: oneJob, handle: creditsInside}.program,
		},
		{
			name: "enqueues apart from the row that the job is for", kind: report.WrittenTwice, mentions: "invoices",
			wrong:   queueWorker{handle: billsInvoice, start: newInvoice + "\n" + enqueueInvoice}.program,
			correct: queueWorker{handle: billsInvoice, start: newInvoice + ";" + enqueueInvoice}.program,
		},
		{
			name: "reads the account in its poll", seed: twoJobs, kind: report.WrittenTwice, mentions: "accounts.balance",
			wrong:   queueWorker{handle: creditsOutside, claim: claimWithAccount, start: "select balance from accounts"}.program,
			correct: queueWorker{handle: creditsInside, claim: claimWithAccount, start: "select balance from accounts"}.program,
		},
		{
			name: "logs each attempt before it works", seed: "create table job_runs (job bigint);" + oneJob, kind: report.WrittenTwice, mentions: "job_runs has 1 row",
			// Without another effect, the log is the job's work.
			wrong: queueWorker{handle: separately(logAttempt, finishJob)}.program,
			correct: queueWorker{handle: func(ctx context.Context, d delivery) error {
				if err := d.run(ctx, d.Conn, logAttempt); err != nil {
					return err
				}
				return creditsInside(ctx, d)
			}}.program,
			ignore: []string{"job_runs"},
		},
		{
			name: "archives its jobs", seed: "create table old_jobs (like jobs);" + oneJob, kind: report.WrittenTwice,
			wrong: queueWorker{handle: separately(creditCents, archive)}.program, correct: queueWorker{handle: atomically(creditCents, archive)}.program,
		},
		{
			name: "uses the application's table as its queue", seed: "insert into invoices values (1), (2)", kind: report.WrittenTwice, mentions: "invoices.billed",
			wrong: script(nextInvoice, bill, markBilled), correct: script(nextInvoice, bill+";"+markBilled),
		},
		{
			name: "credits a column that is named like bookkeeping", kind: report.WrittenTwice, mentions: "invoices.token_balance",
			seed:  "alter table invoices add token_balance int default 0; insert into invoices values (1)",
			wrong: script(nextInvoice, addTokens, markBilled), correct: script(nextInvoice, addTokens+";"+markBilled),
		},
		{
			name: "stores its position afterwards", seed: "insert into stream values (1, 10), (2, 7)", kind: report.WrittenTwice, mentions: "accounts.balance",
			wrong: script(nextEvent, applyEvent, advance), correct: script(nextEvent, applyEvent+";"+advance),
		},
		{
			name: "has a time as its position", seed: timedEvents, kind: report.WrittenTwice, mentions: "accounts.balance",
			wrong: script(nextByTime, applyEvent, advanceTime), correct: script(nextByTime, applyEvent+";"+advanceTime),
		},
		{
			name: "takes one event at each start, and has long numbers", kind: report.WrittenTwice, mentions: "accounts.balance",
			seed:  "insert into stream values (10001, 10), (10002, 7); update checkpoint set position = 10000; update accounts set balance = 10000",
			wrong: consumesOne(nextEvent, applyEvent, advance), correct: consumesOne(nextEvent, applyEvent+";"+advance),
		},
		{
			name: "refunds in the job's row after an error", kind: report.WrittenTwice, mentions: "refunded is 500 instead of 0",
			seed:    "alter table invoices add refunded int default 0, add mishaps int default 0, add remark text; insert into invoices values (1)",
			wrong:   compensates("invoices", "update invoices set refunded = 500"),
			correct: compensates("invoices", "update invoices set mishaps = mishaps + 1, remark = 'no connection'"),
			leftOut: "invoices (mishaps, remark)",
		},
		{
			name: "refunds in a table named like its queue after an error", kind: report.WrittenTwice, mentions: "payment_refunds",
			seed: `create table payment_jobs (id int primary key, is_billed bool); insert into payment_jobs values (1, false);
				create table payment_refunds (cents int); create table payment_log (line text)`,
			wrong:   compensates("payment_jobs", "insert into payment_refunds values (500)"),
			correct: compensates("payment_jobs", "insert into payment_log values ('no connection')"),
			ignore:  []string{"payment_log"},
		},
		{
			name: "calls a service without a key", seed: oneJob, kind: report.WrittenTwice, mentions: "/charges",
			wrong: queueWorker{handle: callsPayments(false)}.program, correct: queueWorker{handle: callsPayments(true)}.program,
		},
		{
			name: "shares a job with another copy", seed: "insert into invoices values (1)", copies: 2, kind: report.WrittenTwice, runs: 150,
			wrong:   script(nextInvoice, bill+";"+markBilled),
			correct: script(nextInvoice, "update invoices set billed = billed + 1, is_billed = true where id = $n and not is_billed"),
		},
		{
			name: "runs in two copies", seed: twoJobs, copies: 2, kind: report.WrittenTwice, runs: 100,
			wrong: queueWorker{handle: creditsOutside}.program, correct: queueWorker{handle: creditsInside}.program,
		},
		{
			name: "polls and sends heartbeats", seed: oneJob, kind: report.WrittenTwice, mentions: "runners", runs: 20, waits: true,
			wrong: queueWorker{handle: creditsOutside, polls: true}.program, correct: queueWorker{handle: creditsInside, polls: true}.program,
		},
		{
			name: "is slower than the wait for an idle worker", seed: oneJob, kind: report.LostWrite, runs: 8, waits: true,
			wrong: queueWorker{handle: slowly, claim: withoutLease}.program, correct: queueWorker{handle: slowly}.program,
		},
		{
			name: "listens", seed: oneJob, kind: report.WrittenTwice, runs: 20, waits: true,
			wrong:   queueWorker{start: "listen jobs", handle: creditsOutside, listens: true}.program,
			correct: queueWorker{start: "listen jobs", handle: creditsInside, listens: true}.program,
		},
	}
}

func TestWorkers(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, b := range workerBugs() {
		t.Run(b.name+"/wrong", func(t *testing.T) {
			if t.Parallel(); b.waits {
				longtest.SkipBelow(t, longtest.Long)
			}
			cfg := b.config(b.wrong)
			cfg.Replay = storedToken(t)
			b.requireFound(t, cfg)
		})
		t.Run(b.name+"/correct", func(t *testing.T) {
			if t.Parallel(); b.waits {
				longtest.SkipBelow(t, longtest.Long)
			}
			b.requireNothing(t, b.config(b.correct))
		})
	}
}

func TestWorkerFindingReplays(t *testing.T) {
	t.Parallel()
	b := outsideTransaction
	cfg := b.config(b.wrong)
	cfg.Replay = exploreWorker(t, cfg).Finding.Token
	b.requireFound(t, cfg)
}

// A copy that another has overtaken in a job isn't idle, although the rows show no job left.
func TestOvertakenWorkerIsWaitedFor(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	const bill = "update invoices set billed = billed + 1, is_billed = true where id = $1"
	var bills atomic.Int32 // since a copy has last found the job
	b := workerBug{seed: "insert into invoices values (1)", copies: 2, kind: report.WrittenTwice}
	cfg := b.config(func(ctx context.Context, c explore.Copy) (string, error) {
		return connected(ctx, c, func(conn *pgx.Conn) error {
			var id int
			if err := conn.QueryRow(ctx, "select id from invoices where not is_billed").Scan(&id); errors.Is(err, pgx.ErrNoRows) {
				return nil
			} else if err != nil {
				return err
			}
			bills.Store(0)
			if _, err := conn.Prepare(ctx, bill, bill); err != nil { // waits for the copy's turn
				return err
			}
			if bills.Add(1) > 1 {
				longtest.Elapse(t, 300*time.Millisecond) // a busy machine
			}
			_, err := conn.Exec(ctx, bill, id)
			return err
		})
	})
	cfg.Replay = "v1.a1b1"
	b.requireFound(t, cfg)
}

// On PostgreSQL no clock jumps, so the stored times must end the lease.
func TestWorkersOnPostgres(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Long)
	b, server := outsideTransaction, pgtest.Start(t, pgtest.Options{})
	b.seed, b.runs = "", 12
	for _, handle := range []struct {
		jobHandler
		require func(*testing.T, explore.Config)
	}{{creditsOutside, b.requireFound}, {creditsInside, b.requireNothing}} {
		cfg := b.config(queueWorker{start: oneJob, handle: handle.jobHandler}.program)
		cfg.Postgres = server.DSN()
		handle.require(t, cfg)
	}
}

// A worker that never exits is stopped also without a fault, and in a single run for a debugger.
func TestWorkerThatNeverExits(t *testing.T) {
	t.Parallel()
	longtest.SkipBelow(t, longtest.Full)
	cfg := workerBug{seed: oneJob, waits: true}.config(queueWorker{handle: creditsInside, polls: true}.program)
	cfg.Budget.Runs = 8
	r := exploreWorker(t, cfg)
	require.Nil(t, r.Finding)
	require.Positive(t, r.Faults)

	cfg.Replay, cfg.Once = "v1", true
	require.Equal(t, 1, exploreWorker(t, cfg).Runs)
}

func TestFindingThatARestartRepairsSuggestsWorker(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for state, repairs := range map[string]bool{"queued": true, "failed": false} {
		worker := queueWorker{handle: creditsInside, fail: "update jobs set state = '" + state + "', run_at = now() + interval '1 hour' where id = $1"}
		cfg := workerBug{seed: oneJob}.config(func(ctx context.Context, c explore.Copy) (string, error) {
			_, err := worker.program(ctx, c)
			return "", err
		})
		cfg.Worker = false
		r := exploreWorker(t, cfg)
		require.NotNil(t, r.Finding)
		require.Equal(t, repairs, strings.Contains(strings.Join(strings.Fields(r.String()), " "), "explore it with Worker"))
	}
}

func TestWorkerWithoutAJobTableGetsANote(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	consumer := func(ctx context.Context, c explore.Copy) (string, error) {
		return connected(ctx, c, func(conn *pgx.Conn) error {
			var position int
			if err := conn.QueryRow(ctx, "select position from checkpoint").Scan(&position); err != nil {
				return err
			}
			_, err := takeOne(ctx, conn, fmt.Sprint("select position from stream where position > ", position), []string{"update checkpoint set position = $n"})
			return err
		})
	}
	for name, b := range map[string]workerBug{
		"one job": {seed: "insert into stream values (1, 10)", leftOut: "The worker doesn't change the table that it polls"},
		"no job":  {leftOut: "check that a job is waiting"},
	} {
		t.Run(name, func(t *testing.T) { b.requireNothing(t, b.config(consumer)) })
	}
}

func TestWorkerWhoseRowsNeverStopChanging(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	cfg := workerBug{}.config(queueWorker{start: "update accounts set balance = balance + 1"}.program)
	_, err := explore.Run(t.Context(), cfg)
	require.ErrorContains(t, err, "the rows never stop changing")
	require.ErrorContains(t, err, "accounts.balance")
}

// A library renews its leadership in transactions of its own, which the worker's exit may interrupt.
func TestWorkerExitsDuringMaintenance(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	b := workerBug{seed: oneJob, runs: sampleRuns}
	b.requireNothing(t, b.config(func(ctx context.Context, c explore.Copy) (string, error) {
		return connected(ctx, c, func(conn *pgx.Conn) error {
			if _, err := (queueWorker{handle: creditsInside}).program(ctx, c); err != nil {
				return err
			}
			return execAll(ctx, conn, "begin", "insert into runners values ('leader', now())")
		})
	}))
}
