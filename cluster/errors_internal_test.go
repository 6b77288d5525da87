package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/cluster/internal/exchange"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

func TestChainIsBounded(t *testing.T) {
	var chain []Attempt
	var got []int
	for i := range 40 {
		chain = appendAttempt(chain, Attempt{Number: i + 1})
	}
	for _, a := range chain {
		got = append(got, a.Number)
	}
	require.Equal(t, []int{1, 2, 35, 36, 37, 38, 39, 40}, got)
}

// The chain is data: only the last attempt's error is found in an error, and the
// texts show nothing that may be the application's.
func TestEarlierAttemptsAreNotTheError(t *testing.T) {
	first := &OpError{
		Node: "a:1", SQLState: "40001", Outcome: DefinitelyAborted, Attempts: 1,
		Err: &pgconn.PgError{Code: "40001", Message: `row "secret"`}, decision: decision.Decision{Advice: decision.Advice{Kind: sqlstate.Conflict}},
	}
	began := time.Now()
	c := operation{attempts: 1}
	c.recordRetry(first, began, began.Add(3*time.Millisecond), 1500*time.Microsecond)
	c.attempts = 2
	c.recordRetry(&OutcomeUnknownError{Node: "b:2", Err: io.ErrUnexpectedEOF, Earlier: c.earlier}, began, began, 0)
	c.attempts = 3
	for name, err := range map[string]error{
		"OpError":             &OpError{Node: "c:3", Attempts: 3, Earlier: c.earlier, Err: syscall.ECONNRESET},
		"OutcomeUnknownError": &OutcomeUnknownError{Node: "c:3", Attempts: 3, Earlier: c.earlier, Err: syscall.ECONNRESET},
		"NoNodeError":         c.withEarlier(&NoNodeError{Cause: syscall.ECONNRESET}),
		"refused":             c.withEarlier(&OpError{Attempts: 1, Err: syscall.ECONNRESET}),
	} {
		t.Run(name, func(t *testing.T) {
			var pgErr *pgconn.PgError
			require.False(t, errors.As(err, &pgErr))
			require.NotErrorIs(t, err, io.ErrUnexpectedEOF)
			require.NotErrorIs(t, err, first)
			require.ErrorIs(t, err, syscall.ECONNRESET)
			require.Contains(t, err.Error(), "attempt 3")
			var lines []string
			for _, a := range earlierOf(t, err) {
				lines = append(lines, a.String())
			}
			require.Equal(t, []string{
				"attempt 1 on a:1: Conflict, SQLSTATE 40001; DefinitelyAborted after 3ms, then waited 1.5ms",
				"attempt 2 on b:2: the connection ended; CommitSent after 0s, then waited 0s",
			}, lines)
		})
	}
	require.Same(t, first, c.earlier[0].Err)
	untouched := &NoNodeError{}
	require.Same(t, untouched, (&operation{attempts: 1}).withEarlier(untouched))
	require.Zero(t, untouched.Attempts)
}

func earlierOf(t *testing.T, err error) []Attempt {
	t.Helper()
	var op *OpError
	var unknown *OutcomeUnknownError
	var none *NoNodeError
	switch {
	case errors.As(err, &op):
		require.Equal(t, 3, op.Attempts)
		return op.Earlier
	case errors.As(err, &unknown):
		require.Equal(t, 3, unknown.Attempts)
		return unknown.Earlier
	default:
		require.ErrorAs(t, err, &none)
		require.Equal(t, 3, none.Attempts)
		return none.Earlier
	}
}

func TestPlainCause(t *testing.T) {
	for want, err := range map[string]error{
		"":                          errors.New(`cannot encode "secret"`),
		"no node available":         &NoNodeError{},
		"context canceled":          fmt.Errorf("x: %w", context.Canceled),
		"deadline exceeded":         context.DeadlineExceeded,
		"connection reset by peer":  &net.OpError{Op: "read", Err: syscall.ECONNRESET},
		"the connection ended":      fmt.Errorf("x: %w", io.EOF),
		"the connection was closed": net.ErrClosed,
		"timeout":                   &net.DNSError{IsTimeout: true, Name: "host"},
	} {
		require.Equal(t, want, safeCause(err))
	}
	require.Equal(t, "attempt 1: failed; Unknown after 12ms, then waited 0s",
		Attempt{Number: 1, Err: errors.New("secret"), Took: 12*time.Millisecond + 345*time.Microsecond}.String())
}

