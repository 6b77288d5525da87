package exchange

import (
	"fmt"

	"github.com/jackc/pgx/v5/pgconn"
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
		x.misfit = fmt.Errorf("the server has sent a row of %d values for %d columns", values, fields)
		return false
	}
	if !x.fits {
		if x.fits = x.readable(x.rr.FieldDescriptions()); !x.fits {
			x.misfit = ErrReshaped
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

// Several reports whether the text has several commands, each with its own result.
func (x *Exchange) Several() bool { return x.multi != nil }

// NextResult advances to the next of several results that has columns.
func (x *Exchange) NextResult() bool {
	for x.multi.NextResult() {
		x.rr = x.multi.ResultReader()
		if len(x.rr.FieldDescriptions()) > 0 {
			return true
		}
		x.Tag, _ = x.rr.Close() // an error is kept by multi
	}
	return false
}

// SkipResults reads the results of several commands and keeps the last command tag.
func (x *Exchange) SkipResults() {
	for x.multi != nil && x.multi.NextResult() {
		x.Tag, _ = x.multi.ResultReader().Close() // an error is kept by multi
	}
}

// Finish reads through to ReadyForQuery and sets Tag and Err. It may be called once.
func (x *Exchange) Finish() {
	x.done = true
	for b, ok := x.Task.(*Batch); ok && x.rr != nil; {
		b.Advance(x)
	}
	switch {
	case x.simple != nil:
		x.simple.Close()
		x.Tag, x.Err = x.simple.CommandTag(), x.simple.Err()
	case x.multi != nil:
		x.Err = x.multi.Close()
	case x.rr != nil:
		x.Tag, x.Err = x.rr.Close()
	}
	if x.bundle != nil {
		x.finishBundle()
	}
	if x.misfit != nil && x.Err == nil {
		x.Err = x.misfit
		x.Conn.Stmts.Drop(x.SQL)
	}
}

// finishBundle reads what travelled behind the statement.
func (x *Exchange) finishBundle() {
	if x.Err == nil && x.WithCommit {
		x.CommitErr = x.readCommit(x.bundle)
		x.Committed = x.CommitErr == nil
	}
	var err error
	if x.Err == nil && x.wantsReceipt() {
		err = x.readReceipt(x.bundle)
	} else if x.Err == nil && !x.WithCommit {
		err = x.readFence(x.bundle)
	}
	if end := x.bundle.End(); err == nil {
		err = end
	}
	switch {
	case x.Committed: // a connection that dies now takes nothing back
	case x.CommitErr != nil && x.Conn.PG.IsClosed():
		x.Err, x.CommitErr = x.CommitErr, nil // its result isn't known
	case x.CommitErr == nil && x.Err == nil:
		x.Err = err
	}
}
