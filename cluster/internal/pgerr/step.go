package pgerr

import "github.com/jackc/pgx/v5/pgconn"

// Step is a part of a call that pgx names before the server's error.
type Step string

// The steps have pgx's words.
const (
	DescribingBatch Step = "error preprocessing batch (prepare)"
	DescribingCopy  Step = "statement description failed"
)

// Wrap adds the step to an error of the server. It returns other errors, and nil, unchanged.
func (s Step) Wrap(err error) error { return s.WrapAs(err, nil) }

// WrapAs is Wrap for a step for which pgx has a type of error. errors.As calls as, which may be nil.
func (s Step) WrapAs(err error, as func(refusal *pgconn.PgError, target any) bool) error {
	if refusal, ok := Verbatim(err).(*pgconn.PgError); ok {
		return &stepError{s, refusal, as}
	}
	return err
}

type stepError struct {
	step Step
	err  *pgconn.PgError
	as   func(*pgconn.PgError, any) bool
}

// As serves errors.As.
func (e *stepError) As(target any) bool { return e.as != nil && e.as(e.err, target) }

// Error returns the same text as pgx.
func (e *stepError) Error() string { return string(e.step) + ": " + e.err.Error() }

// Unwrap returns the server's error.
func (e *stepError) Unwrap() error { return e.err }

// Verbatim returns the server's error, with its Step if it has one. It returns nil if err isn't the
// server's, or adds anything else to the text.
func Verbatim(err error) error {
	switch e := err.(type) {
	case *pgconn.PgError, *stepError:
		return err
	case *pgconn.PrepareError: // pgx prepares fewer statements, and has the bare error for the others
		return Verbatim(e.Unwrap())
	}
	return nil
}
