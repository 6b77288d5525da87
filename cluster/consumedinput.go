package cluster

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/anywriter/anywriter/cluster/internal/exchange"
)

// A rollback doesn't give a COPY's rows back to their source. So the function of a Retry isn't called again once it
// may have read a stream, and a later call that comes with a used slice fails.

var errStreamRead = errors.New("the function isn't called again, because it has copied from a source that may be a stream, " +
	"or has used a PgConn; if each call reads all its input anew, set the option RereadsInput")

// recordCopy notes that a COPY has read from a source, in a call of a Retry's function and in those around it.
func recordCopy(ctx context.Context, call *effects, task *exchange.Copy, source pgx.CopyFromSource) {
	if task.MayHaveReadStream() && !isIdempotent(ctx) {
		recordStreamRead(call)
	}
	for ; call != nil; call = call.outer {
		call.loop.copies.Record(call.attempt, task.SQL(), source)
	}
}

// wasCopiedEarlier reports whether an earlier call of one of those functions has read from a source.
func wasCopiedEarlier(call *effects, source pgx.CopyFromSource) bool {
	for ; call != nil; call = call.outer {
		if call.loop.copies.UsedBefore(call.attempt, source) {
			return true
		}
	}
	return false
}

// recordStreamRead ends the retries of a call's loop and of those around it, unless the program has allowed
// them. call may be nil.
func recordStreamRead(call *effects) {
	for ; call != nil && !call.loop.opts.RereadsInput && !isIdempotent(call.loop.caller); call = call.outer {
		call.loop.forbiddenBy.Store(&errStreamRead)
	}
}
