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
	// TxOptions holds database/sql's options: the isolation level and the read-only flag. Retry
	// ignores them.
	sql.TxOptions
	// Key names the data that the transaction changes, with the effect of [WithKey]. RunTx waits
	// for earlier operations with the same key before its first attempt, and holds the key until it
	// returns. Retry ignores this field.
	Key string
	// MaxAttempts limits the number of attempts, including the first.
	//
	// With 0, only the context's deadline, MaxElapsed and the retry budget limit the attempts. If
	// there is neither a deadline nor MaxElapsed, the limit is 30 attempts. With 0, the retries
	// also stop early if a function keeps raising the same conflict; see [cluster.StopRaised].
	//
	// Whatever the value is, the retries stop when three attempts have lost their connection; see
	// [cluster.StopConnectionLost].
	MaxAttempts int
	// MaxElapsed limits the time for retries: no attempt begins later than MaxElapsed after the
	// start of the call. It doesn't interrupt a running attempt. 0 means no limit.
	MaxElapsed time.Duration
	// AttemptTimeout limits the duration of each attempt, by a deadline on the attempt's context.
	// An attempt that times out before COMMIT was sent certainly had no effect, and may be retried.
	// With 0, only the caller's context limits an attempt.
	AttemptTimeout time.Duration
	// BackoffBase is the upper bound of the random wait before the first retry. The bound doubles
	// with each further retry, up to BackoffCap. 0 means the value of retry_base in the data source
	// name.
	BackoffBase time.Duration
	// BackoffCap is the longest wait between two attempts. 0 means the value of retry_cap in the
	// data source name.
	BackoffCap time.Duration
	// RereadsInput declares that each call of the function reads all its input anew, as by opening
	// a file. Otherwise a function that may have copied from a stream isn't called again.
	RereadsInput bool
	// OnRetry is called after each failed attempt that will be retried, before the wait. Its
	// arguments are the number of the failed attempt, counted from 1, that attempt's error, and the
	// duration of the wait. OnRetry may be nil.
	OnRetry func(attempt int, err error, wait time.Duration)
}

func (o *TxOptions) retry() *cluster.RetryOptions {
	return &cluster.RetryOptions{
		MaxAttempts: o.MaxAttempts, MaxElapsed: o.MaxElapsed, AttemptTimeout: o.AttemptTimeout,
		BackoffBase: o.BackoffBase, BackoffCap: o.BackoffCap, RereadsInput: o.RereadsInput, OnRetry: o.OnRetry,
	}
}

// RunTx runs fn in a transaction and commits it. It is the usual way to run a transaction with
// database/sql. A nil error means that the transaction was committed exactly once.
//
// RunTx runs fn again in a new transaction if the previous one certainly had no effect, and failed
// because of a conflict (SQLSTATE 40001 or 40P01) or because its node was lost before COMMIT was
// sent. It stops at the limits of [TxOptions], when the retry budget is empty, or when the
// context's deadline leaves no time for the next wait. Without a deadline, MaxElapsed and
// MaxAttempts, it also stops when the wait for a node has timed out. If transactions often
// conflict, the driver queues them and sends them to one node. Their retries then don't use up the
// retry budget.
//
// # Rules for fn
//
// fn may run several times. Only its work through tx is rolled back, so it should assign results
// and not append to them, and side effects belong after RunTx. fn should pass on its ctx, and must
// not keep tx or leave a goroutine that uses it.
//
// Create any input that can be read only once inside fn, so that each attempt gets a new one.
// Examples are a Valuer that reads a stream, and the source of a COPY. RunTx doesn't call fn again
// after a CopyFrom on the *pgx.Conn, or after any call on its PgConn, because that may have read a
// stream. If each call of fn reads all its input anew, set [TxOptions.RereadsInput]. Nor does
// RunTx call fn again after a text with dblink_exec, unless that has [WithIdempotent].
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
//     ErrTxEnded, and doesn't retry. The same holds for a COMMIT on the underlying *pgx.Conn, and
//     if the connection is lost during a call that may have been a COMMIT.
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
// [*NoNodeError] in it, with the earlier attempts. RunTx returns other errors of fn unchanged. With
// errors=pgx, RunTx returns an ordinary SQL error unwrapped, even after several attempts.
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
// Retry never calls fn again once fn has committed a write with the context that it received, or
// may have done so. If a later statement of fn fails, the error wraps that statement's error and
// has the outcome [CommitSent]. fn's own errors come back unchanged. Retry can't see work that fn
// does with an unrelated context.
//
// Such a write may be an autocommit statement, a transaction, a nested RunTx, or any use of the
// underlying *pgx.Conn outside a transaction. A call of the application's own SQL function counts
// as a write, unless the context has [WithReadOnly].
//
// Retry records a write just before the write is sent, even if it comes from a goroutine that fn
// doesn't wait for. Once a call of fn has failed without effect, the driver refuses any later write
// with that call's context.
//
// Acquire a connection inside fn if fn needs its *pgx.Conn. If fn takes the *pgx.Conn of a
// [sql.Conn] that was acquired outside fn, every Retry that is running on the DB assumes a write,
// and doesn't retry. Retry doesn't see calls on the *pgconn.PgConn of such a connection if the
// program took the PgConn before fn began, or on another goroutine.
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
