package hook

import (
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/internal/sqlstate"
)

// RefusesCredential reports whether the error of a login says that another password or token may
// help. Besides class 28 that is the code of an engine's own, and PgBouncer's message.
func RefusesCredential(err error) bool {
	var pgErr *pgconn.PgError
	switch {
	case !errors.As(err, &pgErr):
		return false
	case pgErr.Code == sqlstate.ProtocolViolation:
		return strings.Contains(pgErr.Message, "authentication failed")
	default:
		return sqlstate.ClassOf(pgErr.Code) == sqlstate.ClassInvalidAuthorization || isAuthError(err)
	}
}
