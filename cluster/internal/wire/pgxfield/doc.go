// Package pgxfield reads the one unexported field of pgx that the driver needs,
// pgx.Batch.txOptions. It uses package reflect, and never writes the field.
//
// No other package reads pgx's unexported state. Open pgxfield.go.
package pgxfield
