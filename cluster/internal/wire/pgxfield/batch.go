package pgxfield

import (
	"errors"

	"github.com/jackc/pgx/v5"
)

var errBatchTx = errors.New(unsupported("Batch.BeginTx", "send the batch in a transaction from Begin or RunTx"))

// TxOptions returns the argument of b.BeginTx, or nil if BeginTx wasn't called. It returns an
// error if BeginTx was called and the field is missing.
func (f *Fields) TxOptions(b *pgx.Batch) (*pgx.TxOptions, error) {
	if options := f.txOptions.in(b); options != nil {
		return *options, nil
	}
	// The public API shows whether the batch begins a transaction, but not its CommitQuery.
	if pgx.FailedBatchResults(b, errBatchTx).Tx() != nil {
		return nil, errBatchTx
	}
	return nil, nil
}
