package txblock

import "github.com/anywriter/anywriter/simnode/internal/base/sqlerr"

// State is where a session stands with its transaction, as PostgreSQL's xact.c
// has it. The zero value is not a legal state.
type State uint8

// The states.
const (
	_ State = iota
	// Idle: no transaction.
	Idle
	// Single: the transaction of one command, or of a pipeline up to Sync.
	Single
	// Series: the implicit transaction of several commands in one Query.
	Series
	// Open: BEGIN was given.
	Open
	// Failed: a command failed after BEGIN.
	Failed
)

// String names the state in tests and logs.
func (b State) String() string {
	switch b {
	case Idle:
		return "idle"
	case Single:
		return "single"
	case Series:
		return "series"
	case Open:
		return "open"
	case Failed:
		return "failed"
	default:
		return "unknown"
	}
}

// Event is what happens to a block.
type Event uint8

// The events.
const (
	Unknown      Event = iota
	OnCommand          // a command begins on its own
	OnSeries           // a command begins, one of several of a Query
	OnBegin            // BEGIN
	OnCommit           // COMMIT
	OnRollback         // ROLLBACK
	OnSavepoint        // SAVEPOINT
	OnRelease          // RELEASE SAVEPOINT
	OnRollbackTo       // ROLLBACK TO SAVEPOINT
	OnError            // a command failed
	OnEnd              // the Query is over, or Sync
)

// String names the event in tests and logs.
func (e Event) String() string {
	names := [...]string{"unknown", "command", "series", "begin", "commit", "rollback", "savepoint", "release", "rollback to", "error", "end"}
	if int(e) >= len(names) {
		return names[0]
	}
	return names[e]
}

// Effect is what the session must do to its transaction.
type Effect uint8

// The effects.
const (
	EffectNone Effect = iota
	EffectCommit
	EffectRollback
)

// String names the effect in tests and logs.
func (e Effect) String() string {
	return [...]string{"none", "commit", "rollback"}[e]
}

// OutsideFormat is the message for a command that needs a block and has none.
const OutsideFormat = "%s can only be used in transaction blocks"

// Aborted returns the error of a command in a failed block.
func Aborted() *sqlerr.Error {
	return sqlerr.New("25P02", "current transaction is aborted, commands ignored until end of transaction block")
}

// NoTransaction returns the warning for COMMIT or ROLLBACK without a block.
func NoTransaction() *sqlerr.Error {
	return &sqlerr.Error{Severity: "WARNING", Code: "25P01", Message: "there is no transaction in progress"}
}

// Move is the outcome of one step. The caller may keep and change the warning and the error.
type Move struct {
	Next    State
	Effect  Effect
	Warning *sqlerr.Error
	Err     *sqlerr.Error
}

// Step moves a block. It is pure; with an error the block stays where it was, and
// the caller reports OnError next.
func Step(b State, e Event) Move {
	switch e {
	case OnCommand, OnSeries:
		return stepCommand(b, e)
	case OnBegin:
		return stepBegin(b)
	case OnCommit, OnRollback:
		return stepEnd(b, e)
	case OnSavepoint, OnRelease, OnRollbackTo:
		return stepSavepoint(b, e)
	case OnError:
		switch b {
		case Open, Failed:
			// The transaction is kept: ROLLBACK TO SAVEPOINT may still save it.
			return Move{Next: Failed}
		default:
			return Move{Next: Idle, Effect: EffectRollback}
		}
	case OnEnd:
		if b == Single || b == Series {
			return Move{Next: Idle, Effect: EffectCommit}
		}
	}
	return Move{Next: b}
}

func stepCommand(b State, e Event) Move {
	switch {
	case b == Failed:
		return Move{Next: b, Err: Aborted()}
	case e == OnSeries && (b == Idle || b == Single):
		return Move{Next: Series}
	case b == Idle:
		return Move{Next: Single}
	}
	return Move{Next: b}
}

func stepBegin(b State) Move {
	switch b {
	case Failed:
		return Move{Next: b, Err: Aborted()}
	case Open:
		warning := sqlerr.Error{Severity: "WARNING", Code: "25001", Message: "there is already a transaction in progress"}
		return Move{Next: b, Warning: &warning}
	}
	// What an implicit transaction did so far becomes part of the block.
	return Move{Next: Open}
}

func stepEnd(b State, e Event) Move {
	s := Move{Next: Idle, Effect: EffectCommit}
	if e == OnRollback || b == Failed {
		s.Effect = EffectRollback
	}
	if b != Open && b != Failed {
		s.Warning = NoTransaction()
	}
	return s
}

func stepSavepoint(b State, e Event) Move {
	name := map[Event]string{OnSavepoint: "SAVEPOINT", OnRelease: "RELEASE SAVEPOINT", OnRollbackTo: "ROLLBACK TO SAVEPOINT"}[e]
	switch {
	case b == Failed && e == OnRollbackTo:
		return Move{Next: Open}
	case b == Failed:
		return Move{Next: b, Err: Aborted()}
	case b != Open:
		return Move{Next: b, Err: sqlerr.New("25P01", OutsideFormat, name)}
	}
	return Move{Next: b}
}
