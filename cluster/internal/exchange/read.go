package exchange

import (
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/commitfence"
)

// Fields describes the columns of the current result.
func (x *Exchange) Fields() []pgconn.FieldDescription {
	switch {
	case x.simple != nil:
		return x.simple.FieldDescriptions()
	case x.rr != nil:
		return x.rr.FieldDescriptions()
	default:
		return nil
	}
}

// NextRow advances to the next row of the current result.
func (x *Exchange) NextRow() bool {
	if x.simple != nil {
		return x.simple.Next()
	}
	if x.rr == nil || !x.rr.NextRow() {
		return false
	}
	if values, fields := len(x.rr.Values()), len(x.rr.FieldDescriptions()); values != fields {
		x.rowErr = fmt.Errorf("the server has sent a row of %d values for %d columns", values, fields)
		return false
	}
	if !x.formatsChecked {
		x.formatsChecked = x.readable(x.rr.FieldDescriptions())
		if !x.formatsChecked {
			x.rowErr = ErrResultTypeChanged
			return false
		}
	}
	return true
}

// Values returns the raw values of the current row, nil for NULL.
func (x *Exchange) Values() [][]byte {
	if x.simple != nil {
		return x.simple.RawValues()
	}
	return x.rr.Values()
}

// HasMultipleResults reports whether the text has several commands, each with its own result.
func (x *Exchange) HasMultipleResults() bool { return x.multi != nil }

// NextResult advances to the next result that has columns. It requires HasMultipleResults.
func (x *Exchange) NextResult() bool {
	for x.nextCommand() {
		if len(x.rr.FieldDescriptions()) > 0 {
			return true
		}
	}
	return false
}

// SkipResults reads the results of several commands and keeps the last command tag.
func (x *Exchange) SkipResults() {
	for x.multi != nil && x.nextCommand() {
	}
}

// nextCommand reads the rest of the current result of multi, and begins the next one.
func (x *Exchange) nextCommand() bool {
	if x.inResult {
		if tag, err := x.rr.Close(); err == nil { // multi.Close returns the error
			x.Result.Tag = tag
			x.completed++
			x.changedRows += commitfence.ChangedRows(tag)
		}
	}
	x.inResult = x.multi.NextResult()
	if x.inResult {
		x.rr = x.multi.ResultReader()
	}
	return x.inResult
}

// ChangedRows returns the number of rows that a finished exchange has changed, by its command tags.
func (x *Exchange) ChangedRows() (rows int64) {
	b, batch := x.Task.(*Batch)
	switch {
	case batch:
		for i := range b.items {
			rows += commitfence.ChangedRows(b.items[i].result.Tag)
		}
		return rows
	case x.multi != nil:
		return x.changedRows
	default:
		return commitfence.ChangedRows(x.Result.Tag)
	}
}
