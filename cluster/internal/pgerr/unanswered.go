package pgerr

import (
	"fmt"

	"github.com/anywriter/anywriter/internal/sqlstate"
)

// MayPass reports whether err is a server's error that doesn't prove a lasting refusal.
func MayPass(err error) bool {
	code := Code(err)
	return code != "" && !sqlstate.IsLastingRefusal(code)
}

// UnansweredError says that a server has failed a query with which the driver checks it, by an
// error that may pass.
type UnansweredError struct {
	// Fact is what the query asks for, such as "identity".
	Fact string
	Err  error
}

// Error names the fact, and the remedy for a server that always fails the query.
func (e *UnansweredError) Error() string {
	return fmt.Sprintf("the server hasn't told its %s: %v; if it never does, "+
		"engine=independent uses it unchecked", e.Fact, e.Err)
}

// Unwrap returns the server's error.
func (e *UnansweredError) Unwrap() error { return e.Err }