func TestOutcomeOf(t *testing.T) {
	pgErr := &pgconn.PgError{Code: "40001", Message: "conflict"}
	aborted := &OpError{
		Node: "n:1", SQLState: "40001", Outcome: DefinitelyAborted, Attempts: 1, Err: pgErr,
		decision: decision.Decision{Repeat: decision.RepeatWork, Advice: decision.Advice{Retry: sqlstate.RetryAnyNode}},
	}
	unknown := &OutcomeUnknownError{Node: "n:1", Attempts: 1, Err: context.DeadlineExceeded}
	cases := []struct {
		err       error
		outcome   Outcome
		retryable bool
	}{
		{nil, Committed, false},
		{aborted, DefinitelyAborted, true},
		{fmt.Errorf("closure: %w", aborted), DefinitelyAborted, true},
		{unknown, CommitSent, false},
		{fmt.Errorf("closure: %w", unknown), CommitSent, false},
		{&OpError{Outcome: DefinitelyAborted, Err: pgErr}, DefinitelyAborted, false},
		{&NoNodeError{}, NotSent, true},
		{&NoNodeError{causes: []error{context.DeadlineExceeded}}, NotSent, true},
		{fmt.Errorf("closure: %w", &NoNodeError{}), NotSent, true},
		{&OpError{Outcome: Committed, Err: &NoNodeError{}}, Committed, false},
		{(&transaction{err: &NoNodeError{}}).abortedError(nil), DefinitelyAborted, true},
		{(&transaction{err: &NoNodeError{causes: []error{context.DeadlineExceeded}}}).abortedError(nil), DefinitelyAborted, true},
		{(&transaction{err: &NoNodeError{Cause: context.DeadlineExceeded}}).abortedError(nil), DefinitelyAborted, false},
		{&RetryError{Attempts: 2, Stop: StopElapsed, Err: &NoNodeError{}}, NotSent, true},
		{&RetryError{Attempts: 2, Stop: StopContext, Err: &NoNodeError{}, Cause: context.Canceled}, NotSent, false},
		{&RetryError{Attempts: 1, Stop: StopSession, Err: aborted, Cause: ErrSessionLost}, DefinitelyAborted, true},
		{&NoNodeError{Cause: context.Canceled}, NotSent, false},
		{ErrClosed, NotSent, false},
		{fmt.Errorf("%w: cut", ErrSessionLost), NotSent, true},
		{errors.New("somebody else's"), Unknown, false},
		{context.Canceled, Unknown, false},
	}
	for _, c := range cases {
		require.Equal(t, c.outcome, OutcomeOf(c.err), "%v", c.err)
		require.Equal(t, c.retryable, IsRetryable(c.err), "%v", c.err)
	}
	var pg *pgconn.PgError
	require.ErrorAs(t, fmt.Errorf("x: %w", aborted), &pg)
	require.ErrorIs(t, unknown, context.DeadlineExceeded)
	require.True(t, unknown.Ambiguous())
}

func TestErrorTexts(t *testing.T) {
	e := &OpError{Node: "10.0.0.1:5432", Attempts: 3, Err: fmt.Errorf("anywriter: inner")}
	require.Equal(t, "anywriter: inner (node 10.0.0.1:5432, attempt 3)", e.Error())
	require.Equal(t, "anywriter: x", (&OpError{Attempts: 1, Err: errors.New("x")}).Error())
	require.Contains(t, (&OutcomeUnknownError{Node: "n", Attempts: 1, Err: net.ErrClosed}).Error(), "may have been committed")
	p := &PanicError{While: "encoding arguments", Value: net.ErrClosed}
	require.ErrorIs(t, p, net.ErrClosed)
	require.NoError(t, errors.Unwrap(&PanicError{Value: "text"}))
	none := &NoNodeError{Nodes: []NodeReason{{"a:1", "Down: frozen"}, {"b:2", "Down: connection refused"}}, Cause: context.Canceled}
	require.Equal(t, "anywriter: no node available after 0s (context canceled)\n  a:1: Down: frozen\n  b:2: Down: connection refused", none.Error())
	require.ErrorIs(t, none, ErrNoNode)
	require.ErrorIs(t, none, context.Canceled)
}

