package decision

import (
	"cmp"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/sqlstate"
)

// The functions in this file go by an error's code and by the server's routine that raised
// it. They never read the message, which may be in any language.

// code returns the SQLSTATE of the server's error, or "" if there is none.
func code(f *Facts) string {
	if f.Response.Error == nil {
		return ""
	}
	return f.Response.Error.Code
}

func severity(e *pgconn.PgError) string { return cmp.Or(e.SeverityUnlocalized, e.Severity) }

func isConflict(code string) bool {
	return code == sqlstate.SerializationFailure || code == sqlstate.DeadlockDetected
}

// isGrammarError reports whether the text isn't in PostgreSQL's grammar, which the server
// checks for all commands first. The analysis of a later command uses the same code.
func isGrammarError(e *pgconn.PgError) bool {
	return e.Code == sqlstate.SyntaxError && e.Routine == "scanner_yyerror"
}

// isLocalConstraint reports whether a constraint of the server's own table is violated. An
// error that it relays from another server names no table.
func isLocalConstraint(e *pgconn.PgError) bool {
	return sqlstate.ClassOf(e.Code) == sqlstate.ClassIntegrityConstraintViolation && e.TableName != "" && !isRelayed(e)
}

// isInterrupt reports whether a cancel request or a timeout has ended the statement outside
// of any function or row, which would be the error's context.
func isInterrupt(e *pgconn.PgError) bool {
	lockTimeout := e.Code == sqlstate.LockNotAvailable && e.Routine == "ProcessInterrupts"
	return (e.Code == sqlstate.QueryCanceled || lockTimeout) && e.Where == ""
}

// isFromFunction reports whether a function on the server itself has failed, such as a trigger.
func isFromFunction(e *pgconn.PgError) bool { return e.Where != "" && !isRelayed(e) }

// isLocalRaise reports whether RAISE has created the error on the server itself.
func isLocalRaise(e *pgconn.PgError) bool { return e.Routine == "exec_stmt_raise" }

// isStatementError reports whether the server raises an error of this kind only while it
// analyzes or runs a statement or a trigger.
func isStatementError(e *pgconn.PgError, v sqlstate.Verdict) bool {
	if e.Position > 0 {
		return true
	}
	switch sqlstate.ClassOf(e.Code) {
	case sqlstate.ClassCardinalityViolation, sqlstate.ClassDataException, sqlstate.ClassIntegrityConstraintViolation,
		sqlstate.ClassSyntaxErrorOrAccessRuleViolation, sqlstate.ClassPLpgSQLError:
		return !isRelayed(e)
	default:
		return (v.Kind == sqlstate.NotWritable || v.Kind == sqlstate.StalePlan) && !isRelayed(e)
	}
}

// isRelayed reports whether postgres_fdw, Citus or oracle_fdw has passed on another server's error.
func isRelayed(e *pgconn.PgError) bool {
	return strings.HasPrefix(e.Routine, "pgfdw_") || e.Routine == "ReportResultError" || strings.HasPrefix(e.Routine, "oracleError")
}

// suggestsOutdatedTypes reports whether a statement may have been prepared for tables that
// have changed since. Its parameters keep their old types, so it would fail for ever.
//
// An internal error (XX000) is retried only for a statement whose description was cached, so not for an Exec
// without arguments or the first run of a Stmt. A cached call of a function that has got a new signature
// beside its old one may fail once, as with pgx.
func suggestsOutdatedTypes(v sqlstate.Verdict, code string) bool {
	if v.Kind != sqlstate.Unclassified && v.Kind != sqlstate.ServerFault {
		return false
	}
	switch code {
	case sqlstate.InvalidTextRepresentation, sqlstate.InvalidBinaryRepresentation, sqlstate.ProtocolViolation:
		return true
	}
	class := sqlstate.ClassOf(code)
	return class == sqlstate.ClassSyntaxErrorOrAccessRuleViolation || class == sqlstate.ClassInternalError
}

// recursWithNewTypes reports whether an error has the code of an outdated statement, but another cause: a
// missing privilege, or a failure of a function. A second run would only repeat the effects that no
// rollback undoes, such as those of nextval. e may be nil.
func recursWithNewTypes(e *pgconn.PgError) bool {
	switch {
	case e == nil:
		return false
	case e.Code == sqlstate.InsufficientPrivilege, isLocalRaise(e):
		return true
	default: // some engines report an outdated catalog as an internal error, also inside functions
		return sqlstate.ClassOf(e.Code) != sqlstate.ClassInternalError && isFromFunctionBody(e)
	}
}

// isFromFunctionBody is isFromFunction without the errors in a parameter's value, whose context names its
// placeholder. In every locale, the context of a function names its language.
func isFromFunctionBody(e *pgconn.PgError) bool {
	outermost := e.Where[strings.LastIndexByte(e.Where, '\n')+1:]
	namesLanguage := strings.Contains(outermost, "SQL") || strings.Contains(outermost, "PL/")
	return isFromFunction(e) && namesLanguage && !strings.Contains(outermost, "$")
}

// suggestsChangedColumns reports whether the result of a cached statement may have other
// columns now. The code is also that of every unsupported feature. e may be nil.
func suggestsChangedColumns(e *pgconn.PgError) bool {
	return e != nil && e.Code == sqlstate.FeatureNotSupported && e.Where == ""
}

// needsPrimary reports whether a standby's error may mean that only a primary can run the
// statement: a standby has no SERIALIZABLE transactions, unlogged tables or WAL functions.
//
// While every writer is down, an unsupported feature fails with the standby's error. If SERIALIZABLE is the
// default, a standby that doesn't report in_hot_standby, as before PostgreSQL 14, also logs an error for each
// connection.
func needsPrimary(code string) bool {
	return code == sqlstate.FeatureNotSupported || code == sqlstate.ObjectNotInPrerequisiteState
}

// needsCoordinator reports whether a worker's error may mean that only the coordinator has an
// object: a table or function that isn't distributed, or the sequence of an int or smallint
// column, which Citus exhausts on the workers. e may be nil.
func needsCoordinator(e *pgconn.PgError) bool {
	if e == nil {
		return false
	}
	// The errors of the two routines have no code of their own, and precede any write.
	return sqlstate.IsLastingRefusal(e.Code) || e.Code == sqlstate.SequenceGeneratorLimitExceeded ||
		e.Routine == "worker_nextval" || e.Routine == "EnsureCoordinator"
}
