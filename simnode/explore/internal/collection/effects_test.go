package collection_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/internal/testonly/longtest"
	"github.com/anywriter/anywriter/simnode/explore"
	"github.com/anywriter/anywriter/simnode/explore/report"
	"github.com/anywriter/anywriter/simnode/simtest"
)

var payments = []explore.Stub{{Name: "PAYMENTS", Response: []byte(`{"id": "ch_1"}`)}}

func TestEffects(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	with, atomically := simtest.Explorer{Stubs: payments}, simtest.Explorer{Stubs: payments, AllOrNothing: true}
	checkBugs(t, []bug{
		{name: "a call in a retried transaction", run: payInTransaction, with: with, kind: report.WrittenTwice, faults: 1},
		{name: "a new key for each attempt", run: payWithNewKey, with: with, kind: report.WrittenTwice, faults: 1},
		{name: "a key made of a serial id", run: payWithOrderAsKey, with: with, kind: report.WrittenTwice, faults: 1},
		{name: "calls twice and fails", run: payTwiceThenFail, with: with, kind: report.WrittenTwice, faults: 1},
		{name: "an alert is no refund", run: alertAndPayAgain, with: with, kind: report.WrittenTwice, faults: 1},
		{name: "succeeds without its call", run: skipPayment, with: with, kind: report.LostWrite, faults: 1},
		{name: "a wrong amount in a large body", run: payAfterRetries(`{"cents": %d, "terms": "` + strings.Repeat("clause 7 ", 2000) + `"}`), with: with, kind: report.WrongRows, faults: 1},
		{name: "a wrong amount with a secret's name", run: payAfterRetries(`{"tokens": %d}`), with: with, kind: report.WrongRows, faults: 1},
		{name: "one key and another amount", run: payMoreWithOneKey, with: with, kind: report.WrongRows, faults: 1},
		{name: "charged, but no order", run: payThenOrder, with: atomically, kind: report.HalfDone, faults: 1},
		{name: "a worker pays for a job twice", run: payForJobs, with: simtest.Explorer{Stubs: payments, Worker: true}, kind: report.WrittenTwice, faults: 1, long: true},
		{name: "two copies pay one bill", run: payIfUnpaid, with: with, copies: 2, kind: report.WrittenTwice, switches: 1},
	})
}

func TestCorrectEffects(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	for _, p := range []struct {
		name   string
		run    simtest.Func
		copies int
		jobs   int
	}{
		{name: "a call before an honest error", run: func(ctx context.Context, c *simtest.Copy) (any, error) { return payThenOrder(ctx, c, false) }},
		{name: "a GET in a retried transaction", run: callInTransaction(http.MethodGet)},
		{name: "a HEAD in a retried transaction", run: callInTransaction(http.MethodHead)},
		{name: "an OPTIONS in a retried transaction", run: callInTransaction(http.MethodOptions)},
		{name: "a PUT in a retried transaction", run: callInTransaction(http.MethodPut)},
		{name: "a DELETE in a retried transaction", run: callInTransaction(http.MethodDelete)},
		{name: "one key and a new order id", run: payWithOneKey},
		{name: "a refund after a failure", run: refundOnFailure("/refunds", `{"charge": "ch_1"}`)},
		{name: "a refund as a negative charge", run: refundOnFailure("/charges", `{"cents": -500}`)},
		{name: "a notice of the failure", run: refundOnFailure("/charges", `{"note": "no order"}`)},
		{name: "a refund before each retry", run: refundAndRetry},
		{name: "values that vary", run: sendVaryingValues},
		{name: "a stub's URL in the rows of parallel jobs", run: sendVaryingValues, jobs: 2},
		{name: "multipart, gzip and binary bodies", run: sendEncodedBodies},
		{name: "two copies call after their commits", run: orderThenPay, copies: 2},
		{name: "two copies refund", run: refundOnFailure("/refunds", "{}"), copies: 2},
	} {
		t.Run(p.name, func(t *testing.T) {
			t.Parallel()
			findsNothing(t, simtest.Explorer{Schema: shop, Stubs: payments, Jobs: p.jobs}, copies(p.copies, p.run)...)
		})
	}
}

func TestIgnoreAcceptsTheCallsOfAStub(t *testing.T) {
	longtest.SkipBelow(t, longtest.Full)
	t.Parallel()
	twice := func(ctx context.Context, c *simtest.Copy) (any, error) { return payInTransaction(ctx, c, false) }
	stubs := append([]explore.Stub{{Name: "MAIL"}}, payments...)
	findsNothing(t, simtest.Explorer{Schema: shop, Stubs: stubs, Ignore: []string{"PAYMENTS"}}, twice)

	r := simtest.Explorer{Schema: shop, Stubs: stubs, Ignore: []string{"MAIL"}}.Report(t, twice)
	require.NotNil(t, r.Finding)
	text, err := json.Marshal(r)
	require.NoError(t, err)
	require.Contains(t, r.String(), "POST /charges")
	require.NotContains(t, r.String()+string(text), "hunter2")
}

