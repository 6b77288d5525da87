package collection_test

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

func TestCorrectPrograms(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, p := range []struct {
		name   string
		run    simtest.Func
		copies int
		runs   int // the budget; 0 for a complete search
	}{
		{name: "a serial id in JSON, a text and the result", run: travellingID},
		{name: "serial ids of two copies", run: travellingID, copies: 2},
		{name: "expects id 1", run: expectFirstID},
		{name: "smallserial", run: smallIDs},
		{name: "an upsert that uses up ids", run: upsertCharge},
		{name: "UUIDs of the client and the server", run: twoUUIDs},
		{name: "random tokens", run: randomTokens},
		{name: "durations", run: durations},
		{name: "whole seconds and a sleep before the retry", run: wholeSeconds},
		{name: "takes a duplicate key for its own write", run: insertUntilThere},
		{name: "a savepoint", run: retryAtSavepoint},
		{name: "a batch and COPY", run: batchAndCopy},
		{name: "commits in steps", run: commitInSteps},
		{name: "polls for the other copy's row", run: pollForRow, copies: 2},
		{name: "a mutex of the process", run: underMutex(new(sync.Mutex)), copies: 2, runs: 25},
		{name: "a version column", run: compareAndSwap, copies: 2},
		{name: "commits, then loses a race", run: commitThenLose, copies: 2},
		{name: "a queue with SKIP LOCKED", run: skipLocked, copies: 2},
	} {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			findsNothing(t, within(p.runs), copies(p.copies, p.run)...)
		})
	}
}

// The orders of the goroutines aren't tried, so the search may end as complete or as incomplete.
func TestSeveralConnectionsAtOnce(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	r := within(0).Report(t, fanOut)
	require.Nil(t, r.Finding, "a false alarm:\n%s", r)
	require.Contains(t, []report.End{report.Complete, report.Incomplete}, r.End)
	require.Positive(t, r.Faults)
}

// From outside these programs look like bugs, so the user must name what may differ.
func TestIgnore(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, p := range []struct {
		name, ignore string
		run          simtest.Func
	}{
		{"a best-effort log", "events", bestEffortLog},
		{"an audit row on failure", "events", auditFailure},
		{"a count of attempts", "accounts.version", countAttempts},
	} {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			require.NotNil(t, simtest.Explorer{Schema: shop}.Report(t, p.run).Finding)
			findsNothing(t, simtest.Explorer{Schema: shop, Ignore: []string{p.ignore}}, p.run)
		})
	}
}

func randomBytes(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

func newUUID() string {
	b := randomBytes(16)
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func travellingID(ctx context.Context, c *simtest.Copy) (any, error) {
	var id int64
	err := retryTx(ctx, c, func(tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, addOrder).Scan(&id); err != nil {
			return err
		}
		return exec(ctx, tx, "insert into events (note, detail) values ($1, $2)",
			fmt.Sprintf("PO-%d has 1 item", id), map[string]any{"order": id, "quantity": 1})
	})
	return map[string]any{"id": id, "url": fmt.Sprintf("/v1/orders/%d", id), "quantity": 1}, err
}

func expectFirstID(ctx context.Context, c *simtest.Copy) (any, error) {
	var item string
	err := pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) error {
		if err := exec(ctx, tx, addOrder); err != nil {
			return err
		}
		return tx.QueryRow(ctx, "select item from orders where id = 1").Scan(&item)
	})
	return item, err
}

func smallIDs(ctx context.Context, c *simtest.Copy) (any, error) {
	var id int16
	err := retryTx(ctx, c, func(tx pgx.Tx) error {
		if err := tx.QueryRow(ctx, "insert into tags (name) values ('green') returning id").Scan(&id); err != nil {
			return err
		}
		return exec(ctx, tx, addLine, id)
	})
	return id, err
}

func upsertCharge(ctx context.Context, c *simtest.Copy) (any, error) {
	var id int64
	err := retryIf(anyError, func() error {
		return c.Pool().QueryRow(ctx, `insert into charges (key, cents) values ('request 7', 500)
			on conflict (key) do update set cents = excluded.cents returning id`).Scan(&id)
	})
	return id, err
}

func twoUUIDs(ctx context.Context, c *simtest.Copy) (any, error) {
	var ours, theirs string
	err := retryTx(ctx, c, func(tx pgx.Tx) error {
		ours = newUUID()
		if err := exec(ctx, tx, "insert into sessions (id) values ($1)", ours); err != nil {
			return err
		}
		return tx.QueryRow(ctx, "insert into sessions (token) values ($1) returning id", "child of "+ours).Scan(&theirs)
	})
	return []string{ours, theirs}, err
}

func randomTokens(ctx context.Context, c *simtest.Copy) (any, error) {
	tokens := []string{rand.Text(), fmt.Sprintf("key_%x", randomBytes(4)), base64.URLEncoding.EncodeToString(randomBytes(16))}
	return tokens, retryTx(ctx, c, func(tx pgx.Tx) error {
		return exec(ctx, tx, "insert into sessions (token) select unnest($1::text[])", tokens)
	})
}

func durations(ctx context.Context, c *simtest.Copy) (any, error) {
	began := time.Now()
	err := retryTx(ctx, c, func(tx pgx.Tx) error {
		if err := exec(ctx, tx, debit); err != nil {
			return err
		}
		took := time.Since(began)
		return exec(ctx, tx, "insert into sessions (token, millis) values ($1, $2)", "took "+took.String(), took.Seconds()*1000)
	})
	return fmt.Sprintf("done in %v", time.Since(began)), err
}

