package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/anywriter/anywriter/cluster/internal/decision"
	"github.com/anywriter/anywriter/internal/sqlstate"
	"github.com/anywriter/anywriter/internal/stmtclass"
)

func TestTransactionSteps(t *testing.T) {
	// Columns: begin, BEGIN sent, error, loss, recovery, restart, COMMIT sent, close.
	table := [txEnded + 1][onClose + 1]txState{
		txNone:    {txPending, txNone, txNone, txNone, txNone, txNone, txNone, txNone},
		txPending: {txPending, txOpen, txPending, txLost, txPending, txPending, txEnded, txNone},
		txOpen:    {txOpen, txOpen, txFailed, txLost, txOpen, txPending, txEnded, txNone},
		txFailed:  {txFailed, txFailed, txFailed, txLost, txOpen, txPending, txEnded, txNone},
		txLost:    {txLost, txLost, txLost, txLost, txLost, txPending, txEnded, txNone},
		txEnded:   {txEnded, txEnded, txEnded, txEnded, txEnded, txEnded, txEnded, txNone},
	}
	for from, row := range table {
		for event, want := range row {
			require.Equal(t, want.String(), txState(from).step(txEvent(event)).String(), "%v, event %d", txState(from), event)
		}
	}
}

func TestTransactionKeepsItsFirstError(t *testing.T) {
	first, second := errors.New("first"), errors.New("second")
	var tx transaction
	tx.fail(first, true)
	require.Zero(t, tx, "an autocommit statement has failed")

	tx.begin("begin", "")
	tx.beginSent()
	require.Empty(t, tx.unsentBegin())
	tx.fail(first, false)
	tx.fail(second, false)
	require.Same(t, first, tx.err)

	tx.restart()
	require.NoError(t, tx.err)
	require.Equal(t, "begin", tx.unsentBegin())
	tx.close()
	require.Zero(t, tx)
}

func watchOver(set func(*txWatch)) *txWatch {
	_, w := watchTx(context.Background())
	w.begun, w.node = true, "n:1"
	set(w)
	close(w.done)
	return w
}

