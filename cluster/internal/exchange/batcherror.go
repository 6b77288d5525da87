package exchange

import (
	"fmt"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"github.com/anywriter/anywriter/cluster/internal/pgerr"
	"github.com/anywriter/anywriter/cluster/internal/wire/stubconn"
)

// This file has the errors of a batch that fails before it is sent. errors.As finds a
// pgx.ErrPreprocessingBatch in them. That is made only on demand, because it takes a stub connection.
//
// As with pgx, the error has a prefix if a batch names a missing table or column, and so has that of
// CopyFrom. Unlike pgx, a batch adds none for an unknown command, DDL, CALL or an entry of several commands.
// Such a command reports its mistake with its result if it has no arguments.

// batchDescribeError returns the error of a batch whose statement sql couldn't be described.
func batchDescribeError(sql string, err error) error {
	return pgerr.DescribingBatch.WrapAs(err, func(refusal *pgconn.PgError, target any) bool {
		found, ok := target.(*pgx.ErrPreprocessingBatch)
		if ok {
			*found, ok = stubconn.BatchRefused(sql, refusal)
		}
		return ok
	})
}

// batchEncodeError says that the arguments of a batch's statement can't be encoded.
type batchEncodeError struct {
	// number counts from 1.
	number int
	sql    string
	// miscounted is set if the statement has another number of parameters than of arguments.
	miscounted bool
	err        error
}

// Error names the statement by its number.
func (e *batchEncodeError) Error() string {
	return fmt.Sprintf("statement %d of the batch: %v", e.number, e.err)
}

// Unwrap returns the encoder's error.
func (e *batchEncodeError) Unwrap() error { return e.err }

// As serves errors.As.
func (e *batchEncodeError) As(target any) bool {
	found, ok := target.(*pgx.ErrPreprocessingBatch)
	switch {
	case !ok:
	case e.miscounted:
		*found, ok = stubconn.BatchMiscounted(e.sql)
	default:
		*found, ok = stubconn.BatchUnencodable(e.sql, e.err)
	}
	return ok
}
