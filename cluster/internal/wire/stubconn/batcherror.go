package stubconn

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/jackc/pgx/v5/pgtype"
)

// pgx.ErrPreprocessingBatch has no exported constructor. The functions of this file obtain one from a batch
// that fails in the same way. Each returns false if PGSERVICE names a service that can't be read.

// BatchRefused returns pgx's error for a statement that the server has refused to prepare.
func BatchRefused(sql string, e *pgconn.PgError) (pgx.ErrPreprocessingBatch, bool) {
	return failBatch(sql, nil, &pgproto3.ErrorResponse{
		Severity: e.Severity, SeverityUnlocalized: e.SeverityUnlocalized, Code: e.Code, Message: e.Message, Detail: e.Detail, Hint: e.Hint,
		Position: e.Position, InternalPosition: e.InternalPosition, InternalQuery: e.InternalQuery, Where: e.Where,
		SchemaName: e.SchemaName, TableName: e.TableName, ColumnName: e.ColumnName, DataTypeName: e.DataTypeName,
		ConstraintName: e.ConstraintName, File: e.File, Line: e.Line, Routine: e.Routine,
	})
}

// BatchMiscounted returns pgx's error for a statement with the wrong number of arguments.
func BatchMiscounted(sql string) (pgx.ErrPreprocessingBatch, bool) {
	return failBatch(sql, nil, oneParameter()...)
}

// BatchUnencodable returns pgx's error for a statement with an argument whose encoding has failed with cause.
func BatchUnencodable(sql string, cause error) (pgx.ErrPreprocessingBatch, bool) {
	return failBatch(sql, []any{argument(func() error { return cause })}, oneParameter()...)
}

// argument is a value whose encoding fails with the function's error.
type argument func() error

// TextValue implements pgtype.TextValuer.
func (a argument) TextValue() (pgtype.Text, error) { return pgtype.Text{}, a() }

// GoString stands for the argument in pgx's message.
func (argument) GoString() string { return "an argument" }

func oneParameter() []pgproto3.BackendMessage {
	return []pgproto3.BackendMessage{
		&pgproto3.ParseComplete{}, &pgproto3.ParameterDescription{ParameterOIDs: []uint32{pgtype.TextOID}}, &pgproto3.NoData{},
	}
}

// failBatch sends a batch of one statement, whose description is the given response.
func failBatch(sql string, args []any, response ...pgproto3.BackendMessage) (found pgx.ErrPreprocessingBatch, ok bool) {
	s := &server{mode: pgx.QueryExecModeDescribeExec}
	conn, err := s.connect(nil)
	if err != nil {
		return found, false
	}
	defer func() { _ = conn.Close(context.Background()) }() // nothing is written
	s.respond(append(response, &pgproto3.ReadyForQuery{TxStatus: 'I'})...)
	var batch pgx.Batch
	batch.Queue(sql, args...)
	ok = errors.As(conn.SendBatch(context.Background(), &batch).Close(), &found)
	return found, ok
}
