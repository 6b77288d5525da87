package xid

import (
	"errors"
	"fmt"
	"time"

	"github.com/anywriter/anywriter/internal/outcome"
)

// run identifies the period from one start or crash recovery of a server to the next. The
// start time alone isn't enough: it doesn't change when the postmaster recovers from a
// backend's crash.
type run struct {
	startedMicros int64
	// recoveredLSN is where recovery ended, or 0 if the server needed none.
	recoveredLSN int64
}

// history identifies the WAL that a server writes. It is zero if the role may not query it.
type history struct {
	system   string
	timeline int64
	// resetMicros is the reset time of statistics that survive a clean shutdown but not a
	// crash.
	resetMicros int64
}

// Receipt holds the ID of an open transaction, and identifies the run of the server that
// assigned it. The zero value has no ID.
type Receipt struct {
	id     int64
	server *Server
	run    run
	// lsn is the end of a WAL record that contains the ID, or 0 if none is known.
	lsn int64
	// atMicros is the server's time after it wrote that record.
	atMicros int64
	received time.Time
	// knownAliveFor is the time from received to the start of the last statement that got a
	// response.
	knownAliveFor time.Duration
}

// Known reports whether the receipt has an ID. A nil receipt has none.
func (r *Receipt) Known() bool { return r != nil && r.id != 0 }

// RecordResponse records that the server has responded to a statement of the transaction. That
// proves only that the receipt's run lasted until the statement began, because the network may
// delay a response.
func (r *Receipt) RecordResponse(began time.Time, elapsed time.Duration) {
	r.knownAliveFor = max(r.knownAliveFor, began.Sub(r.received))
	if shortest := r.server.minRoundTripNanos.Load(); shortest == 0 || int64(elapsed) < shortest {
		r.server.minRoundTripNanos.Store(int64(elapsed))
	}
}

// Stale reports whether the last evidence of the receipt's run is so old that a commit sent
// now couldn't be recognised after a promotion. A nil receipt isn't stale.
func (r *Receipt) Stale() bool {
	return r.Known() && r.lsn != 0 && time.Since(r.received)-r.knownAliveFor > renewAfter+time.Duration(r.server.minRoundTripNanos.Load())
}

// These are the values of pg_xact_status. statusUnused stands for its error about a future ID.
const (
	statusCommitted = "committed"
	statusAborted   = "aborted"
	statusRunning   = "in progress"
	statusForgotten = ""
	statusUnused    = "in the future"
)

// Response is what a writable server reports about an ID and about itself.
type Response struct {
	// HasSyncStandbys is set if the server has synchronous standbys. WaitsByDefault is set if
	// the commits of the client's sessions wait for them by default.
	HasSyncStandbys, WaitsByDefault bool

	status  string
	run     run
	history history
	// replayedMicros is the end time of the last transaction that the server replayed as a
	// standby.
	replayedMicros int64
}

var (
	// ErrRunning means that the transaction itself hasn't ended yet.
	ErrRunning = errors.New("the transaction is still in progress")
	// ErrUndecidable is wrapped by errors that a retry won't change.
	ErrUndecidable = errors.New("the transaction's ID doesn't tell")

	errForgotten       = fmt.Errorf("%w: it is too old for the server to remember", ErrUndecidable)
	errReused          = fmt.Errorf("%w: after a crash or a promotion the server may have given it to another transaction", ErrUndecidable)
	errUnrelatedServer = errors.New("the server isn't known to continue the log of the one that ran the transaction")
)

const (
	// minRecoveryTime is a lower bound on the time that a server takes to crash, recover, and
	// commit a client's transaction: it ends all processes, replays its WAL and writes a
	// checkpoint.
	minRecoveryTime = 40 * time.Millisecond
	// renewAfter is the age at which a receipt is stale. It leaves most of minRecoveryTime for
	// the commit.
	renewAfter = 10 * time.Millisecond
)

