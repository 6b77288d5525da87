package pgxfield

import (
	"errors"
	"reflect"

	"github.com/jackc/pgx/v5"
)

// testedVersion is the version of pgx in go.mod.
const testedVersion = "v5.14.1"

var errBatchTx = errors.New("Batch.BeginTx is not supported with this version of pgx: " +
	"send the batch in a transaction from Begin or RunTx, upgrade anywriter, or use github.com/jackc/pgx/v5 " + testedVersion)

// Fields locates the unexported fields of pgx. In the zero value all of them are missing.
// It is immutable, and so safe for concurrent use.
type Fields struct {
	// txOptions is the index of pgx.Batch.txOptions, or nil. SendBatch needs the field to support
	// Batch.BeginTx: a Batch has no accessor for the options, and its queries lack CommitQuery.
	// If pgx renames or retypes the field, SendBatch refuses a batch with BeginTx, with the outcome
	// NotSent. Other batches still work.
	txOptions []int
}

// Find returns the fields of the version of pgx that the program is built with.
func Find() *Fields {
	return &Fields{txOptions: find[pgx.Batch, *pgx.TxOptions]("txOptions")}
}

// find returns the index of a field of type F in the struct S. It returns nil for a field of
// another type, or in an embedded struct.
func find[S, F any](name string) []int {
	if field, ok := reflect.TypeFor[S]().FieldByName(name); ok && len(field.Index) == 1 && field.Type == reflect.TypeFor[F]() {
		return field.Index
	}
	return nil
}

// TxOptions returns the argument of b.BeginTx, and whether BeginTx was called. It returns an
// error if BeginTx was called and the field is missing.
func (f *Fields) TxOptions(b *pgx.Batch) (options pgx.TxOptions, begins bool, err error) {
	if f.txOptions == nil {
		if pgx.FailedBatchResults(b, errBatchTx).Tx() != nil {
			return options, true, errBatchTx
		}
		return options, false, nil
	}
	field := reflect.ValueOf(b).Elem().FieldByIndex(f.txOptions)
	if field.IsNil() {
		return options, false, nil
	}
	// Package reflect copies a string from an unexported field, but not a struct.
	text := func(name string) string { return field.Elem().FieldByName(name).String() }
	return pgx.TxOptions{
		IsoLevel:       pgx.TxIsoLevel(text("IsoLevel")),
		AccessMode:     pgx.TxAccessMode(text("AccessMode")),
		DeferrableMode: pgx.TxDeferrableMode(text("DeferrableMode")),
		BeginQuery:     text("BeginQuery"),
		CommitQuery:    text("CommitQuery"),
	}, true, nil
}
