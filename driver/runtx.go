package driver

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/cluster"
)

// Beginner begins transactions: a *sql.DB or a *sql.Conn.
type Beginner interface {
	BeginTx(ctx context.Context, opts *sql.TxOptions) (*sql.Tx, error)
}

// TxOptions are the options of [RunTx] and [Retry]. A nil pointer and the zero
// value mean the defaults.
type TxOptions struct {
	// TxOptions are database/sql's: isolation level and read-only. Retry
	// ignores them.
	sql.TxOptions
	// Key says what the transaction is about, as WithKey does: RunTx waits for
	// its turn before the first attempt and keeps it until it returns. Retry
	// ignores it.
	Key string
	// MaxAttempts bounds the attempts, the first included. 0 means that only the
	// context's deadline, MaxElapsed and the retry budget do, or thirty attempts
	// if there is neither a deadline nor MaxElapsed. With 0, the attempts also end
	// early if a function keeps raising the same conflict; see [cluster.StopRaised].
	// Whatever its value, at most three attempts lose their connection; see
	// [cluster.StopConnectionLost].
	MaxAttempts int
	// MaxElapsed is the time from the start after which no further attempt
	// begins; 0 means no such limit. It cuts no attempt short.
	MaxElapsed time.Duration
	// AttemptTimeout bounds each attempt by a deadline of its context; 0 means
	// that only the caller's context does. An attempt whose own time is over
	// before COMMIT was sent is certainly without effect, and another may follow.
	AttemptTimeout time.Duration
	// BackoffBase and BackoffCap bound the waits between attempts: the n-th, from
	// 0, is drawn from [0, min(BackoffCap, BackoffBase·2ⁿ)]. 0 means retry_base and
	// retry_cap of the data source name.
	BackoffBase, BackoffCap time.Duration
	// OnRetry, if set, is called before the wait for each further attempt, with
	// the number of the attempt that has failed (from 1), its error, and the wait.
	OnRetry func(attempt int, err error, wait time.Duration)
}

func (o *TxOptions) retry() *cluster.RetryOptions {
	return &cluster.RetryOptions{
		MaxAttempts: o.MaxAttempts, MaxElapsed: o.MaxElapsed, AttemptTimeout: o.AttemptTimeout,
		BackoffBase: o.BackoffBase, BackoffCap: o.BackoffCap, OnRetry: o.OnRetry,
	}
}

// RunTx runs fn in a transaction and commits it. It is the usual way to run a transaction with
// database/sql. A nil error means that the transaction was committed exactly once.
//
// RunTx runs fn again in a new transaction if the previous one certainly had no effect, and
// failed because of a conflict (SQLSTATE 40001 or 40P01) or because its node was lost before
// COMMIT was sent. It stops at the limits of [TxOptions], when the retry budget is empty, or when
// the context's deadline leaves no time for the next wait. Without a deadline, MaxElapsed and
// MaxAttempts, it also stops when the wait for a node has timed out. Transactions that often
// conflict queue on one node, and their attempts then cost no retry budget.
//
// # Rules for fn
//
// fn may run several times. Only its work through tx is rolled back, so it should assign results
// and not append to them, and side effects belong after RunTx. fn should pass on its ctx, and must
// not keep tx or leave a goroutine that uses it.
//
// fn must itself create whatever can be read only once, such as a Valuer that reads a stream, or the
// source of a COPY. The driver can't see that the source of a *pgx.Conn's CopyFrom is used up.
//
// fn should return the error of a statement, wrapped or not. If fn hides the error, RunTx still
// sees it: it retries if the transaction's first error allows that, and never reports a failed
// transaction as committed. ROLLBACK TO a savepoint clears that error.
//
// If fn returns an error, RunTx rolls back and returns that error. If that error hides a
// retryable error of the transaction, RunTx returns a [*ClosureError] with both. If fn panics or
// calls [runtime.Goexit], RunTx rolls back and the panic continues.
//
// fn needn't end the transaction. If it does:
//   - After tx.Commit succeeds, RunTx returns nil, or an error with the outcome [Committed] if fn
//     fails. If tx.Commit fails with a conflict, RunTx retries.
//   - After tx.Rollback, RunTx returns [ErrTxEnded] if fn returns nil.
//   - After a statement such as COMMIT, RunTx returns an [*OutcomeUnknownError] that wraps
//     ErrTxEnded, and doesn't retry. That includes a COMMIT on the underlying *pgx.Conn, and the
//     loss of the connection in a call that may have been one.
//
// # Cancellation
//
// When the context ends, the transaction is rolled back and its connection is released, even if
// fn is still running. RunTx returns when fn does, with an error that wraps the context's error.
// [OutcomeOf] gives [NotSent] or [DefinitelyAborted] if COMMIT hadn't been sent. It gives
// [CommitSent] if COMMIT was in flight and the commit fence didn't resolve it. RunTx never
// repeats a transaction whose outcome is unknown.
//
// # Errors
//
// RunTx wraps the driver's errors in a [*RetryError] if it made several attempts or a limit
// prevented another. [errors.As] finds the last [*OpError], [*OutcomeUnknownError] or
// [*NoNodeError] in it, with the earlier attempts. RunTx returns other errors of fn unchanged.
// An error that errors=pgx leaves unwrapped stays so, also after several attempts.
//
// On a [sql.Conn], all attempts stay on its node. If the connection breaks, RunTx returns an error
// that wraps [ErrSessionLost].
func RunTx(ctx context.Context, db Beginner, opts *TxOptions, fn func(ctx context.Context, tx *sql.Tx) error) error {
	if opts == nil {
		opts = &TxOptions{}
	}
	if opts.Key != "" {
		ctx = WithKey(ctx, opts.Key)
	}
	retry := cluster.Retry
	if c := clusterOf(ctx, db); c != nil && !opts.ReadOnly { // read-only transactions take no turn on a key
		retry = c.Retry
	}
	return retry(ctx, opts.retry(), func(ctx context.Context) error {
		return runOnce(ctx, db, &opts.TxOptions, fn)
	})
}