// callPayments sends a request to the stub. header has names and values in turn.
func callPayments(ctx context.Context, c *simtest.Copy, method, path, body string, header ...string) error {
	req, err := http.NewRequestWithContext(ctx, method, c.StubURL("PAYMENTS")+path, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "hunter2")
	for i := 0; i < len(header); i += 2 {
		req.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, resp.Body)
	return errors.Join(err, resp.Body.Close())
}

// pay charges 500 cents. An empty key is none.
func pay(ctx context.Context, c *simtest.Copy, key string) error {
	return callPayments(ctx, c, http.MethodPost, "/charges", `{"cents": 500, "api_key": "hunter2"}`, "Idempotency-Key", key)
}

func keyIf(fixed bool) string {
	if fixed {
		return "cart 7"
	}
	return ""
}

// payAndOrder calls charge inside a transaction that is retried after a conflict.
func payAndOrder(ctx context.Context, c *simtest.Copy, charge func(order int64) error) error {
	return retryTx(ctx, c, func(tx pgx.Tx) error {
		var id int64
		if err := tx.QueryRow(ctx, addOrder).Scan(&id); err != nil {
			return err
		}
		return charge(id)
	})
}

func payInTransaction(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, payAndOrder(ctx, c, func(int64) error { return pay(ctx, c, keyIf(fixed)) })
}

func payWithNewKey(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	key := newUUID()
	return nil, payAndOrder(ctx, c, func(int64) error {
		if !fixed {
			key = newUUID()
		}
		return pay(ctx, c, key)
	})
}

func payWithOrderAsKey(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	var order int64
	charge := func() error {
		return callPayments(ctx, c, http.MethodPost, fmt.Sprintf("/orders/%d/pay", order), "", "Idempotency-Key", fmt.Sprint(order))
	}
	err := payAndOrder(ctx, c, func(id int64) error {
		if order = id; fixed {
			return nil
		}
		return charge()
	})
	if err == nil && fixed {
		err = charge()
	}
	return nil, err
}

// payTwiceThenFail retries on a connection whose transaction is aborted, so no retry succeeds.
func payTwiceThenFail(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) (err error) {
		for range 2 {
			if err = errors.Join(pay(ctx, c, keyIf(fixed)), exec(ctx, tx, addOrder)); err == nil {
				break
			}
		}
		return err
	})
}

func alertAndPayAgain(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, retryIf(conflict, func() error {
		err := errors.Join(pay(ctx, c, keyIf(fixed)), exec(ctx, c.Pool(), addOrder))
		if err != nil {
			_ = callPayments(ctx, c, http.MethodPost, "/alerts", "{}")
		}
		return err
	})
}

// skipPayment takes an error for "nothing is due".
func skipPayment(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	var due int
	if err := c.Pool().QueryRow(ctx, getBalance).Scan(&due); err != nil && fixed {
		return nil, err
	}
	if due == 0 {
		return nil, nil
	}
	return nil, pay(ctx, c, "")
}

// payThenOrder refunds in its fixed form, once it has made sure that there is no order.
func payThenOrder(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	if err := pay(ctx, c, ""); err != nil {
		return nil, err
	}
	err := exec(ctx, c.Pool(), addOrder)
	if err == nil || !fixed {
		return nil, err
	}
	var ordered bool
	if failed := retryIf(anyError, func() error {
		return c.Pool().QueryRow(ctx, "select exists (select from orders for share)").Scan(&ordered)
	}); failed != nil || ordered {
		return nil, failed
	}
	return nil, errors.Join(err, callPayments(ctx, c, http.MethodPost, "/refunds", `{"charge": "ch_1"}`))
}

func payIfUnpaid(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	var paid bool
	if err := c.Pool().QueryRow(ctx, "select version = 1 from accounts where id = 1").Scan(&paid); err != nil || paid {
		return nil, err
	}
	if err := pay(ctx, c, keyIf(fixed)); err != nil {
		return nil, err
	}
	return nil, exec(ctx, c.Pool(), "update accounts set version = 1 where id = 1")
}

func payForJobs(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	return nil, pgx.BeginFunc(ctx, c.Pool(), func(tx pgx.Tx) error {
		tag, err := tx.Exec(ctx, "delete from jobs where id = 1")
		if err != nil || tag.RowsAffected() == 0 {
			return err
		}
		return pay(ctx, c, keyIf(fixed))
	})
}

