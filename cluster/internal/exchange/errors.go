package exchange

import (
	"errors"
	"fmt"

	"github.com/jackc/pgx/v5"
)

// ErrTxAborted means that the server responded to COMMIT with the tag ROLLBACK.
var ErrTxAborted error = txAborted{}

type txAborted struct{}

// Error says why nothing was committed.
func (txAborted) Error() string {
	return "anywriter: the transaction was rolled back because a statement in it had failed"
}

// Is matches pgx's error of the same meaning.
func (txAborted) Is(target error) bool { return target == pgx.ErrTxCommitRollback }

// ErrCopyIn is returned for a statement that would make the server wait for COPY data.
var ErrCopyIn = errors.New("anywriter: COPY … FROM STDIN needs a stream of data: use CopyFrom of the *pgx.Conn " +
	"that driver.WithPgx gives (Session.Conn in package cluster)")

// ErrServerSessionChanged means that a pooler has sent the statement to a different server
// session than the one that holds the checkout's state.
var ErrServerSessionChanged = errors.New("a pooler has given it another server session, without what it had set, locked or made there; " +
	"use a transaction for that, or let the pooler work in session mode")

// ErrResultTypeChanged means that a result can't be decoded, because its binary formats were
// requested when its columns had other types. A read that fails with it is retried.
var ErrResultTypeChanged = errors.New("a table was changed since the statement was last run: the rows that it returns can't be read")

var errNoResult = errors.New("the server has sent no result for the query")

var errNoCommitTag = errors.New("the server ended the exchange without saying how COMMIT went")

// EncodePanic is a panic in the application's code during the encoding of arguments.
type EncodePanic struct{ Value any }

// Error returns the panic's value.
func (e *EncodePanic) Error() string { return fmt.Sprintf("panic: %v", e.Value) }
