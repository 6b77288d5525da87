package parity_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// A client makes the calls of a program through one interface, on pgx or on the driver.
type client interface {
	// do returns errSkipped for a step that makes no sense in the client's state.
	do(ctx context.Context, s step) (result, error)
	// nameOf returns the name under which pgx knows a text that the program has prepared.
	nameOf(sql string) (name string, prepared bool)
	close(ctx context.Context)
}

var errSkipped = errors.New("skipped")

// A result is what a call has returned, apart from its error.
type result struct {
	// text has the columns, the rows and the tags.
	text string
	// formats has the wire format of each column.
	formats string
	// closedStmts has the texts of the Stmts that the call has closed, also by ending their Tx or Conn.
	closedStmts []string
}

func (r *result) printf(format string, args ...any) { r.text += fmt.Sprintf(format+" ", args...) }

func (r *result) addRow(values []any) {
	texts := make([]string, len(values))
	for i, v := range values {
		texts[i] = formatValue(v)
	}
	r.printf("(%s)", strings.Join(texts, ", "))
}

func formatValue(v any) string {
	switch v := v.(type) {
	case time.Time:
		return v.Format(time.RFC3339Nano)
	case string:
		return fmt.Sprintf("%q", v)
	case nil:
		return "nil"
	default:
		return fmt.Sprintf("%T(%v)", v, v)
	}
}

// clientError stands for an error that has neither a SQLSTATE nor a sentinel. Such texts aren't compared.
const clientError = "client error"

// errorClass returns what a program can learn from an error by errors.Is and errors.As.
func errorClass(err error) string {
	if err == nil {
		return ""
	}
	for _, sentinel := range []error{errSkipped, pgx.ErrNoRows, pgx.ErrTxClosed, pgx.ErrTxCommitRollback} {
		if errors.Is(err, sentinel) {
			return sentinel.Error()
		}
	}
	class := clientError
	if pgErr, ok := errors.AsType[*pgconn.PgError](err); ok {
		class = pgErr.Code
	}
	// The driver's 25P02 also wraps the first error of the transaction.
	if class != inFailedTx && errors.As(err, new(pgx.ErrPreprocessingBatch)) {
		class += " in preprocessing"
	}
	return class
}