func callInTransaction(method string) simtest.Func {
	return func(ctx context.Context, c *simtest.Copy) (any, error) {
		return nil, payAndOrder(ctx, c, func(int64) error {
			return callPayments(ctx, c, method, "/rates", fmt.Sprintf(`{"at": %q}`, time.Now().Format(time.RFC3339Nano)))
		})
	}
}

// payAfterRetries returns a program that adds to its amount in each attempt, and then sends it in a body.
func payAfterRetries(body string) func(context.Context, *simtest.Copy, bool) (any, error) {
	return func(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
		cents := 0
		if err := payAndOrder(ctx, c, func(int64) error { cents += 500; return nil }); err != nil {
			return nil, err
		}
		if fixed {
			cents = 500
		}
		return nil, callPayments(ctx, c, http.MethodPost, "/charges", fmt.Sprintf(body, cents))
	}
}

func payMoreWithOneKey(ctx context.Context, c *simtest.Copy, fixed bool) (any, error) {
	cents := 0
	return nil, payAndOrder(ctx, c, func(int64) error {
		if cents == 0 || !fixed {
			cents += 50000
		}
		return callPayments(ctx, c, http.MethodPost, "/charges", fmt.Sprint("cents=", cents), "Idempotency-Key", "cart 7")
	})
}

func payWithOneKey(ctx context.Context, c *simtest.Copy) (any, error) {
	key := newUUID()
	return nil, payAndOrder(ctx, c, func(id int64) error {
		return callPayments(ctx, c, http.MethodPost, "/charges", fmt.Sprintf(`{"order": %d}`, id), "Idempotency-Key", key)
	})
}

func refundOnFailure(path, body string) simtest.Func {
	return func(ctx context.Context, c *simtest.Copy) (any, error) {
		_, err := payThenOrder(ctx, c, false)
		if err != nil {
			_ = callPayments(ctx, c, http.MethodPost, path, body)
		}
		return nil, err
	}
}

func refundAndRetry(ctx context.Context, c *simtest.Copy) (any, error) {
	return nil, retryIf(conflict, func() error {
		_, err := refundOnFailure("/charges/ch_1/refund", "")(ctx, c)
		return err
	})
}

func orderThenPay(ctx context.Context, c *simtest.Copy) (any, error) {
	var balance int
	if err := c.Pool().QueryRow(ctx, debit+" returning balance").Scan(&balance); err != nil {
		return nil, err
	}
	if err := callPayments(ctx, c, http.MethodPost, "/receipts", fmt.Sprint("balance=", balance)); err != nil {
		return nil, err
	}
	return nil, exec(ctx, c.Pool(), addNote, "sent")
}

func sendVaryingValues(ctx context.Context, c *simtest.Copy) (any, error) {
	var id int64
	if err := retryTx(ctx, c, func(tx pgx.Tx) error {
		return errors.Join(tx.QueryRow(ctx, addOrder).Scan(&id), exec(ctx, tx, addNote, c.StubURL("PAYMENTS")+"/hook"))
	}); err != nil {
		return nil, err
	}
	var items, query []string
	for item, quantity := range map[string]int{"tea": 1, "milk": 2, "sugar": 3, "cups": 4} {
		items = append(items, fmt.Sprintf(`{"id": %q, "item": %q, "quantity": %d}`, newUUID(), item, quantity))
		query = append(query, fmt.Sprint(item, "=", quantity))
	}
	now := time.Now()
	return nil, callPayments(ctx, c, http.MethodPut, fmt.Sprintf("/orders/%d/%s?%s", id, newUUID(), strings.Join(query, "&")),
		fmt.Sprintf(`{"at": %q, "sent": %d, "trace": %q, "items": [%s]}`, now.Format(time.RFC3339Nano), now.UnixMilli(), rand.Text(), strings.Join(items, ",")))
}

func sendEncodedBodies(ctx context.Context, c *simtest.Copy) (any, error) {
	if err := retryIf(conflict, func() error { return exec(ctx, c.Pool(), debit) }); err != nil {
		return nil, err
	}
	var parts, zipped bytes.Buffer
	form, zip := multipart.NewWriter(&parts), gzip.NewWriter(&zipped)
	_, err := fmt.Fprintf(zip, `{"id": %q}`, newUUID())
	return nil, errors.Join(err, zip.Close(), form.WriteField("to", "ann"), form.WriteField("pdf", "\x00"+string(randomBytes(99))), form.Close(),
		callPayments(ctx, c, http.MethodPost, "/mail", parts.String(), "Content-Type", form.FormDataContentType()),
		callPayments(ctx, c, http.MethodPost, "/events", zipped.String(), "Content-Encoding", "gzip"),
		callPayments(ctx, c, http.MethodPost, "/blobs", "\x00"+string(randomBytes(500))))
}
