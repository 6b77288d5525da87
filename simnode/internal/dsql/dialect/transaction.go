package dialect

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/sqlerr"
)

// The limits of a transaction.
const (
	MaxTransactionRows  = 3000
	MaxTransactionBytes = 10 << 20
	MaxTransactionAge   = 300 * time.Second
	MaxKeyBytes         = 1 << 10
	MaxColumnBytes      = 1 << 20
	MaxRowBytes         = 2 << 20
)

// Violation names a rule that a transaction can break while it runs.
type Violation uint8

// The violations.
const (
	ViolationUnknown Violation = iota
	SecondDDL
	DDLWithWrites
	AnalyzeInBlock
	TooManyRows
	TooManyBytes
	TooOld
	KeyTooLarge
	ColumnTooLarge
	VarcharTooLong
	CharTooLong
	RowTooLarge
	RowConflict
	SchemaConflict
)

// Err returns a new error with the rule's SQLSTATE and message.
func (v Violation) Err() *sqlerr.Error {
	e := [...][2]string{
		SecondDDL:      {"0A000", "multiple ddl statements not supported in a transaction"},
		DDLWithWrites:  {"0A000", "ddl and dml are not supported in the same transaction"},
		AnalyzeInBlock: {"25001", "ANALYZE cannot run inside a transaction block"},
		TooManyRows:    {"54000", "transaction row limit exceeded"},
		TooManyBytes:   {"54000", "transaction size limit 10mb exceeded"},
		TooOld:         {"54000", "transaction age limit of 300s exceeded"},
		KeyTooLarge:    {"54000", "key size too large"},
		ColumnTooLarge: {"54000", "maximum column size exceeded"},
		VarcharTooLong: {"54000", varcharLimit},
		CharTooLong:    {"54000", charLimit},
		RowTooLarge:    {"54000", "maximum row size exceeded"},
		RowConflict:    {"40001", "change conflicts with another transaction (OC000)"},
		SchemaConflict: {"40001", "schema has been updated by another transaction (OC001)"},
	}[v]
	return sqlerr.New(e[0], "%s", e[1])
}