// Retry is for transactions that other code begins and commits, such as an ORM. Otherwise use
// [RunTx].
//
// Retry runs fn, and runs it again within the limits of opts if [IsRetryable] accepts its error, or
// if AttemptTimeout expired before COMMIT was sent. fn must run one whole transaction, begin it with
// the context that it receives, and return its error, wrapped or not. The rules of RunTx for side
// effects, outcomes and errors apply. A bare *pgconn.PgError has no outcome, so Retry doesn't repeat fn for it.
//
// Retry never calls fn again after it has committed a write with its context, or may have. If a
// later statement fails, the error wraps that statement's error and has the outcome [CommitSent].
// fn's own errors come back unchanged. Retry can't see work that fn does with an unrelated context.
//
// The write may be an autocommit statement, a transaction, a nested RunTx, or any use of the
// underlying *pgx.Conn outside a transaction. A call of the application's own SQL function counts
// as a write, unless the context has [WithReadOnly].
//
// A write counts from before it is sent, also in a goroutine that fn hasn't waited for. Once a call
// of fn has failed without effect, a later write with that call's context is refused.
//
// Acquire a connection inside fn if fn needs its *pgx.Conn. If fn takes the *pgx.Conn of an older
// [sql.Conn], that counts as a write for every Retry that is running on the DB. Retry doesn't see
// calls on a *pgconn.PgConn that was taken from an older connection before fn or by another goroutine.
func Retry(ctx context.Context, opts *TxOptions, fn func(ctx context.Context) error) error {
	if opts == nil {
		opts = &TxOptions{}
	}
	return cluster.Retry(ctx, opts.retry(), fn)
}

// isConn reports whether transactions of db are all in one session: db is a
// *sql.Conn, or something that embeds one.
func isConn(db Beginner) bool {
	_, ok := db.(interface {
		Raw(func(driverConn any) error) error
	})
	return ok
}

// clusterOf returns the cluster behind a database, or a connection, of this driver's;
// nil if there is none. Behind a wrapper it asks a handle only if the context has a
// key. Otherwise RunTx finds the cluster in its first attempt.
func clusterOf(ctx context.Context, db Beginner) (found *cluster.Cluster) {
	if db, ok := db.(interface{ Driver() driver.Driver }); ok { // a *sql.DB, or what embeds one
		if bound, ok := db.Driver().(boundDriver); ok {
			found, _ = bound.clusterOf() // BeginTx will return the same error
			return found
		}
	}
	saveCluster := func(c *conn) { found = c.cluster }
	if internals.HasKey(ctx) {
		_ = withConn(ctx, db, saveCluster)
	} else {
		_, _ = withRawConn(db, saveCluster)
	}
	return found
}

// runOnce makes one attempt of RunTx.
func runOnce(ctx context.Context, db Beginner, opts *sql.TxOptions, fn func(context.Context, *sql.Tx) error) error {
	txCtx, watch := internals.WatchTx(ctx)
	if isConn(db) {
		watch.Pin()
	}
	tx, err := db.BeginTx(txCtx, opts)
	if err != nil {
		if ctx.Err() != nil && errors.Is(err, ctx.Err()) && OutcomeOf(err) == Unknown {
			// The context ended while database/sql waited for a free handle.
			err = &OpError{Outcome: NotSent, Attempts: 1, Err: err}
		}
		return err
	}
	done := false
	defer func() {
		if !done { // fn panicked, or called runtime.Goexit
			_ = tx.Rollback() // the panic matters more than this error
			watch.Wait()
		}
	}()
	err = fn(ctx, tx)
	done = true
	if err == nil {
		return watch.Verdict(ctx, nil, tx.Commit())
	}
	end := tx.Rollback()
	if errors.Is(err, sql.ErrTxDone) && ctx.Err() != nil {
		// database/sql has rolled back because the context is over.
		err = fmt.Errorf("%w: %w", ctx.Err(), err)
	}
	return watch.Verdict(ctx, err, end)
}