// wholeSeconds writes the same times in two quick runs, and others after a retry.
func wholeSeconds(ctx context.Context, c *simtest.Copy) (any, error) {
	var now time.Time
	err := retryIf(func(err error) bool {
		if conflict(err) {
			pause(ctx, 1100*time.Millisecond)
		}
		return conflict(err)
	}, func() error {
		now = time.Now().Truncate(time.Second)
		return exec(ctx, c.Pool(), "insert into sessions (token, started, seconds) values ($1, $2, $3)", now.Format(time.DateTime), now, now.Unix())
	})
	return now, err
}

func insertUntilThere(ctx context.Context, c *simtest.Copy) (any, error) {
	key := newUUID()
	err := retryIf(func(err error) bool { return !hasCode(err, "23505") }, func() error {
		return exec(ctx, c.Pool(), "insert into charges (key, cents) values ($1, 500)", key)
	})
	if hasCode(err, "23505") {
		err = nil
	}
	return key, err
}

func retryAtSavepoint(ctx context.Context, c *simtest.Copy) (any, error) {
	return nil, pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) error {
		return retryIf(conflict, func() error {
			return pgx.BeginFunc(ctx, tx, func(tx pgx.Tx) error { return exec(ctx, tx, debit) })
		})
	})
}

func batchAndCopy(ctx context.Context, c *simtest.Copy) (any, error) {
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
		var batch pgx.Batch
		batch.Queue(debit)
		batch.Queue(credit)
		if err := tx.SendBatch(ctx, &batch).Close(); err != nil {
			return err
		}
		_, err := tx.CopyFrom(ctx, pgx.Identifier{"tags"}, []string{"name"}, pgx.CopyFromRows([][]any{{"green"}, {"black"}}))
		return err
	})
}

func commitInSteps(ctx context.Context, c *simtest.Copy) (any, error) {
	return nil, execAll(ctx, c.Pool(), "insert into events (note) values ('begun')", debit,
		"update events set note = 'debited'", credit, "delete from events")
}

func fanOut(ctx context.Context, c *simtest.Copy) (any, error) {
	pool, errs := c.Pool(), make([]error, 3)
	var wg sync.WaitGroup
	for i := range errs {
		// The goroutine ends with its statement.
		wg.Go(func() { errs[i] = exec(ctx, pool, addNote, fmt.Sprint("part ", string(rune('a'+i)))) })
	}
	wg.Wait()
	return nil, errors.Join(errs...)
}

// pollForRow waits a while for copy 1's charge, and reports nothing about it.
func pollForRow(ctx context.Context, c *simtest.Copy) (any, error) {
	if c.Number == 1 {
		return upsertCharge(ctx, c)
	}
	for range 10 {
		var there bool
		if err := c.Pool().QueryRow(ctx, "select exists (select from charges)").Scan(&there); err != nil || there {
			return nil, err
		}
		pause(ctx, time.Millisecond)
	}
	return nil, nil
}

func underMutex(mu *sync.Mutex) simtest.Func {
	return func(ctx context.Context, c *simtest.Copy) (any, error) {
		mu.Lock()
		defer mu.Unlock()
		return readThenWrite(ctx, c, false)
	}
}

func compareAndSwap(ctx context.Context, c *simtest.Copy) (any, error) {
	for {
		var balance, version int
		if err := c.Pool().QueryRow(ctx, "select balance, version from accounts where id = 1").Scan(&balance, &version); err != nil {
			return nil, err
		}
		tag, err := c.Pool().Exec(ctx, "update accounts set balance = $1, version = version + 1 where id = 1 and version = $2", balance+10, version)
		if err != nil || tag.RowsAffected() == 1 {
			return balance + 10, err
		}
	}
}

func commitThenLose(ctx context.Context, c *simtest.Copy) (any, error) {
	if err := exec(ctx, c.Pool(), addNote, fmt.Sprint("asked by ", c.Number)); err != nil {
		return nil, err
	}
	return nextNumber(ctx, c, false)
}

func skipLocked(ctx context.Context, c *simtest.Copy) (any, error) {
	var job int
	err := pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) error {
		err := tx.QueryRow(ctx, "select id from jobs where worker is null order by id limit 1 for update skip locked").Scan(&job)
		if err != nil {
			return err
		}
		return exec(ctx, tx, "update jobs set worker = $1 where id = $2", c.Number, job)
	})
	return job, err
}

func bestEffortLog(ctx context.Context, c *simtest.Copy) (any, error) {
	err := exec(ctx, c.Pool(), debit)
	if err == nil {
		_ = exec(ctx, c.Pool(), addNote, "debited")
	}
	return nil, err
}

func auditFailure(ctx context.Context, c *simtest.Copy) (any, error) {
	err := exec(ctx, c.Pool(), debit)
	if err != nil {
		_ = exec(ctx, c.Pool(), addNote, err.Error())
	}
	return nil, err
}

func countAttempts(ctx context.Context, c *simtest.Copy) (any, error) {
	attempts := 0
	return nil, retryTx(ctx, c, func(tx pgx.Tx) error {
		attempts++
		return exec(ctx, tx, "update accounts set balance = balance - 10, version = $1 where id = 1", attempts)
	})
}
