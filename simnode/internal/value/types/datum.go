package types

import (
	"time"

	"github.com/anywriter/anywriter/simnode/internal/base/pgdata"
	"github.com/anywriter/anywriter/simnode/internal/value/datetime"
)

// Datum is one SQL value. nil is NULL; otherwise the type's OID decides the Go
// type:
//
//	int2 int16 · int4 int32 · int8 int64 · oid uint32 · float8 float64
//	numeric *apd.Decimal (Exponent ≤ 0 is minus the display scale; NaN and ±Inf
//	as Form; never a negative zero; never changed once made)
//	text, varchar, name, unknown string · "char" string (one byte, none for the
//	zero byte) · bool bool ·
//	bytea []byte (never changed once made) · timestamptz time.Time (UTC, whole
//	microseconds) · timestamp Timestamp · date Date · uuid [16]byte · regclass Regclass · void Void
//	float4 float32 · character(n) string, padded · int2vector, oidvector and all arrays *Array
//	composites and record *Record · enums Enum · domains as the type below
//
// Of pg_node_tree there are only NULLs.
type Datum = any

// Row is the values of one row in the order of the table's columns. A stored Row
// is immutable: make a new one to change it.
type Row []Datum

// Void is the value of functions that return nothing, such as pg_sleep.
type Void struct{}

// Env is what a value's meaning depends on beside its text: the session's time
// zone, the transaction's time ('now', 'today'), and what relations there are. A nil
// Location is UTC; a zero Now makes 'now' the Unix epoch; without Classes a regclass
// stays open. It is a plain value.
type Env struct {
	Location *time.Location
	Now      time.Time
	ClockUse *datetime.ClockUse // is told of each reading of Now; may be nil
	Order    DateOrder          // of dates that are read
	Times    TimeStyle
	Classes  Classes
	// Types finds the types that users made. Nil: there are none.
	Types UserTypes
	// Version is that of the server. 0 means 15.
	Version pgdata.Version
}

func (e Env) location() *time.Location {
	if e.Location == nil {
		return time.UTC
	}
	return e.Location
}