// What RunTx says, by what became of the transaction and what the closure made
// of it.
func TestVerdict(t *testing.T) {
	boom := errors.New("business rule")
	conflict := &OpError{
		Node: "n:1", SQLState: "40001", Outcome: DefinitelyAborted, Attempts: 1, Err: &pgconn.PgError{Code: "40001"},
		decision: decision.Decision{Repeat: decision.RepeatWork, Advice: decision.Advice{Kind: sqlstate.Conflict, Retry: sqlstate.RetryAnyNode}},
	}
	duplicate := &OpError{Node: "n:1", SQLState: "23505", Outcome: DefinitelyAborted, Attempts: 1, Err: &pgconn.PgError{Code: "23505"}}
	late := &OpError{Node: "n:1", Outcome: DefinitelyAborted, Attempts: 1, Err: context.DeadlineExceeded}
	unknown := &OutcomeUnknownError{Node: "n:1", Attempts: 1, Err: context.DeadlineExceeded}
	over, cancel := context.WithTimeout(context.Background(), -1)
	defer cancel()

	committed := func(w *txWatch) { w.end = decision.EndCommitted }
	failed := func(err error) func(*txWatch) {
		return func(w *txWatch) { w.end, w.commitErr = decision.EndCommitFailed, err }
	}
	rolledBack := func(first error) func(*txWatch) {
		return func(w *txWatch) { w.end, w.firstErr = decision.EndRolledBack, first }
	}
	byText := func(c stmtclass.Control, ended decision.TxEnd) func(*txWatch) {
		return func(w *txWatch) { w.endedBy, w.end = c, ended }
	}
	divided := func(ended decision.TxEnd) func(*txWatch) {
		return func(w *txWatch) { w.partlyCommitted, w.end = true, ended }
	}
	for name, c := range map[string]struct {
		set     func(*txWatch)
		over    bool
		closure error
		end     error
		outcome Outcome
		again   bool    // the loop would try again
		is      []error // found in the error
		same    error   // the error itself
	}{
		"committed": {set: committed, outcome: Committed},
		"committed by the closure, which then fails":                      {set: committed, closure: boom, outcome: Committed, is: []error{boom}},
		"committed by the closure, which then meets a conflict elsewhere": {set: committed, closure: conflict, outcome: Committed, is: []error{conflict}},
		"commit conflicts":                         {set: failed(conflict), outcome: DefinitelyAborted, again: true, same: conflict},
		"commit conflicts, closure passes it on":   {set: failed(conflict), closure: fmt.Errorf("x: %w", conflict), outcome: DefinitelyAborted, again: true, is: []error{conflict}},
		"commit conflicts, closure hides it":       {set: failed(conflict), closure: boom, outcome: DefinitelyAborted, again: true, is: []error{boom, conflict}},
		"commit fails for good, closure hides it":  {set: failed(duplicate), closure: boom, outcome: Unknown, same: boom},
		"commit unknown":                           {set: failed(unknown), outcome: CommitSent, same: unknown},
		"commit unknown, closure hides it":         {set: failed(unknown), closure: boom, outcome: CommitSent, is: []error{boom, unknown}},
		"rolled back for the closure's error":      {set: rolledBack(nil), closure: boom, outcome: Unknown, same: boom},
		"conflict returned":                        {set: rolledBack(conflict), closure: conflict, outcome: DefinitelyAborted, again: true, same: conflict},
		"conflict hidden":                          {set: rolledBack(conflict), closure: boom, outcome: DefinitelyAborted, again: true, is: []error{boom, conflict}},
		"conflict swallowed, then rolled back":     {set: rolledBack(conflict), outcome: DefinitelyAborted, again: true, is: []error{conflict, ErrTxAborted}},
		"duplicate hidden":                         {set: rolledBack(duplicate), closure: boom, outcome: Unknown, same: boom},
		"duplicate swallowed":                      {set: rolledBack(duplicate), outcome: DefinitelyAborted, is: []error{duplicate, ErrTxAborted}},
		"conflict, and unknown work elsewhere":     {set: rolledBack(conflict), closure: unknown, outcome: CommitSent, same: unknown},
		"closure rolls back and says nothing":      {set: rolledBack(nil), outcome: DefinitelyAborted, is: []error{ErrTxEnded}},
		"time over, closure says so":               {set: rolledBack(nil), over: true, closure: context.DeadlineExceeded, outcome: DefinitelyAborted, again: true, is: []error{context.DeadlineExceeded}},
		"time over, closure says nothing":          {set: rolledBack(nil), over: true, outcome: DefinitelyAborted, again: true, is: []error{context.DeadlineExceeded}},
		"time over in a statement, hidden":         {set: rolledBack(late), over: true, closure: boom, outcome: DefinitelyAborted, again: true, is: []error{context.DeadlineExceeded, boom}},
		"time over, closure fails otherwise":       {set: rolledBack(nil), over: true, closure: boom, outcome: Unknown, same: boom},
		"COMMIT as text got no answer, hidden":     {set: rolledBack(unknown), over: true, closure: context.DeadlineExceeded, outcome: CommitSent, is: []error{unknown}},
		"COMMIT as text got no answer, swallowed":  {set: rolledBack(unknown), over: true, outcome: CommitSent, is: []error{unknown}},
		"ended by COMMIT as text":                  {set: byText(stmtclass.ControlCommit, decision.EndCommitted), outcome: CommitSent, is: []error{ErrTxEnded}},
		"ended by COMMIT as text, then a conflict": {set: byText(stmtclass.ControlCommit, decision.EndRolledBack), closure: conflict, outcome: CommitSent, is: []error{ErrTxEnded, conflict}},
		"ended by ROLLBACK as text":                {set: byText(stmtclass.ControlRollback, decision.EndCommitted), outcome: DefinitelyAborted, is: []error{ErrTxEnded}},
		"divided by a schema change, all well":     {set: divided(decision.EndCommitted), outcome: Committed},
		"divided, then a conflict":                 {set: divided(decision.EndRolledBack), closure: conflict, outcome: CommitSent, is: []error{errPartlyCommitted, conflict}},
		"divided, a statement's error swallowed":   {set: divided(decision.EndCommitFailed), end: duplicate, outcome: CommitSent, is: []error{errPartlyCommitted, duplicate}},
		"nobody saw the end":                       {set: func(*txWatch) {}, end: boom, outcome: Unknown, same: boom},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := context.Background()
			if c.over {
				ctx = over
			}
			err := watchOver(c.set).Verdict(ctx, c.closure, c.end)
			require.Equal(t, c.outcome, OutcomeOf(err), "%v", err)
			rerun := decision.DecideRerun(&decision.RunFacts{Err: errorFacts(decisiveError(err)), TimedOut: c.over})
			require.Equal(t, c.again, rerun != decision.RerunNever, "%v", err)
			for _, target := range c.is {
				require.ErrorIs(t, err, target)
			}
			if c.same != nil {
				require.Same(t, c.same, err)
			}
		})
	}
	_, none := watchTx(context.Background())
	require.Same(t, boom, none.Verdict(context.Background(), boom, nil), "no transaction was seen")
	require.Same(t, boom, none.Verdict(context.Background(), nil, boom))
}

