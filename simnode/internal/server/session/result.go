package session

import (
	"context"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
	"github.com/anywriter/anywriter/simnode/internal/server/setting"
	"github.com/anywriter/anywriter/simnode/internal/sql/execute/dml"
	"github.com/anywriter/anywriter/simnode/internal/value/types"
)

// Column describes one column of a result, as RowDescription carries it.
type Column = dml.Column

// Format is the form of a value on the wire.
type Format int16

// The two forms. The zero value is text.
const (
	FormatText   Format = 0
	FormatBinary Format = 1
)

// Style is how the session's settings want values to be written as text.
type Style = setting.Style

// Result announces rows: their columns and the form of each value.
type Result struct {
	Columns []Column
	Formats []Format // one per column; nil means text for all
	Style   Style
	// Describe asks for a RowDescription: a simple Query sends one, Execute does
	// not.
	Describe bool
}

// Output takes what a command answers, in order: Begin, then Row for each row,
// then one of Complete, Suspended and Empty. A session calls it from the goroutine
// that drives the session, and only with data that may leave for the client. A
// Row's values may not be kept.
type Output interface {
	Begin(Result)
	// Row fails when the client can no longer be reached or a value cannot be
	// written; the session then ends the command with that error.
	Row(types.Row) error
	Complete(tag string)
	Suspended()
	Empty()
	// CopyIn asks the client for the data of a COPY with so many columns. The function
	// that it returns gives them piece by piece, then io.EOF; a piece is valid up to the
	// next call.
	CopyIn(binary bool, columns int) (func(context.Context) ([]byte, error), error)
	// CopyOut announces the data of a COPY; CopyData, which fails as Row does, and then
	// CopyDone follow.
	CopyOut(binary bool, columns int)
	CopyData([]byte) error
	CopyDone()
}

// Client takes what a session says outside of results. It is called from the
// goroutine that drives the session.
type Client interface {
	Notice(*sqlerr.Error)
}
