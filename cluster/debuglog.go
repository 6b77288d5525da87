package cluster

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/anywriter/anywriter/cluster/internal/contention"
	"github.com/anywriter/anywriter/health"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// This file has the records of the debug level. They hold no text of a statement, a key or an
// error, because a server's message can quote the application's values. They go only to
// the application's own logger, even if slog's default logger has the debug level.
//
// A retry's kind is its cause, such as Conflict, Connection (it broke), Draining (the server is
// shutting down), NotWritable, NoNode or AttemptTimeout. Its sqlstate is empty if the server didn't
// respond. The records agree with NodeStats.Retries, except for those with counted=false. Stats leaves
// a retry out if a prepared statement was outdated, for example, if RunTx found no node, or if the
// function of Retry began no transaction. Choosing another node after a failed connection is no retry,
// and neither is a hedged read. Retry finds the logger through the work that uses its function's
// context, so it logs nothing if the function uses another context.

// retryRecord describes a failed attempt that another one follows.
type retryRecord struct {
	// attempt is the number of the failed attempt, from 1, and err its error.
	attempt int
	err     error
	// timedOut is set if the attempt has outlasted RetryOptions.AttemptTimeout.
	timedOut bool
	// wait is the backoff between the two attempts.
	wait time.Duration
	// counted is set if NodeStats.Retries and EventListener.Retried report the retry too.
	counted bool
}

// attrs returns the attributes of the log record.
func (r retryRecord) attrs() []slog.Attr {
	a := describeAttempt(r.attempt, r.err, time.Time{}, time.Time{}, r.wait)
	kind := cmp.Or(a.Kind, unclassifiedKind(r.err))
	if r.timedOut && a.SQLState == "" { // the error only shows that the call was interrupted
		kind = "AttemptTimeout"
	}
	attrs := []slog.Attr{
		slog.String("node", a.Node),
		slog.Int("attempt", a.Number),
		slog.String("kind", kind),
		slog.String("sqlstate", a.SQLState),
		slog.Duration("wait", a.Wait),
	}
	if !r.counted {
		attrs = append(attrs, slog.Bool("counted", false))
	}
	return attrs
}

// unclassifiedKind names a failure for which Attempt.Kind is empty.
func unclassifiedKind(err error) string {
	switch {
	case errors.Is(err, ErrNoNode):
		return "NoNode"
	case errors.Is(err, contention.ErrWaitTimeout):
		return "TurnTimeout"
	default:
		return sqlstate.Unclassified.String()
	}
}

// logRetry logs a retry. ctx is the context of the application's call.
func (e *events) logRetry(ctx context.Context, r retryRecord) {
	e.debug(ctx, "anywriter: retry", r.attrs)
}

// logBreakerChange logs that a node's circuit breaker has changed its state.
func (e *events) logBreakerChange(node string, from, to health.BreakerState) {
	e.debug(context.Background(), "anywriter: circuit breaker", func() []slog.Attr {
		return []slog.Attr{slog.String("node", node), slog.String("from", from.String()), slog.String("to", to.String())}
	})
}

// debug writes a record, and calls attrs only if the logger takes the debug level. It drops the
// record if the handler panics, which would otherwise end an operation that holds a connection, or
// the goroutine that monitors the nodes.
func (e *events) debug(ctx context.Context, message string, attrs func() []slog.Attr) {
	defer func() { _ = recover() }()
	if log := e.log.Load(); log.Enabled(ctx, slog.LevelDebug) {
		log.LogAttrs(ctx, slog.LevelDebug, message, attrs()...)
	}
}