// Decide returns Committed or DefinitelyAborted if the response proves it. Otherwise it
// returns CommitSent and the reason. sameNode is set if the response comes from the address at
// which the transaction ran.
//
// The outcome stays unknown if the ID is too old for the server to remember, or if the server has crashed and
// reports it as committed. A promoted standby must be shown to have received the ID. That fails if the
// standby lagged, if wal_level is logical, if PUBLIC may not call pg_logical_emit_message, or if the old
// primary kept committing after its last response to this pool. After a restart or promotion, the role needs
// pg_control_system and pg_control_checkpoint.
//
// The outcome also stays unknown while the transaction stays open: its node is frozen, it waits for a standby
// or a foreign server, it runs behind Pgpool-II, or the role may not terminate its own sessions.
func (r *Receipt) Decide(resp Response, sameNode bool) (outcome.Outcome, error) {
	was, now := r.server.history, resp.history
	// The results of Examine apply to the transaction only if both saw the same run.
	related := r.server.run == r.run && was.system != "" && was.system == now.system
	samePostmaster := resp.run.startedMicros == r.run.startedMicros && (related || !r.server.Simulated)
	sameRun := samePostmaster && resp.run == r.run
	// One address may lead to several copies of a server. A copy that started before the
	// receipt was issued isn't a restart.
	startedAfterReceipt := resp.run.startedMicros > r.atMicros
	restarted := related && sameNode && now.timeline == was.timeline && startedAfterReceipt
	promoted := related && now.timeline > was.timeline
	continuesTheLog := samePostmaster || restarted || promoted
	cleanRestart := restarted && r.restartedCleanly(resp)
	replayed := promoted && r.replayedByStandby(resp)
	idNotReused := sameRun || cleanRestart || replayed
	switch {
	// The response is from a server that is neither the transaction's nor its successor, such as a copy
	// behind the same address. Its IDs stand for other transactions.
	case !continuesTheLog:
		return outcome.CommitSent, errUnrelatedServer

	// The server has rolled the ID back, or a crash or failover has lost it. Even if this is another
	// transaction's status, the log has no commit with the ID.
	case resp.status == statusAborted, resp.status == statusUnused && !sameRun:
		return outcome.DefinitelyAborted, nil

	// The transaction is so old that the server has discarded its status.
	case resp.status == statusForgotten:
		return outcome.CommitSent, errForgotten

	// The transaction's session is still there, and its COMMIT may yet arrive.
	case resp.status == statusRunning && sameRun:
		return outcome.CommitSent, ErrRunning

	// The usual success: the ID is committed, and no other transaction can have had it.
	case resp.status == statusCommitted && idNotReused:
		return outcome.Committed, nil

	// A crash or failover may have lost the ID, and the server may have given it to another transaction.
	default:
		return outcome.CommitSent, errReused
	}
}

// restartedCleanly reports whether a restarted server hasn't crashed since the receipt.
func (r *Receipt) restartedCleanly(resp Response) bool {
	reset := r.server.history.resetMicros
	return resp.run.recoveredLSN == 0 && reset != 0 && resp.history.resetMicros == reset
}

// replayedByStandby reports whether a promoted standby has replayed the record with the ID, so
// that it can't have reused the ID. The LSN alone isn't enough: the primary may have lost the
// record in a crash and written others in its place. So the last transaction that the standby
// replayed must have ended in the receipt's run. Only responses show how long that run lasted,
// because behind a proxy a connection can outlive its server.
func (r *Receipt) replayedByStandby(resp Response) bool {
	aliveMicros := max(r.atMicros+r.knownAliveFor.Microseconds(), r.server.aliveMicros.Load())
	nextTimeline := resp.history.timeline == r.server.history.timeline+1
	reachedLSN := r.lsn != 0 && resp.run.recoveredLSN >= r.lsn
	endedInRun := r.atMicros <= resp.replayedMicros && resp.replayedMicros <= aliveMicros+minRecoveryTime.Microseconds()
	return nextTimeline && reachedLSN && endedInRun
}
