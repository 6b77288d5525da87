package sqlerr

import "errors"

// Placed adds a position to an error that has none.
func Placed(err error, position int32) error {
	if e, ok := err.(*Error); ok && e.Position == 0 { //nolint:errorlint // made by us a moment ago
		copied := *e
		copied.Position = position
		return &copied
	}
	return err
}

// Unplaced takes the position from an error, where PostgreSQL gives none.
func Unplaced(err error) error {
	e, ok := errors.AsType[*Error](err)
	if !ok || e.Position == 0 {
		return err
	}
	copied := *e
	copied.Position = 0
	return &copied
}

// HasCode reports whether err is an Error with that SQLSTATE.
func HasCode(err error, code string) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == code
}