func TestHintsKeepEachOther(t *testing.T) {
	ctx := WithReadOnly(WithKey(WithNode(WithIdempotent(context.Background()), "a:1"), "k"))
	require.Equal(t, hints{node: "a:1", key: "k", idempotent: true, readOnly: true}, *hintsOf(ctx))
	require.Equal(t, hints{}, *hintsOf(context.Background()))
}

// TestOnlyReads holds what can be lost without a doubt.
func TestOnlyReads(t *testing.T) {
	of := func(r exchange.Request) *operation { return &operation{Request: r} }
	for sql, want := range map[string]bool{
		"select 1": true, "select f()": true, "begin": true, "": true, "rollback": true, "savepoint a": false,
		"commit": false, "end": false, "rollback; commit": false, "prepare transaction 'a'": false,
	} {
		require.Equal(t, want, new(transaction).onlyReads(of(exchange.Request{ReadOnly: true, Info: stmtclass.Classify(sql)})), sql)
	}
	require.False(t, new(transaction).onlyReads(of(exchange.Request{Info: stmtclass.Classify("select f()")})))
	require.True(t, new(transaction).onlyReads(of(exchange.Request{Commit: true})))
	require.False(t, (&transaction{wrote: true}).onlyReads(of(exchange.Request{Commit: true})))
}

func TestExplanationString(t *testing.T) {
	require.Equal(t, "outcome: Unknown, because no reason was recorded", Explanation{}.String())
	x := Explanation{
		Class: "Write", Why: "begins with INSERT", Scope: "in autocommit mode",
		Candidates: []Candidate{{Node: "a:1", State: health.Up, Chosen: true}},
		Node:       "a:1", Choice: "the next node in round-robin order", Waited: 1234567 * time.Nanosecond,
		Attempts: 2, Earlier: []Attempt{{Number: 1, Node: "b:2", SQLState: "40001", Kind: "Conflict", Outcome: DefinitelyAborted}},
		Result: "SQLSTATE 23505", Took: 12345678 * time.Nanosecond, Stop: StopFinal,
		Outcome: DefinitelyAborted, Reason: "the server reported a rollback", Session: "clean",
	}
	require.Equal(t, `statement: Write (it begins with INSERT), in autocommit mode
candidate: a:1 Up, chosen
node: a:1, the next node in round-robin order; waited 1.235ms
attempt 1 on b:2: Conflict, SQLSTATE 40001; DefinitelyAborted after 0s, then waited 0s
attempt 2: SQLSTATE 23505 after 12ms
no further attempt: the driver doesn't retry after this error
outcome: DefinitelyAborted, because the server reported a rollback
session: clean`, x.String())
	bare := (&OpError{Node: "a:1", Outcome: NotSent, Attempts: 1, Err: ErrClosed}).Explain()
	require.Equal(t, []any{"a:1", NotSent, 1}, []any{bare.Node, bare.Outcome, bare.Attempts})
	for s := scopeUnknown; s <= scopeRollback; s++ {
		require.NotEmpty(t, s.String())
	}
	require.Equal(t, scopeUnknown.String(), scope(99).String())
}

func TestCandidateString(t *testing.T) {
	for want, c := range map[string]Candidate{
		"n:1 Up, chosen, latency 1.5ms, 0 in flight": {State: health.Up, Chosen: true, Compared: true, Latency: 1500 * time.Microsecond},
		"n:1 Down (frozen), left out":                {State: health.Down, Reason: health.ReasonFrozen, Note: "left out"},
		"n:1 Suspect, compared with the chosen node, latency 1.2ms, 3 in flight": {
			State: health.Suspect, Note: "compared with the chosen node", Compared: true, Latency: 1200 * time.Microsecond, InFlight: 3,
		},
	} {
		c.Node = "n:1"
		require.Equal(t, want, c.String())
	}
}