// A RetryError shows the last error with the attempts of the whole, and leaves
// the error itself alone.
func TestRetryError(t *testing.T) {
	earlier := []Attempt{{Number: 1, Err: errors.New("first")}, {Number: 2}}
	last := &OpError{Node: "n:1", Outcome: DefinitelyAborted, Attempts: 1, Err: &pgconn.PgError{Code: "40001", Message: "m"}}
	e := &RetryError{Attempts: 3, Earlier: earlier, Stop: StopAttempts, Err: fmt.Errorf("closure: %w", last)}
	var op *OpError
	require.ErrorAs(t, e, &op)
	require.Equal(t, []any{3, earlier, "n:1"}, []any{op.Attempts, op.Earlier, op.Node})
	require.Equal(t, 1, last.Attempts)
	require.ErrorIs(t, e, last)
	require.NotErrorIs(t, e, earlier[0].Err)
	require.Equal(t, "anywriter: gave up after 3 attempts (no attempts are left): closure: : m (SQLSTATE 40001) (node n:1)", e.Error())
	var unknown *OutcomeUnknownError
	require.False(t, errors.As(e, &unknown))
	var none *NoNodeError
	require.False(t, errors.As(e, &none))

	e = &RetryError{Attempts: 2, Earlier: earlier[:1], Stop: StopContext, Err: &OutcomeUnknownError{Err: context.DeadlineExceeded}, Cause: context.Canceled}
	require.ErrorAs(t, e, &unknown)
	require.Equal(t, 2, unknown.Attempts)
	require.ErrorIs(t, e, context.Canceled)
	e = &RetryError{Attempts: 2, Earlier: earlier[:1], Stop: StopFinal, Err: &NoNodeError{}}
	require.ErrorAs(t, e, &none)
	require.Equal(t, 2, none.Attempts)
	e = &RetryError{Attempts: 1, Stop: StopBudget, Err: last}
	require.ErrorAs(t, e, &op)
	require.Same(t, last, op)
	require.Contains(t, e.Error(), "after 1 attempt (the retry budget is empty)")
	for s := StopUnknown; s <= StopContext; s++ {
		require.NotEmpty(t, s.String())
	}
	require.Equal(t, StopUnknown.String(), Stop(99).String())
}

// TestFenceCheckCutShort ends a probe's context in the middle of the fence's
// examination: that says nothing about the fence, so it mustn't turn away
// operations as a wrong fence table does.
func TestFenceCheckCutShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := openVirtual(t, "postgres://u@a:1/db?sslmode=disable&commit_fence=table&fence_table=a.b&engine=postgres", refuse)
		defer c.Close()
		config, err := pgconn.ParseConfig("postgres://u@a:1/db?sslmode=disable")
		require.NoError(t, err)
		client, server := net.Pipe()
		defer server.Close()
		defer client.Close()
		conn, err := pgconn.Construct(&pgconn.HijackedConn{
			Conn: client, Config: config, TxStatus: 'I', Frontend: config.BuildFrontend(client, client),
		})
		require.NoError(t, err)

		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		err = c.examineFence(ctx, c.topology.Members()[0], conn)
		require.ErrorIs(t, err, context.Canceled)
		require.False(t, conn.IsClosed())
		var fence *FenceError
		require.NotErrorAs(t, err, &fence)
	})
}
