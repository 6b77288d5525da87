// Package pgxfield reads the one unexported field of pgx that the driver needs,
// pgx.Batch.txOptions. It uses package reflect, and never writes the field.
//
// No other package reads pgx's unexported state. Open pgxfield.go.
//
// If pgx renames or retypes the field, a test fails, and SendBatch refuses a batch with BeginTx, with the outcome
// NotSent. Everything else still works.
package pgxfield
