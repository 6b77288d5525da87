package sqlerr

import (
	"fmt"

	"github.com/jackc/pgx/v5/pgproto3"
)

// Error is one PostgreSQL error or notice, with the fields of "Error and Notice
// Message Fields" in the PostgreSQL manual. The zero value is not a legal error:
// Code and Message must be set. An empty Severity means ERROR.
type Error struct {
	Severity   string // ERROR, FATAL, PANIC, WARNING, NOTICE
	Code       string // SQLSTATE
	Message    string
	Detail     string
	Hint       string
	Position   int32 // 1-based character offset in the statement, 0 if none
	Schema     string
	Table      string
	Column     string
	DataType   string
	Constraint string
	// Where is the context: what called what, the innermost first.
	Where string
	// InternalQuery is a statement that the failed one ran, and InternalPosition a place
	// in it as Position.
	InternalQuery    string
	InternalPosition int32
	// Routine is the function of PostgreSQL that raises the error. It is set only where
	// clients act on it.
	Routine string
	// Rival is set if a commit has lost to another transaction. Clients don't get it.
	Rival Rival
	// Cause is the end of Message that WithCause has added.
	Cause string
	// Missing names the feature that only a real server has, if that is the error's reason. Clients don't get it.
	Missing string
	// MissingSince is the major version of PostgreSQL that has brought that feature, or 0 for one that 15 has.
	MissingSince int
	// IsOptional marks a missing feature that real servers may lack too: an extension. Clients don't get it.
	IsOptional bool
	// IsOwnLimit marks a limit that PostgreSQL doesn't have. Clients don't get it.
	IsOwnLimit bool
	// IsOfCheck marks an error that computing a domain's check has raised, other than its violation. Clients don't get it.
	IsOfCheck bool
}

// Rival says how far the transaction was that a commit has lost to.
type Rival uint8

// The rivals. The zero value is none.
const (
	RivalCommitting Rival = iota + 1 // it may yet fail, or be that of a dead node
	RivalCommitted
)

// New builds an Error of severity ERROR.
func New(code, format string, args ...any) *Error {
	return &Error{Severity: "ERROR", Code: code, Message: fmt.Sprintf(format, args...)}
}

// Fatal builds an Error that ends the session.
func Fatal(code, format string, args ...any) *Error {
	return &Error{Severity: "FATAL", Code: code, Message: fmt.Sprintf(format, args...)}
}

// RealServerAdvice ends the message about anything that the simulator lacks. It isn't a hint,
// because drivers print only the message.
const RealServerAdvice = "to run the tests on a real PostgreSQL server, " +
	"give anywriter the flag --postgres, or for simtest set ANYWRITER_POSTGRES or use simtest.OnPostgres"

// Unsupported is 0A000 with the feature's name.
func Unsupported(feature string) *Error {
	return New("0A000", "%s is not supported by the simulated cluster; %s", feature, RealServerAdvice).ForMissing(feature)
}

// ForMissing returns e with Missing set.
func (e *Error) ForMissing(feature string) *Error {
	e.Missing = feature
	return e
}

// EscapesHandlers reports whether e refuses what a major version of PostgreSQL would do. A handler of PL/pgSQL must not
// catch such an error, because it would then take a path that it never takes there.
func (e *Error) EscapesHandlers(version int) bool {
	return e.Missing != "" && !e.IsOptional && version >= e.MissingSince
}

// TooDeep is 54001 for more than limit of something, such as "levels of JSON". PostgreSQL's hint names
// max_stack_depth, which changes nothing here.
func TooDeep(limit int, what string) *Error {
	return New("54001", "stack depth limit exceeded").
		WithHint("The simulated cluster takes at most %d %s. No setting raises that limit.", limit, what)
}

// Conflict is 40001 as both a statement and a COMMIT raise it; its detail says
// with what.
func Conflict() *Error {
	return New("40001", "could not serialize access due to concurrent update").
		WithHint("The transaction might succeed if retried.")
}

// WithCause returns e with a cause after its message. It is for a Conflict that a fault has caused, and
// no other transaction: drivers print only the message. An empty cause changes nothing.
func (e *Error) WithCause(cause string) *Error {
	if cause != "" {
		e.Message, e.Cause = e.Message+": "+cause, cause
	}
	return e
}

// WithDetail returns e with the detail set.
func (e *Error) WithDetail(format string, args ...any) *Error {
	e.Detail = fmt.Sprintf(format, args...)
	return e
}

// WithHint returns e with the hint set.
func (e *Error) WithHint(format string, args ...any) *Error {
	e.Hint = fmt.Sprintf(format, args...)
	return e
}

// From returns e with the routine set.
func (e *Error) From(routine string) *Error {
	e.Routine = routine
	return e
}

// At returns e with the position set (1-based, in characters).
func (e *Error) At(position int32) *Error {
	e.Position = position
	return e
}

// Error implements error.
func (e *Error) Error() string {
	return fmt.Sprintf("%s: %s (SQLSTATE %s)", e.severity(), e.Message, e.Code)
}

func (e *Error) severity() string {
	if e.Severity == "" {
		return "ERROR"
	}
	return e.Severity
}

// Response gives e the form that the protocol sends.
func (e *Error) Response() *pgproto3.ErrorResponse {
	severity := e.severity()
	return &pgproto3.ErrorResponse{
		Severity:            severity,
		SeverityUnlocalized: severity,
		Code:                e.Code,
		Message:             e.Message,
		Detail:              e.Detail,
		Hint:                e.Hint,
		Position:            e.Position,
		SchemaName:          e.Schema,
		TableName:           e.Table,
		ColumnName:          e.Column,
		DataTypeName:        e.DataType,
		ConstraintName:      e.Constraint,
		Where:               e.Where,
		InternalPosition:    e.InternalPosition,
		InternalQuery:       e.InternalQuery,
		Routine:             e.Routine,
	}
}
