package pgerr

import (
	"errors"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/transport/hook"
	"github.com/anywriter/anywriter/internal/sqlstate"
)

// Facts extracts from an error what the policy looks at.
func Facts(err error) (sqlstate.Facts, *pgconn.PgError) {
	pgErr, ok := errors.AsType[*pgconn.PgError](err)
	if !ok {
		return sqlstate.Facts{}, nil
	}
	severity := pgErr.SeverityUnlocalized
	if severity == "" {
		severity = pgErr.Severity
	}
	facts := sqlstate.Facts{Code: pgErr.Code, Severity: severity, Message: pgErr.Message, Routine: pgErr.Routine}
	if by := hook.EngineOf(err); by != nil {
		facts.Dialect = (*sqlstate.Dialect)(&by.Dialect)
	}
	return facts, pgErr
}

// Code returns the SQLSTATE of the server's error in err, or "".
func Code(err error) string {
	facts, _ := Facts(err)
	return facts.Code
}

// BlamesStatement reports whether a code says that the statement or its data are wrong, or comes
// from a PL/pgSQL function. Programs expect such errors, and handle them.
func BlamesStatement(code string) bool {
	switch sqlstate.ClassOf(code) {
	case sqlstate.ClassDataException, sqlstate.ClassIntegrityConstraintViolation, sqlstate.ClassSyntaxErrorOrAccessRuleViolation, sqlstate.ClassPLpgSQLError:
		return true
	}
	return false
}
